#include "server/images/receive_image.h"

#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "mvcc/backend/backend.h"
#include "mvcc/backend/image.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kProgressInterval = absl::Seconds(5);

class LoadingSink final : public consensus::ImageSink {
 public:
  LoadingSink(InstallOptions options, uint64_t index)
      : options_(std::move(options)), index_(index) {}

  ~LoadingSink() override {
    Close();
    if (draft_.empty()) return;
    // The next start removes what stays.
    if (const absl::Status removed = RemoveIncomingDir(*options_.fs, draft_); !removed.ok()) {
      ETCDD_LOG(kWarn, "failed to remove a broken snapshot file",
                {{"path", draft_}, base::LogField(removed)});
    }
  }

  absl::Status Append(std::string_view piece) override {
    if (status_.ok()) status_ = Load(piece);
    return status_;
  }

  absl::Status Commit() override {
    if (status_.ok()) status_ = Finish();
    return status_;
  }

 private:
  absl::Status Open() {
    home_ = BackendHome(*options_.fs, options_.snap_dir);
    draft_ = UnusedIncomingPath(*options_.fs, home_, index_);
    ETCDD_ASSIGN_OR_RETURN(backend_, options_.open_backend(draft_));
    loader_ = backend_->NewLoader();
    return absl::OkStatus();
  }

  void Close() {
    loader_.reset();
    backend_.reset();
  }

  absl::Status Load(std::string_view piece) {
    if (options_.cancelled && options_.cancelled()) {
      return absl::CancelledError("installing a snapshot was given up");
    }
    if (backend_ == nullptr) ETCDD_RETURN_IF_ERROR(Open());
    bytes_ += piece.size();
    ETCDD_RETURN_IF_ERROR(CheckSpaceToReceive(options_, home_, bytes_));
    if (Now() - logged_at_ >= kProgressInterval) {
      logged_at_ = Now();
      ETCDD_LOG(kInfo, "loading database snapshot",
                {{"path", draft_}, {"bytes", bytes_}, {"took", base::LogDuration(Now() - begin_)}});
    }
    return parser_.Append(
        piece, [this](mvcc::Bucket bucket, std::string_view key, std::string_view value) {
          return loader_->Add(bucket, key, value);
        });
  }

  absl::Status Finish() {
    ETCDD_RETURN_IF_ERROR(parser_.Finish());
    const absl::Duration sync_begin = Now();
    ETCDD_RETURN_IF_ERROR(loader_->Finish());
    ETCDD_ASSIGN_OR_RETURN(const uint64_t contained, ReadConsistentIndex(*backend_));
    if (contained != index_) {
      return absl::DataLossError(absl::StrCat("the backend image contains entries up to index ",
                                              contained, ", its snapshot up to ", index_));
    }
    ETCDD_RETURN_IF_ERROR(backend_->Flush());
    Close();
    ETCDD_RETURN_IF_ERROR(MarkAsReceived(*options_.fs, draft_));
    if (options_.on_received) options_.on_received(Now() - begin_, Now() - sync_begin);
    ETCDD_LOG(kInfo, "loaded database snapshot",
              {{"path", draft_},
               {"bytes", bytes_},
               {"total-bytes", bytes_},
               {"took", base::LogDuration(Now() - begin_)}});
    draft_.clear();
    return absl::OkStatus();
  }

  absl::Duration Now() const { return options_.clock->Monotonic(); }

  const InstallOptions options_;
  const uint64_t index_;
  const absl::Duration begin_ = Now();
  absl::Duration logged_at_ = begin_;
  std::string home_;
  std::string draft_;  // empty while there is nothing to remove
  std::unique_ptr<mvcc::Backend> backend_;
  std::unique_ptr<mvcc::Loader> loader_;
  mvcc::ImageParser parser_;
  uint64_t bytes_ = 0;
  absl::Status status_;
};

}  // namespace

std::unique_ptr<consensus::ImageSink> ReceiveImage(InstallOptions options, uint64_t index) {
  return std::make_unique<LoadingSink>(std::move(options), index);
}

absl::Status CheckSpaceToReceive(const InstallOptions& options, const std::string& dir,
                                 uint64_t received_bytes) {
  const uint64_t free_bytes = options.free_bytes ? options.free_bytes(dir) : UINT64_MAX;
  if (received_bytes <= base::DivideDisk(free_bytes).received_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "No space left on device for the database snapshot: ", dir, " has ", free_bytes,
      " bytes free, which the running member needs; free some space on that disk, or enlarge it"));
}

}  // namespace etcdd::server
