#pragma once

// Notices that a member's directory was moved, replaced or deleted. What the member acknowledges
// from then on would be missing at its next start, so it has to stop. A detached thread looks twice
// a second, and the loop never waits for it.
//
// Confined to the loop.

#include <functional>
#include <memory>

#include "server/base/disk/held_paths.h"
#include "server/base/strand.h"
#include "server/os/fresh_reading.h"

namespace etcdd::server {

class DirectoryWatch {
 public:
  // `on_lost` runs after each look from the loss on. `loop` outlives this object.
  DirectoryWatch(base::Strand* loop, std::shared_ptr<base::HeldPaths> held,
                 std::function<void()> on_lost);
  ~DirectoryWatch() { loop_->Cancel(timer_); }
  DirectoryWatch(const DirectoryWatch&) = delete;
  DirectoryWatch& operator=(const DirectoryWatch&) = delete;

 private:
  void LookLater();

  base::Strand* const loop_;
  const std::shared_ptr<base::HeldPaths> held_;
  const std::function<void()> on_lost_;
  os::FreshReading reading_;
  std::shared_ptr<void> wait_;
  base::TimerId timer_ = 0;
};

}  // namespace etcdd::server
