#pragma once

// One image on its way to another member: the message, then the pieces of the image, pulled on the
// strand that may block only as fast as the connection takes them.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "raft/types.h"
#include "server/base/lifetime.h"
#include "server/transport/context.h"
#include "server/transport/peer_caller.h"

namespace etcdd::transport {

class SnapshotSender final : private PeerCaller {
 public:
  // `context` and `host` must outlive the sender. `done` is called once, not from within the
  // constructor; it must not destroy the sender.
  SnapshotSender(Context* context, PeerHost* host, raft::Message message,
                 std::unique_ptr<consensus::ImageSource> image,
                 absl::AnyInvocable<void(bool ok)> done);
  // Breaks off what has not ended; `done` is not called.
  ~SnapshotSender();
  SnapshotSender(const SnapshotSender&) = delete;
  SnapshotSender& operator=(const SnapshotSender&) = delete;

 private:
  // False: it has finished already.
  bool Start();
  void Pull();
  void OnPiece(absl::StatusOr<std::string> piece);
  void OnEnd() override;
  void OnFailed(const absl::Status& status) override { Finish(status); }
  void OnWritable() override;
  void Finish(const absl::Status& status);

  const uint64_t index_;
  const absl::Duration started_;
  std::string message_;  // encoded; until it is sent
  absl::AnyInvocable<void(bool)> done_;  // null once told
  // Used on the blocking strand only, and destroyed there.
  std::shared_ptr<consensus::ImageSource> source_;
  bool pulling_ = false;
  uint64_t bytes_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::transport
