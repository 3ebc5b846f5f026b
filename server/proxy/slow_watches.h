#pragma once

// The watches of one client that has not kept up, or whose next response is too long to be held.
// They read on a stream of their own, on which the member sends only as fast as this client reads.
// So the proxy fetches each event about once, and the member keeps compacted history for a slow
// client as it would without the proxy.
//
// Confined to the loop.

#include <functional>
#include <memory>

#include "server/net/timer_queue.h"
#include "server/proxy/joined_watches.h"

namespace etcdd::proxy {

class SlowWatches final : private JoinedWatches::Client {
 public:
  // `client` hears of failures, and must outlive this. `on_caught_up` runs when the member has
  // sent all events of these watches, or none is left; it may destroy this.
  SlowWatches(Upstream* upstream, std::unique_ptr<JoinedWatches> stream,
              JoinedWatches::Client* client, std::function<void()> on_caught_up);

  JoinedWatches& stream() { return *stream_; }
  // While held, the member sends about one more window of events.
  void Hold(bool hold);

 private:
  bool OnStreamProgress(const etcdserverpb::ResponseHeader& header) override;
  void OnFailed(const absl::Status& status) override { client_->OnFailed(status); }
  void OnNoMember() override { client_->OnNoMember(); }
  void OnTimer();

  Upstream* const upstream_;
  const std::unique_ptr<JoinedWatches> stream_;
  JoinedWatches::Client* const client_;
  const std::function<void()> on_caught_up_;
  bool held_ = false;
  bool caught_up_ = false;
  net::Timer timer_;
};

}  // namespace etcdd::proxy
