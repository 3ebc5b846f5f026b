#include "server/net/request_feed.h"

#include <utility>

namespace etcdd::net {

RequestFeed::Request::Request(RequestFeed* feed, size_t missing,
                              absl::AnyInvocable<void(size_t missing)> on_fed)
    : feed_(feed) {
  auto turn = [this,
               tell = std::move(on_fed)](absl::StatusOr<base::MemoryQueue::Permit> permit) mutable {
    const auto bytes = static_cast<size_t>(permit_.emplace(*std::move(permit)).reserved.bytes());
    SetMissing(bytes);
    tell(bytes);
  };
  place_ = feed->queue_.Add({missing, std::move(turn)});
  // Other sessions hear of their turn from the timer, and never while this one reads.
  if (feed->waiting() == 1) feed->LetIn();
}

RequestFeed::Request::~Request() {
  if (!fed()) feed_->queue_.Remove(place_);
  feed_->LookAfter(absl::ZeroDuration());
}

void RequestFeed::Request::SetMissing(size_t missing) {
  if (!fed()) {
    place_->bytes = missing;
    return;
  }
  permit_->reserved.Set(missing);
  silence_.Schedule(&feed_->loop_->timers(), feed_->loop_->now() + kRequestFeedSilence);
}

void RequestFeed::LetIn() {
  queue_.LetIn([this](uint64_t missing) {
    const int64_t most = memory_->requests_bytes_max;
    // One that is longer than all may be together has its turn as well.
    if (queue_.bytes() == 0) return memory_->unanswered.bytes() < most;
    return memory_->requests() + static_cast<int64_t>(queue_.bytes() + missing) <= most;
  });
  LookAfter(kRequestFeedInterval);
}

void RequestFeed::LookAfter(absl::Duration delay) {
  if (waiting() > 0) timer_.Schedule(&loop_->timers(), loop_->now() + delay);
}

}  // namespace etcdd::net
