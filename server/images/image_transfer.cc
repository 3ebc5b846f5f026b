#include "server/images/image_transfer.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "mvcc/backend/image.h"
#include "mvcc/backend/overlay.h"
#include "mvcc/bolt/file_stream.h"
#include "mvcc/index/inventory.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {
namespace {

class BackendSource : public consensus::ImageSource {
 public:
  BackendSource(std::shared_ptr<const mvcc::Backend> backend,
                std::unique_ptr<const mvcc::View> view)
      : backend_(std::move(backend)),
        reader_(mvcc::CheckedView(std::move(view), mvcc::LogOfReader::kSame)) {}

  absl::StatusOr<std::string> Next() override { return reader_.Next(); }

 private:
  const std::shared_ptr<const mvcc::Backend> backend_;  // outlives the reader's view
  mvcc::ImageReader reader_;
};

// A store in which no user or role was ever changed has no record of its auth revision, which is 1.
// etcd takes it for 0 in an image, and its tokens would be a revision behind from then on.
absl::StatusOr<std::unique_ptr<const mvcc::View>> WithAuthRevision(
    std::unique_ptr<const mvcc::View> view) {
  ETCDD_ASSIGN_OR_RETURN(auto auth, mvcc::ReadBucket(*view, mvcc::Bucket::kAuth));
  auth.emplace("authRevision", std::string_view("\0\0\0\0\0\0\0\1", 8));
  return mvcc::WithBucket(std::move(view), mvcc::Bucket::kAuth, std::move(auth));
}

class DatabaseSource : public consensus::ImageSource {
 public:
  DatabaseSource(std::shared_ptr<const mvcc::Backend> backend,
                 std::unique_ptr<const mvcc::View> view)
      : backend_(std::move(backend)),
        file_(mvcc::CheckedView(std::move(view), mvcc::LogOfReader::kAnother)) {}

  absl::StatusOr<std::string> Next() override {
    while (!measured_) {
      ETCDD_ASSIGN_OR_RETURN(measured_, file_.Measure());
    }
    return file_.Next();
  }

 private:
  const std::shared_ptr<const mvcc::Backend> backend_;  // outlives the file's view
  bolt::FileStream file_;
  bool measured_ = false;
};

}  // namespace

absl::StatusOr<BackendImage> ImageOf(std::shared_ptr<const mvcc::Backend> backend, ImageForm form) {
  std::unique_ptr<const mvcc::View> view = backend->NewView();
  const auto bytes = view->Get(mvcc::Bucket::kMeta, kConsistentIndexKey);
  ETCDD_RETURN_IF_ERROR(bytes.status());
  if (bytes->size() != 8) {
    return absl::DataLossError("the backend's consistent_index is not 8 bytes long");
  }
  BackendImage image{base::ReadBigEndian64(bytes->data()), nullptr};
  if (form == ImageForm::kEtcdDatabase) {
    // etcd would take it, and go on without the part that it does not know.
    ETCDD_ASSIGN_OR_RETURN(const mvcc::FeatureLevel level, mvcc::ReadFeatureLevel(*view));
    if (level > 0) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the cluster uses feature level ", level, ", and the member runs etcd; run etcdd there"));
    }
    ETCDD_ASSIGN_OR_RETURN(view, WithAuthRevision(std::move(view)));
    image.source = std::make_unique<DatabaseSource>(std::move(backend), std::move(view));
  } else {
    image.source = std::make_unique<BackendSource>(std::move(backend), std::move(view));
  }
  return image;
}

}  // namespace etcdd::server
