#include "server/member/requests/key_usage.h"

#include <utility>

#include "server/base/api_error.h"

namespace etcdd::server {

void KeyUsage::WhenSettled(Ready ready) {
  if (!stopped_.ok() || parts_.store->settled()) return ready(stopped_);
  parts_.await_commit([this, ready = std::move(ready)](absl::Status status) mutable {
    status.ok() ? WhenSettled(std::move(ready)) : ready(std::move(status));
  });
}

void KeyUsage::Walk(mvcc::LevelWalk* walk, absl::AnyInvocable<bool()> wanted, Ready done) {
  WhenSettled([this, walk, wanted = std::move(wanted),
               done = std::move(done)](absl::Status status) mutable {
    if (!status.ok() || !Step(walk)) return done(std::move(status));
    if (waiting_.size() >= kLevelWalksMax) {
      return done(base::ApiError(base::ErrorId::kTooManyRequests));
    }
    waiting_.push_back({walk, std::move(wanted), std::move(done)});
    ScheduleTurn();
  });
}

void KeyUsage::Stop(const absl::Status& status) {
  stopped_ = status;
  for (Waiting& waiting : std::exchange(waiting_, {})) waiting.done(status);
}

bool KeyUsage::Step(mvcc::LevelWalk* walk) const {
  bool more = false;
  parts_.store->ReadIndex([&](const mvcc::TreeIndex& index) { more = walk->Step(index); });
  return more;
}

void KeyUsage::ScheduleTurn() {
  if (waiting_.empty() || std::exchange(turn_scheduled_, true)) return;
  parts_.strand->Post(lifetime_.Guard(
      [this] { WhenSettled([this](const absl::Status& settled) { TakeTurn(settled); }); }));
}

void KeyUsage::TakeTurn(const absl::Status& settled) {
  turn_scheduled_ = false;
  if (waiting_.empty()) return;
  Waiting first = std::move(waiting_.front());
  waiting_.pop_front();
  if (!first.wanted()) {
    first.done(absl::CancelledError("context canceled"));
  } else if (settled.ok() && Step(first.walk)) {
    waiting_.push_back(std::move(first));
  } else {
    first.done(settled);
  }
  ScheduleTurn();
}

}  // namespace etcdd::server
