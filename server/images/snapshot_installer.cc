#include "server/images/snapshot_installer.h"

#include "server/base/check.h"
#include "server/base/failpoint.h"
#include "server/base/status_macros.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

constexpr char kRestartText[] =
    "no memory to load the leader's snapshot beside the present keys; this member closes its "
    "connections and starts again from the snapshot";

class SpaceNotingSink final : public consensus::ImageSink {
 public:
  SpaceNotingSink(std::unique_ptr<ImageSink> sink, uint64_t index,
                  std::shared_ptr<std::atomic<uint64_t>> index_without_space)
      : sink_(std::move(sink)),
        index_(index),
        index_without_space_(std::move(index_without_space)) {}

  absl::Status Append(std::string_view piece) override { return Noted(sink_->Append(piece)); }
  absl::Status Commit() override { return Noted(sink_->Commit()); }

 private:
  absl::Status Noted(absl::Status status) {
    if (IsDiskFull(status)) *index_without_space_ = index_;
    return status;
  }

  const std::unique_ptr<ImageSink> sink_;
  const uint64_t index_;
  const std::shared_ptr<std::atomic<uint64_t>> index_without_space_;
};

}  // namespace

SnapshotInstaller::Sink SnapshotInstaller::Receive(const raft::Message& message) const {
  if (!lifetime_.token() || message.snapshot == nullptr || parts_.save == nullptr) {
    return absl::UnavailableError("this member takes no images now");
  }
  ETCDD_ASSIGN_OR_RETURN(auto sink, parts_.save(*message.snapshot));
  return std::make_unique<SpaceNotingSink>(std::move(sink), message.snapshot->index,
                                           index_without_space_);
}

void SnapshotInstaller::Install(uint64_t index, Done done) {
  ETCDD_CHECK(!installing_);
  installing_ = true;
  const uint64_t room_bytes = parts_.room_bytes();
  // A flush or a step of a compaction that is under way there ends first.
  parts_.background->Post([=, this, alive = lifetime_.token(), done = std::move(done)]() mutable {
    parts_.strand->Post(
        [this, alive, image = Load(index, room_bytes), done = std::move(done)]() mutable {
          if (!alive) return;
          installing_ = false;
          done(std::move(image));
        });
  });
}

absl::StatusOr<InstalledSnapshot> SnapshotInstaller::Load(uint64_t index,
                                                          uint64_t room_bytes) const {
  InstalledSnapshot image;
  ETCDD_FAILPOINT(applyBeforeOpenSnapshot);
  ETCDD_ASSIGN_OR_RETURN(image.backend, parts_.install(index));
  ETCDD_FAILPOINT(applyAfterOpenSnapshot);
  auto content = parts_.store->ReadContent(image.backend, room_bytes);
  if (absl::IsResourceExhausted(content.status())) return RestartError(kRestartText);
  ETCDD_ASSIGN_OR_RETURN(image.content, std::move(content));
  return image;
}

}  // namespace etcdd::server
