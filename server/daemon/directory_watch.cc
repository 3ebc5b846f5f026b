#include "server/daemon/directory_watch.h"

#include <utility>

#include "absl/time/time.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kLookInterval = absl::Milliseconds(500);

}  // namespace

DirectoryWatch::DirectoryWatch(base::Strand* loop, std::shared_ptr<base::HeldPaths> held,
                               std::function<void()> on_lost)
    : loop_(loop),
      held_(std::move(held)),
      on_lost_(std::move(on_lost)),
      reading_([held = held_] { held->Check().IgnoreError(); }) {
  LookLater();
}

void DirectoryWatch::LookLater() {
  timer_ = loop_->PostAfter(kLookInterval, [this] {
    wait_ = reading_.Await(loop_, [this] {
      if (!held_->lost().ok()) on_lost_();
      LookLater();
    });
  });
}

}  // namespace etcdd::server
