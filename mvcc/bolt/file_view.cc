#include "mvcc/bolt/file_view.h"

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "mvcc/backend/buckets.h"
#include "server/base/status_macros.h"

namespace etcdd::bolt {
namespace {

constexpr size_t kBatchBytes = 1 << 20;

}  // namespace

absl::StatusOr<std::string> FileView::Get(mvcc::Bucket bucket, std::string_view key) const {
  bool found = false;
  std::string result;
  ETCDD_RETURN_IF_ERROR(Scan(bucket, key, {}, [&](std::string_view at, std::string_view value) {
    found = at == key;
    if (found) result.assign(value);
    return false;
  }));
  if (found) return result;
  return absl::NotFoundError(absl::StrCat("no such record in bucket ",
                                          std::string(mvcc::BucketName(bucket))));
}

absl::Status FileView::Scan(
    mvcc::Bucket bucket, std::string_view begin, std::string_view end,
    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const {
  if (own_ == OwnBuckets::kHidden && !mvcc::IsReplicated(bucket, 0)) return absl::OkStatus();
  return reader_->Scan(mvcc::BucketName(bucket), begin,
                       [&](std::string_view key, std::string_view value) {
                         return (end.empty() || key < end) && visit(key, value);
                       });
}

absl::Status CopyView(const mvcc::View& from, mvcc::Backend& into,
                      absl::FunctionRef<absl::Status()> on_progress) {
  const std::unique_ptr<mvcc::Batch> batch = into.NewBatch();
  const auto write = [&]() -> absl::Status {
    if (batch->count() == 0) return absl::OkStatus();
    ETCDD_RETURN_IF_ERROR(into.Write(*batch));
    batch->Clear();
    return on_progress();
  };
  ETCDD_ASSIGN_OR_RETURN(const mvcc::FeatureLevel level, mvcc::ReadFeatureLevel(from));
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets(level)) {
    absl::Status written;
    ETCDD_RETURN_IF_ERROR(
        from.Scan(bucket, {}, {}, [&](std::string_view key, std::string_view value) {
          batch->Put(bucket, key, value);
          if (batch->bytes() >= kBatchBytes) written = write();
          return written.ok();
        }));
    ETCDD_RETURN_IF_ERROR(written);
  }
  return write();
}

}  // namespace etcdd::bolt
