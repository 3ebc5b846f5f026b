#include "server/proxy/slow_watches.h"

#include <utility>

namespace etcdd::proxy {

SlowWatches::SlowWatches(Upstream* upstream, std::unique_ptr<JoinedWatches> stream,
                         JoinedWatches::Client* client, std::function<void()> on_caught_up)
    : upstream_(upstream),
      stream_(std::move(stream)),
      client_(client),
      on_caught_up_(std::move(on_caught_up)),
      timer_([this] { OnTimer(); }) {
  stream_->PassFragmentsOn();
  stream_->AddClient(this);
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now());
}

void SlowWatches::Hold(bool hold) {
  held_ = hold;
  caught_up_ &= !hold;
  stream_->Hold(hold);
  if (!hold && !timer_.scheduled()) {
    timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now());
  }
}

// A member tells progress only when all watches of the stream are up to date.
bool SlowWatches::OnStreamProgress(const etcdserverpb::ResponseHeader& /*header*/) {
  if (held_ || !stream_->all_created()) return false;
  caught_up_ = true;
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now());
  return true;
}

void SlowWatches::OnTimer() {
  if (held_) return;
  if (caught_up_ || stream_->watches() == 0) return std::function(on_caught_up_)();
  stream_->AskProgress(this, /*revision=*/0);
  timer_.Schedule(&upstream_->loop().timers(), upstream_->loop().now() + kProgressWaitMax);
}

}  // namespace etcdd::proxy
