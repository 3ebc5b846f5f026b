// What a start reads beside the log and the keys: the manifest of RocksDB, the records of the
// index, and small files.

#include <string>
#include <string_view>
#include <vector>

#include "mvcc/backend/rocks_manifest.h"
#include "mvcc/index/index_load.h"
#include "mvcc/index/index_records.h"
#include "server/base/check.h"
#include "server/datadir/damage_note.h"
#include "server/os/memory/control_groups.h"
#include "snap/membership_json.h"
#include "snap/snapshot_file.h"
#include "tests/fuzz/driver.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::mvcc {
namespace {

// Damage begins within the file, and all before it is whole.
std::optional<ManifestDamage> CheckedDamage(std::string_view manifest) {
  const auto damage = FindDamage(manifest);
  if (damage.has_value()) {
    ETCDD_CHECK(damage->offset < manifest.size());
    ETCDD_CHECK(!FindDamage(manifest.substr(0, damage->offset)).has_value());
  }
  return damage;
}

// The bytes as a manifest, and behind a good one that may cross blocks. The first three say how
// many files that has, and where it is cut: a cut is no damage, or one that a crash may leave.
bool FuzzManifest(std::string_view input) {
  const std::vector<TableFile> tables(testing::TakeByte(&input), {7, 4096, kKeyFamilyId, false});
  const std::vector<BlobFile> blobs(testing::TakeByte(&input) * 32, {8, 4096});
  const std::string good = MakeManifest(tables, blobs);
  const size_t cut = good.size() * testing::TakeByte(&input) / UINT8_MAX;
  const auto torn = CheckedDamage(std::string_view(good).substr(0, cut));
  ETCDD_CHECK(!torn.has_value() || (torn->torn && cut < good.size()));
  const auto behind = CheckedDamage(good + std::string(input));
  ETCDD_CHECK(!behind.has_value() || behind->offset >= good.size());
  return !CheckedDamage(input).has_value() && !input.empty();
}

std::string Sealed(std::string_view content) {
  std::string record(content);
  SealIndexRecord(&record);
  return record;
}

// The first two bytes are the number of keys and the last compaction; then come a record of the
// base, one of the journal, and a head, which tells their version. Their checksums are right. They
// load or are called damaged.
bool FuzzIndexRecords(std::string_view input) {
  constexpr int64_t kBaseRevision = 10;
  constexpr int64_t kJournalRevision = 20;
  IndexHead head;
  head.base_revision = kBaseRevision;
  head.base_records = 1;
  head.base_keys = testing::TakeByte(&input);
  head.compact_revision = static_cast<int64_t>(testing::TakeByte(&input)) - 1;
  const testing::Parts parts(input);
  head.has_sizes = false;
  if (const auto other = IndexHead::Decode(Sealed(parts[2]))) {
    head.has_sizes = other->has_sizes;
    const auto again = IndexHead::Decode(other->Encode());
    ETCDD_CHECK(again.has_value() && again->Encode() == other->Encode());
  }
  std::string journal;
  BeginJournal(kBaseRevision, &journal);
  journal += parts[1];

  MemBackend backend;
  const auto batch = backend.NewBatch();
  batch->Put(Bucket::kIndex, kIndexHeadName, head.Encode());
  batch->Put(Bucket::kIndex, IndexBaseName(kBaseRevision, 0), Sealed(parts[0]));
  batch->Put(Bucket::kIndex, IndexJournalName(kJournalRevision), Sealed(journal));
  batch->Put(Bucket::kKey, EncodeRevision({kJournalRevision, 0}), "");
  ETCDD_CHECK(backend.Write(*batch).ok());
  const auto index = LoadIndex(*backend.NewView(), head.compact_revision, head.compact_revision);
  ETCDD_CHECK(index.ok() || absl::IsDataLoss(index.status()));
  if (!index.ok()) return false;
  for (const KeySlot& slot : index->slots) {
    const auto fields = DecodeRecord(slot.record());
    ETCDD_CHECK(fields.has_value() && fields->key == RecordKey(slot.record()));
    ETCDD_CHECK(slot.usage().keys == (slot.dead() ? 0U : 1U));
  }
  return !index->slots.empty();
}

// A note is one whatever it holds, and is written again without loss.
void CheckDamageNote(std::string_view text) {
  const server::DataDir dir("/data");
  const std::string path = server::DamageNotePath(dir);
  testing::FaultFileSystem fs;
  ETCDD_CHECK(fs.CreateDirs(dir.MemberDir()).ok());
  ETCDD_CHECK((*fs.Open(path, base::OpenMode::kCreate))->WriteAt(0, text).ok());
  const auto rewrite = [&] {
    const auto note = server::ReadDamageNote(fs, dir);
    ETCDD_CHECK(note.ok() && note->has_value());
    ETCDD_CHECK(server::WriteDamageNote(fs, dir, **note).ok());
    return *base::ReadFile(fs, path);
  };
  const std::string once = rewrite();
  ETCDD_CHECK(rewrite() == once);
}

// The note of a repair, a raft snapshot and its members, and what the kernel says of control
// groups.
bool FuzzSmallFiles(std::string_view input) {
  CheckDamageNote(input);
  const testing::Parts parts(input);
  server::FindControlGroups("memory", parts[0], parts[1]);
  snap::DecodeSnapshotFile(input).IgnoreError();
  const auto membership = snap::ParseMembershipJson(input);
  if (!membership.ok()) return false;
  const snap::Snapshot snapshot{{1, 1}, "", snap::MembershipJson(*membership)};
  ETCDD_CHECK(snap::ParseMembershipJson(snapshot.data).ok());
  const auto again = snap::DecodeSnapshotFile(snap::EncodeSnapshotFile(snapshot));
  ETCDD_CHECK(again.ok() && *again == snapshot);
  return !membership->members.empty();
}

const testing::Target kManifestTarget("rocks_manifest", FuzzManifest);
const testing::Target kIndexRecordsTarget("index_records", FuzzIndexRecords);
const testing::Target kSmallFilesTarget("small_files", FuzzSmallFiles);

}  // namespace
}  // namespace etcdd::mvcc
