#include "server/lifecycle/repair/snapshot_receiver.h"

#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/images/receive_image.h"

namespace etcdd::repair {
namespace {

// Counts what passes.
class CountingSink final : public consensus::ImageSink {
 public:
  CountingSink(std::unique_ptr<consensus::ImageSink> sink,
               std::shared_ptr<std::atomic<uint64_t>> bytes)
      : sink_(std::move(sink)), bytes_(std::move(bytes)) {}

  absl::Status Append(std::string_view piece) override {
    *bytes_ += piece.size();
    return sink_->Append(piece);
  }
  absl::Status Commit() override { return sink_->Commit(); }

 private:
  const std::unique_ptr<consensus::ImageSink> sink_;
  const std::shared_ptr<std::atomic<uint64_t>> bytes_;
};

}  // namespace

void SnapshotReceiver::OnMessage(raft::Message message) {
  if (message.type != raft::MessageType::kSnap || received_.has_value()) return;
  received_ = *message.snapshot;
}

absl::StatusOr<std::unique_ptr<consensus::ImageSink>> SnapshotReceiver::OnImage(
    const raft::Message& message) {
  const uint64_t index = message.snapshot->index;
  if (received_.has_value()) return absl::UnavailableError("this member has an image already");
  if (index < index_min_ || index == 0) {
    return absl::FailedPreconditionError(absl::StrCat("the image is the state as of index ", index,
                                                      ", and index ", index_min_, " is needed"));
  }
  return std::make_unique<CountingSink>(server::ReceiveImage(options_, index), bytes_);
}

}  // namespace etcdd::repair
