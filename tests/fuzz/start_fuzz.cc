// What a member reads before it serves: the state of its peers, the record of a failover, the names
// of received databases, its memory limit, and the notes of an earlier process.

#include <cstdint>
#include <string>
#include <string_view>

#include "server/base/check.h"
#include "server/base/disk/files.h"
#include "server/config/backend_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/failover_record.h"
#include "server/datadir/reuse_note.h"
#include "server/datadir/yield_mark.h"
#include "server/membership/peer_identity.h"
#include "server/os/memory/memory_limit.h"
#include "server/upkeep/history_samples.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::server {
namespace {

// The encoder drops the fields that do not belong to the activity, so this compares texts.
bool FuzzPeerIdentity(std::string_view input) {
  const auto identity = membership::ParsePeerIdentity(input);
  if (!identity.has_value()) return false;
  const std::string text = membership::EncodePeerIdentity(*identity);
  const auto again = membership::ParsePeerIdentity(text);
  ETCDD_CHECK(again.has_value() && membership::EncodePeerIdentity(*again) == text);
  return true;
}

bool FuzzFailoverRecord(std::string_view input) {
  const auto record = ParseFailoverRecord(input);
  if (!record.has_value()) return false;
  ETCDD_CHECK(ParseFailoverRecord(EncodeFailoverRecord(*record)) == record);
  return true;
}

// The name of a directory. The cleanup removes it only if it counts as a received database.
bool FuzzReceivedName(std::string_view input) {
  if (input.empty() || input.find('/') != std::string_view::npos) return false;
  const std::string path = "/snap/" + std::string(input);
  testing::FaultFileSystem fs;
  if (!fs.CreateDirs(path).ok()) return false;
  const auto received = ReceivedBackends(fs, "/snap");
  ETCDD_CHECK(received.ok() && RemoveReceivedBackendsUpTo(fs, "/snap", UINT64_MAX).ok());
  ETCDD_CHECK(fs.Exists(path) == received->empty());
  return !received->empty();
}

bool FuzzMemorySize(std::string_view input) {
  const uint64_t bytes = ParseMemorySize(input);
  ETCDD_CHECK(ParseMemorySize(std::to_string(bytes)) == bytes);
  return bytes != 0;
}

// The text of either note, with a valid checksum.
bool FuzzStartNotes(std::string_view input) {
  const DataDir dir("/data");
  testing::FaultFileSystem fs;
  ETCDD_CHECK(fs.CreateDirs(dir.SnapDir()).ok());
  for (const char* name : {kYieldMarkName, kReuseNoteName}) {
    const std::string text = base::WithChecksum(std::string(input));
    ETCDD_CHECK(base::WriteDurably(fs, base::JoinPath(dir.SnapDir(), name), text).ok());
  }
  const auto mark = ReadYieldMark(fs, dir);
  ETCDD_CHECK(mark.has_value() && WriteYieldMark(fs, dir, *mark).ok());
  const auto again = ReadYieldMark(fs, dir);
  ETCDD_CHECK(again.has_value() && again->listed_id == mark->listed_id);
  ETCDD_CHECK(again->has_writes == mark->has_writes && again->evidence == mark->evidence);
  return ReadReuseNote(fs, dir).TextAt(absl::FromUnixSeconds(1000)).has_value();
}

// Whatever the file says, early compaction gets only revisions that the store has.
bool FuzzHistorySamples(std::string_view input) {
  const HistoryUsage usage{.revision = 1000, .compact_revision = 10, .history = {5000, 500}};
  HistorySamples samples(absl::Minutes(5));
  const bool is_restored = samples.Restore(input, absl::Hours(1), usage.revision);
  samples.Add(absl::Hours(1), usage);
  for (const HistorySamples::Sample& sample : samples.old()) {
    ETCDD_CHECK(sample.revision > usage.compact_revision && sample.revision <= usage.revision);
    ETCDD_CHECK(samples.FreedAt(sample).bytes <= usage.history.bytes);
  }
  samples.Encode();
  return is_restored;
}

const testing::Target kStartNotesTarget("start_notes", FuzzStartNotes);
const testing::Target kHistorySamplesTarget("history_samples", FuzzHistorySamples);
const testing::Target kPeerIdentityTarget("peer_identity", FuzzPeerIdentity);
const testing::Target kFailoverRecordTarget("failover_record", FuzzFailoverRecord);
const testing::Target kReceivedNameTarget("received_name", FuzzReceivedName);
const testing::Target kMemorySizeTarget("memory_size", FuzzMemorySize);

}  // namespace
}  // namespace etcdd::server
