#pragma once

// Writes and reads the archive's log files. They hold committed raft entries, each with its time
// and the settings needed to apply it again with the same result.
//
// Thread-safe. Functions with an ObjectStore parameter block.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/types.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"
#include "server/membership/etcd_release.h"

namespace etcdd::archive {

// The approximate limit of a log file before compression. A single entry may exceed it.
inline constexpr uint64_t kLogFileBytes = 8 << 20;

// The uploading member's settings that affect how an entry is applied (server/apply/README.md).
struct Rules {
  std::optional<membership::Release> joined_release;  // for apply::ApplierParts
  uint64_t learners_max = 1;

  friend bool operator==(const Rules&, const Rules&) = default;
};

struct ArchivedEntry {
  raft::Entry entry;
  absl::Time time = absl::UnixEpoch();
  // True if `time` is only an upper bound, for example because the member was catching up. The
  // entry may have committed as early as the entry before it.
  bool time_is_late = false;
  Rules rules;
  // The digest of the history up to and including this entry. Set by the functions below.
  uint64_t digest = 0;

  friend bool operator==(const ArchivedEntry&, const ArchivedEntry&) = default;
};

// Extends a history's digest by one entry. It leaves out the time, which differs between members.
uint64_t NextDigest(uint64_t digest, const raft::Entry& entry);

// The newest entry with a request id. No other history contains that id. So if a member's own
// entries from there on produce a file's digest, the member and the file have the same history.
struct UniqueEntry {
  uint64_t index = 0;  // 0: the generation has none yet
  uint64_t digest_before = 0;

  friend bool operator==(const UniqueEntry&, const UniqueEntry&) = default;
};

// The state at the end of a log file, from which the next file continues.
struct Tail {
  GenerationId generation;
  Position position;
  UniqueEntry unique_entry;
  // How many keys the cluster had when it uploaded the file. Earlier releases do not record it.
  std::optional<uint64_t> keys = std::nullopt;

  friend bool operator==(const Tail&, const Tail&) = default;
};
// The tail to pass to WriteLog for the first file of a generation.
Tail StartOf(const GenerationId& generation);

struct WrittenLog {
  File file;
  Tail tail;
};
struct LogLabel {
  int64_t revision = 0;  // after the last entry
  uint32_t level = 0;
  uint32_t tag = 0;
};
// Uploads `entries` as one log file. It sets their digests, and adjusts their times so that these
// never decrease. Requires: `entries` is not empty, and follows `previous` without a gap.
absl::StatusOr<WrittenLog> WriteLog(objects::ObjectStore& store, const Tail& previous,
                                    absl::Span<ArchivedEntry> entries, const LogLabel& label);

// Decodes all entries of a log file. DataLoss: it is corrupt, truncated, or does not match its
// name. FailedPrecondition: a newer etcdd wrote it.
absl::StatusOr<std::vector<ArchivedEntry>> UnpackLog(const File& file, std::string_view bytes);
// Downloads and decodes a log file. Errors are those of the object store and of UnpackLog.
absl::StatusOr<std::vector<ArchivedEntry>> ReadLog(objects::ObjectStore& store, const File& file);
// Reads the header only.
absl::StatusOr<Tail> ReadTail(objects::ObjectStore& store, const File& file);

}  // namespace etcdd::archive
