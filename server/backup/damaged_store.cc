#include "server/backup/damaged_store.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/index/inventory.h"
#include "mvcc/record.h"
#include "mvcc/revision.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/start/bootstrap.h"

namespace etcdd::backup {
namespace {

using mvcc::Bucket;

// Of the key bucket; a key that is no whole revision is a place between two.
int64_t MainOf(std::string_view key) {
  std::string bytes(key.substr(0, sizeof(int64_t)));
  bytes.resize(sizeof(int64_t), '\0');
  return static_cast<int64_t>(base::ReadBigEndian64(bytes.data()));
}

// "revisions 5 to 9", "revision 5".
std::string Revisions(int64_t first, int64_t last) {
  return first == last ? absl::StrCat("revision ", first)
                       : absl::StrCat("revisions ", first, " to ", last);
}

std::string LostKeys(const mvcc::Damage& damage) {
  if (!damage.after.empty() && damage.after == damage.before) {
    return Revisions(MainOf(damage.after), MainOf(damage.after));
  }
  const std::string from = damage.after.empty() ? "the first" : absl::StrCat(MainOf(damage.after));
  const std::string to = damage.before.empty() ? "the last" : absl::StrCat(MainOf(damage.before));
  return absl::StrCat("revisions from ", from, " to ", to, ", wholly or in part");
}

std::string LostOthers(const mvcc::Damage& damage) {
  std::string buckets;
  const int first = damage.after.empty() ? 0 : static_cast<uint8_t>(damage.after[0]);
  const int last = damage.before.empty() ? UINT8_MAX : static_cast<uint8_t>(damage.before[0]);
  for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
    const int id = static_cast<int>(bucket);
    if (bucket == Bucket::kKey || id < first || id > last) continue;
    absl::StrAppend(&buckets, buckets.empty() ? "" : ", ", std::string(mvcc::BucketName(bucket)));
  }
  if (buckets.empty()) return "records other than keys, or their newest state";
  return absl::StrCat("records of ", buckets, ", or their newest state");
}

absl::StatusOr<uint64_t> ReadNumber(const mvcc::View& view, std::string_view key) {
  ETCDD_ASSIGN_OR_RETURN(const std::string value, mvcc::ReadMeta(view, key));
  return value.size() == sizeof(uint64_t) ? base::ReadBigEndian64(value.data()) : 0;
}

Finding Describe(const mvcc::Damage& damage, const std::string& directory) {
  Finding finding{directory, damage.what, ""};
  if (!damage.file.empty()) finding.file = base::JoinPath(directory, damage.file);
  if (damage.hides == mvcc::Damage::Hides::kKeys) finding.lost = LostKeys(damage);
  if (damage.hides == mvcc::Damage::Hides::kOthers) finding.lost = LostOthers(damage);
  return finding;
}

// A hole does not always say where it begins, so these buckets are read before all others.
absl::StatusOr<bool> LacksAuthRecords(const mvcc::Rescue& rescue) {
  for (const Bucket bucket : {Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers}) {
    ETCDD_RETURN_IF_ERROR(
        rescue.Scan(bucket, {}, {}, [](std::string_view, std::string_view) { return true; }));
  }
  bool lacks_manifest = false;  // then nothing says what a lost table held
  for (const mvcc::Damage& damage : rescue.damages()) {
    lacks_manifest |= damage.file == "CURRENT" || damage.file.starts_with("MANIFEST-");
    if (lacks_manifest && damage.file.ends_with(".sst")) return true;
    if (damage.hides != mvcc::Damage::Hides::kOthers) continue;
    if (damage.after.empty() || static_cast<Bucket>(damage.after[0]) <= Bucket::kAuthUsers) {
      return true;
    }
  }
  return false;
}

// Checks the key bucket for gaps and malformed records. Call Add for each record, in key order.
class RecordReview {
 public:
  RecordReview(int64_t compact_revision, std::string path)
      : compact_revision_(compact_revision), path_(std::move(path)) {}

  void Add(std::string_view key, std::string_view value);

  const mvcc::Inventory& inventory() const { return inventory_; }
  int64_t revision() const { return last_; }
  // Returns the missing revisions and the malformed records.
  std::vector<Finding> TakeFindings() { return std::move(findings_); }

