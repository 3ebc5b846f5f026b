#include "mvcc/backend/overlay.h"

#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

class OverlayView final : public View {
 public:
  OverlayView(std::unique_ptr<const View> view, Bucket bucket, BucketRecords records)
      : view_(std::move(view)), bucket_(bucket), records_(std::move(records)) {}

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    if (bucket != bucket_) return view_->Get(bucket, key);
    const auto found = records_.find(key);
    if (found == records_.end()) return absl::NotFoundError("no such record");
    return found->second;
  }

  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    if (bucket != bucket_) return view_->Scan(bucket, begin, end, visit);
    for (auto next = records_.lower_bound(begin); next != records_.end(); ++next) {
      if ((!end.empty() && next->first >= end) || !visit(next->first, next->second)) break;
    }
    return absl::OkStatus();
  }

 private:
  const std::unique_ptr<const View> view_;
  const Bucket bucket_;
  const BucketRecords records_;
};

}  // namespace

absl::StatusOr<BucketRecords> ReadBucket(const View& view, Bucket bucket) {
  BucketRecords records;
  const auto keep = [&records](std::string_view key, std::string_view value) {
    records.emplace(key, value);
    return true;
  };
  ETCDD_RETURN_IF_ERROR(view.Scan(bucket, "", "", keep));
  return records;
}

std::unique_ptr<const View> WithBucket(std::unique_ptr<const View> view, Bucket bucket,
                                       BucketRecords records) {
  return std::make_unique<OverlayView>(std::move(view), bucket, std::move(records));
}

}  // namespace etcdd::mvcc
