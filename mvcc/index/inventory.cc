#include "mvcc/index/inventory.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kProgressBytes = 40;
constexpr std::string_view kConsistentIndexKey = "consistent_index";

// -1 when absent or unreadable.
absl::StatusOr<int64_t> ReadRevision(const View& view, std::string_view key) {
  ETCDD_ASSIGN_OR_RETURN(const std::string value, ReadMeta(view, key));
  const auto decoded = DecodeRevision(value);
  return decoded ? decoded->revision.main : -1;
}

// Confined to one thread, as those who read a whole bucket are.
class CountingView final : public View {
 public:
  CountingView(std::unique_ptr<const View> view, LogOfReader log)
      : view_(std::move(view)), leaves_progress_out_(log == LogOfReader::kAnother) {}

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return view_->Get(bucket, key);
  }

  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    if (bucket == Bucket::kMeta && leaves_progress_out_) {
      return view_->Scan(bucket, begin, end, [&](std::string_view key, std::string_view value) {
        return key == kProgressKey || visit(key, value);
      });
    }
    if (bucket != Bucket::kKey || !end.empty()) return view_->Scan(bucket, begin, end, visit);
    if (begin.empty()) {
      counted_ = {};
      last_.clear();
    }
    bool whole = true;
    ETCDD_RETURN_IF_ERROR(
        view_->Scan(bucket, begin, end, [&](std::string_view key, std::string_view value) {
          Count(key);
          whole = visit(key, value);
          return whole;
        }));
    if (!whole) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(const auto stored, StoredInventory(*view_));
    return stored ? CompareInventory(counted_, *stored) : absl::OkStatus();
  }

 private:
  // The last one of a piece may come again with the next.
  void Count(std::string_view key) const {
    if (key <= last_) return;
    last_.assign(key);
    const auto decoded = DecodeRevision(key);
    if (decoded) counted_.Add({decoded->revision, decoded->tombstone});
  }

  const std::unique_ptr<const View> view_;
  const bool leaves_progress_out_;
  mutable Inventory counted_;
  mutable std::string last_;
};

}  // namespace

absl::StatusOr<std::string> ReadMeta(const View& view, std::string_view key) {
  absl::StatusOr<std::string> value = view.Get(Bucket::kMeta, key);
  if (absl::IsNotFound(value.status())) return std::string();
  return value;
}

std::string Progress::Encode() const {
  std::string value;
  value.reserve(kProgressBytes);
  base::AppendBigEndian64(index, &value);
  base::AppendBigEndian64(static_cast<uint64_t>(revision), &value);
  base::AppendBigEndian64(static_cast<uint64_t>(finished_compact), &value);
  base::AppendBigEndian64(inventory.records, &value);
  base::AppendBigEndian64(inventory.digest, &value);
  return value;
}

std::optional<Progress> Progress::Decode(std::string_view value) {
  if (value.size() != kProgressBytes) return std::nullopt;
  const auto number = [value](size_t place) {
    return base::ReadBigEndian64(value.data() + place * sizeof(uint64_t));
  };
  return Progress{.index = number(0),
                  .revision = static_cast<int64_t>(number(1)),
                  .finished_compact = static_cast<int64_t>(number(2)),
                  .inventory = {.records = number(3), .digest = number(4)}};
}

absl::StatusOr<std::optional<Inventory>> StoredInventory(const View& view) {
  ETCDD_ASSIGN_OR_RETURN(const std::string value, ReadMeta(view, kProgressKey));
  const std::optional<Progress> progress = Progress::Decode(value);
  if (!progress) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string index, ReadMeta(view, kConsistentIndexKey));
  if (index.size() != sizeof(uint64_t) || base::ReadBigEndian64(index.data()) != progress->index) {
    return std::nullopt;
  }
  ETCDD_ASSIGN_OR_RETURN(const int64_t finished, ReadRevision(view, "finishedCompactRev"));
  ETCDD_ASSIGN_OR_RETURN(const int64_t scheduled, ReadRevision(view, "scheduledCompactRev"));
  if (finished != progress->finished_compact || scheduled > finished) return std::nullopt;
  return progress->inventory;
}

absl::Status CompareInventory(const Inventory& found, const Inventory& stored) {
  if (found == stored) return absl::OkStatus();
  const std::string counts = absl::StrCat("it holds ", found.records, " records of keys, and ",
                                          stored.records, " were written and not compacted");
  return absl::DataLossError(
      absl::StrCat("the backend is damaged: ", counts,
                   found.records == stored.records ? ", but some are of other revisions" : "",
                   "; see docs/damage.md"));
}

std::unique_ptr<const View> CheckedView(std::unique_ptr<const View> view, LogOfReader log) {
  return std::make_unique<CountingView>(std::move(view), log);
}

}  // namespace etcdd::mvcc
