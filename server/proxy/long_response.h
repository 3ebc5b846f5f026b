#pragma once

// One response of a watch with `fragment` that is too long to be held. The watch reads it on a
// stream of its own, so that the member sends only as fast as this client takes the fragments, and
// no other client waits. When the member is lost, it goes on at another with the next event.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <string_view>

#include "absl/status/status.h"
#include "proto/rpc.pb.h"
#include "server/net/timer_queue.h"
#include "server/proxy/key_space.h"
#include "server/proxy/upstream.h"
#include "server/proxy/watch_messages.h"

namespace etcdd::proxy {

class LongResponse final : private AnswerHandler {
 public:
  // Each call may destroy the LongResponse.
  class Receiver {
   public:
    // The last one has `fragment` unset, or is the member's cancel of the watch.
    virtual void OnFragment(const etcdserverpb::WatchResponse& response) = 0;
    virtual void OnFailed(const absl::Status& status) = 0;

   protected:
    ~Receiver() = default;
  };

  // The response begins with `revision`, in which `spec` has an event. `upstream`, `space` and
  // `receiver` must outlive it; the receiver is not called from within the constructor.
  LongResponse(Upstream* upstream, const KeySpace* space, RequestStart start, WatchSpec spec,
               int64_t revision, Receiver* receiver);

  // See GrpcLink::Hold.
  void Hold(bool hold);
  // Of the last event that was passed on.
  int64_t revision() const { return revision_; }

 private:
  void Open();
  void OnMessage(std::string_view message) override;
  void OnEnd(RequestEnd end) override;

  Upstream* const upstream_;
  const KeySpace* const space_;
  const RequestStart start_;
  const WatchSpec spec_;
  Receiver* const receiver_;
  int64_t revision_;
  int64_t passed_ = 0;   // events of revision_
  int64_t to_skip_ = 0;  // of these, what the present member has yet to send again
  bool held_ = false;
  bool answered_ = false;  // on this stream
  std::unique_ptr<Upstream::Request> request_;
  net::Timer resume_timer_;
};

}  // namespace etcdd::proxy
