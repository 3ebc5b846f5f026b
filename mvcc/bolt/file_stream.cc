#include "mvcc/bolt/file_stream.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::bolt {
namespace {

// Read in one call of Measure.
constexpr int kMeasuredRecords = 50'000;
constexpr uint64_t kMeasuredBytes = 32 << 20;

}  // namespace

FileStream::FileStream(std::unique_ptr<const mvcc::View> view) : view_(std::move(view)) {}

absl::StatusOr<bool> FileStream::Measure() {
  int records = 0;
  const uint64_t end = measuring_.read_bytes + kMeasuredBytes;
  ETCDD_RETURN_IF_ERROR(Advance(measuring_, [&] {
    return ++records == kMeasuredRecords || measuring_.read_bytes >= end;
  }));
  return measuring_.done;
}

absl::StatusOr<std::string> FileStream::Next() {
  ETCDD_CHECK(measuring_.done);
  if (!std::exchange(begun_, true)) AppendMetas(measuring_.meta, &piece_);
  if (!writing_.done) {
    piece_.reserve(kPieceBytes + 2 * kWrittenPageBytes);
    ETCDD_RETURN_IF_ERROR(Advance(writing_, [this] { return piece_.size() >= kPieceBytes; }));
    // Equal records give equal pages.
    ETCDD_CHECK(!writing_.done || (writing_.meta.pages == measuring_.meta.pages &&
                                   writing_.meta.root == measuring_.meta.root));
  }
  return std::exchange(piece_, std::string());
}

absl::Status FileStream::Advance(Pass& pass, absl::FunctionRef<bool()> enough) {
  absl::Status status;
  bool full = false;
  const auto visit = [&](std::string_view key, std::string_view value) {
    if (key.empty() || key.size() > kKeyBytesMax || value.size() >= INT32_MAX) {
      status = absl::FailedPreconditionError(
          absl::StrCat("a record with a key of ", key.size(), " and a value of ", value.size(),
                       " bytes does not fit into an etcd database"));
      return false;
    }
    pass.builder.Add(key, value);
    pass.read_bytes += value.size();
    full = enough();
    if (full) {
      pass.next_key.assign(key);
      pass.next_key.push_back('\0');  // the smallest key behind it
    }
    return !full;
  };
  if (pass.buckets.empty()) {
    ETCDD_ASSIGN_OR_RETURN(pass.buckets, mvcc::ReplicatedBucketsByName(*view_));
  }
  while (!pass.done && !full) {
    if (pass.next_key.empty()) {  // a new bucket
      if (pass.buckets_begun > 0) pass.builder.EndBucket();
      if (pass.buckets_begun == pass.buckets.size()) {
        pass.meta = pass.builder.Finish();
        pass.done = true;
        break;
      }
      pass.builder.BeginBucket(mvcc::BucketName(pass.buckets[pass.buckets_begun++]));
    }
    const std::string from = std::exchange(pass.next_key, std::string());
    ETCDD_RETURN_IF_ERROR(view_->Scan(pass.buckets[pass.buckets_begun - 1], from, {}, visit));
    ETCDD_RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

}  // namespace etcdd::bolt
