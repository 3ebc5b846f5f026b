#include "server/images/image_transfer.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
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

// Writes an image to its file, and checks it and that it contains exactly the entries up to an
// index. An error is final.
class ImageFileSink : public consensus::ImageSink {
 public:
  ImageFileSink(std::unique_ptr<snap::DbFileWriter> writer, uint64_t index)
      : writer_(std::move(writer)), index_(index) {}

  absl::Status Append(std::string_view piece) override {
    ETCDD_RETURN_IF_ERROR(status_);
    status_ = parser_.Append(
        piece, [this](mvcc::Bucket bucket, std::string_view key, std::string_view value) {
          if (bucket == mvcc::Bucket::kMeta && key == kConsistentIndexKey && value.size() == 8) {
            contained_ = base::ReadBigEndian64(value.data());
          }
          return absl::OkStatus();
        });
    if (status_.ok()) status_ = writer_->Append(piece);
    return status_;
  }

  absl::Status Commit() override {
    ETCDD_RETURN_IF_ERROR(status_);
    ETCDD_RETURN_IF_ERROR(parser_.Finish());
    if (contained_ == index_) return writer_->Commit();
    return absl::DataLossError(absl::StrCat("the backend image contains entries up to index ",
                                            contained_, ", its snapshot up to ", index_));
  }

 private:
  const std::unique_ptr<snap::DbFileWriter> writer_;
  const uint64_t index_;
  uint64_t contained_ = 0;
  mvcc::ImageParser parser_;
  absl::Status status_;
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

absl::StatusOr<std::unique_ptr<consensus::ImageSink>> ReceiveImage(snap::DbFiles& files,
                                                                   uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(auto writer, files.Receive(index));
  return std::make_unique<ImageFileSink>(std::move(writer), index);
}

}  // namespace etcdd::server
