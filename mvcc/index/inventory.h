#pragma once

// How many records the key bucket holds, and which: a count, and a digest of their revisions. Every
// change adds to it, every compaction takes off. A checksum tells whether a record is as it was
// written; this tells whether one was left out, or is from another time.
//
// It is stored with the progress of the log (server/start/applied_revision.h), in the same batch as
// the records that it counts.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/index/key_slot.h"
#include "mvcc/revision.h"
#include "server/base/random.h"

namespace etcdd::mvcc {

struct Inventory {
  uint64_t records = 0;
  uint64_t digest = 0;  // a sum, so that order does not matter

  void Add(const KeyRevision& record) {
    ++records;
    digest += DigestOf(record);
  }
  void Add(const Inventory& other) {
    records += other.records;
    digest += other.digest;
  }
  void Remove(const Inventory& other) {
    records -= other.records;
    digest -= other.digest;
  }
  friend bool operator==(const Inventory&, const Inventory&) = default;

 private:
  static uint64_t DigestOf(const KeyRevision& record) {
    const uint64_t change =
        2 * static_cast<uint64_t>(record.revision.sub) + (record.tombstone ? 1 : 0);
    const uint64_t main = base::MixBits(static_cast<uint64_t>(record.revision.main));
    return base::MixBits(main + 0x9e3779b97f4a7c15 * change);
  }
};

// The record in the meta bucket that holds it: 8 bytes each for the index of the log, the revision
// that the store has there, the newest compaction whose removals are finished, count, digest.
inline constexpr std::string_view kProgressKey = "etcdd_applied_revision";
struct Progress {
  uint64_t index = 0;
  int64_t revision = 0;
  int64_t finished_compact = -1;
  Inventory inventory;

  std::string Encode() const;
  // nullopt: of another form.
  static std::optional<Progress> Decode(std::string_view value);
};

// What the view's records must be. nullopt when nothing tells: no such record, an older release has
// written since, or a compaction is under way.
absl::StatusOr<std::optional<Inventory>> StoredInventory(const View& view);

// DataLoss that names both counts, unless they are equal.
absl::Status CompareInventory(const Inventory& found, const Inventory& stored);

// The same view; a scan of the whole key bucket, in one piece or in several that follow each other,
// fails at its end when records are missing, or too many. For what leaves the member as a whole.
// Whoever goes on with another log must not get the record under kProgressKey: the same index means
// something else there.
enum class LogOfReader { kSame, kAnother };
std::unique_ptr<const View> CheckedView(std::unique_ptr<const View> view, LogOfReader log);

// A record of the meta bucket; empty when absent.
absl::StatusOr<std::string> ReadMeta(const View& view, std::string_view key);

// View::Scan of the key bucket. An error of `visit` ends it, and so does a key that is no revision.
using VisitRevision = absl::FunctionRef<absl::StatusOr<bool>(
    const DecodedRevision& decoded, std::string_view key, std::string_view value)>;
template <typename ViewOrBackend>
absl::Status ScanRevisions(const ViewOrBackend& source, std::string_view begin,
                           std::string_view end, VisitRevision visit) {
  absl::StatusOr<bool> goes_on = true;
  const absl::Status status =
      source.Scan(Bucket::kKey, begin, end, [&](std::string_view key, std::string_view value) {
        const auto decoded = DecodeRevision(key);
        goes_on = decoded ? visit(*decoded, key, value)
                          : absl::DataLossError("mvcc: a record's key is no revision");
        return goes_on.value_or(false);
      });
  return status.ok() ? goes_on.status() : status;
}

}  // namespace etcdd::mvcc