 private:
  const int64_t compact_revision_;
  const std::string path_;
  mvcc::Inventory inventory_;
  int64_t last_ = 0;
  std::vector<Finding> findings_;
};

void RecordReview::Add(std::string_view key, std::string_view value) {
  const auto decoded = mvcc::DecodeRevision(key);
  if (!decoded) {
    findings_.push_back({path_, "the name of a record is no revision", ""});
    return;
  }
  inventory_.Add({decoded->revision, decoded->tombstone});
  const int64_t main = decoded->revision.main;
  // Every revision that was not compacted has a record; the first one of a store is 2.
  const int64_t before = std::max({last_, compact_revision_, int64_t{1}});
  if (main > before + 1) {
    findings_.push_back({path_, "records are missing", Revisions(before + 1, main - 1)});
  }
  last_ = main;
  if (value.empty()) return;  // stands for a revision alone
  const auto fields = mvcc::DecodeRecord(value);
  const bool fits =
      fields && !fields->key.empty() && (decoded->tombstone || fields->mod_revision == main);
  if (!fits) findings_.push_back({path_, "a record is no key-value pair", Revisions(main, main)});
}

}  // namespace

absl::StatusOr<StoreFacts> ReadFacts(const mvcc::View& view) {
  // A store of a higher level may have buckets that this program would overlook.
  const absl::Status level = mvcc::ReadFeatureLevel(view).status();
  if (absl::IsFailedPrecondition(level)) return level;
  StoreFacts facts;
  ETCDD_ASSIGN_OR_RETURN(facts.index, ReadNumber(view, server::kConsistentIndexKey));
  ETCDD_ASSIGN_OR_RETURN(facts.term, ReadNumber(view, server::kTermKey));
  for (const char* const name : {"finishedCompactRev", "scheduledCompactRev"}) {
    ETCDD_ASSIGN_OR_RETURN(const std::string value, mvcc::ReadMeta(view, name));
    const auto decoded = mvcc::DecodeRevision(value);
    if (decoded) facts.compact_revision = std::max(facts.compact_revision, decoded->revision.main);
  }
  return facts;
}

absl::StatusOr<StoreReview> ReviewStore(const mvcc::Rescue& rescue, const std::string& directory) {
  StoreReview store;
  ETCDD_ASSIGN_OR_RETURN(store.lacks_auth_records, LacksAuthRecords(rescue));
  ETCDD_ASSIGN_OR_RETURN(store.facts, ReadFacts(rescue));
  RecordReview review(store.facts.compact_revision, directory);
  for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
    ETCDD_RETURN_IF_ERROR(
        rescue.Scan(bucket, {}, {}, [&](std::string_view key, std::string_view value) {
          if (bucket == Bucket::kKey) review.Add(key, value);
          return true;
        }));
  }
  store.revision = std::max(review.revision(), store.facts.compact_revision);
  store.records = review.inventory().records;
  bool has_holes = false;
  for (const mvcc::Damage& damage : rescue.damages()) {
    store.findings.push_back(Describe(damage, directory));
    has_holes |= damage.hides != mvcc::Damage::Hides::kNothing;
    if (damage.hides != mvcc::Damage::Hides::kKeys) continue;
    const int64_t last = damage.before.empty() ? -1 : MainOf(damage.before);
    store.last_lost_revision = std::max(store.last_lost_revision, last <= 0 ? INT64_MAX : last);
  }
  // Holes were named already.
  std::vector<Finding> missing = has_holes ? std::vector<Finding>() : review.TakeFindings();
  ETCDD_ASSIGN_OR_RETURN(const auto stored, StoredInventory(rescue));
  if (stored && *stored != review.inventory()) {
    const uint64_t found = store.records;
    missing.push_back(
        {directory,
         absl::StrCat("it holds ", found, " records of keys, and ", stored->records,
                      " were written and not compacted"),
         found < stored->records ? absl::StrCat(stored->records - found, " revisions") : ""});
  }
  if (!missing.empty() && !has_holes) store.last_lost_revision = INT64_MAX;
  store.findings.insert(store.findings.end(), missing.begin(), missing.end());
  return store;
}

}  // namespace etcdd::backup
