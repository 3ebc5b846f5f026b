#pragma once

// On XFS, `cp` lets a copy share the blocks of its original. A write to such a block needs free
// space, even in the preallocated WAL. So once a second a detached thread looks at the files that
// the WAL is going to write to, and gives them blocks of their own while the disk has space.
//
// Confined to the loop.

#include <atomic>
#include <memory>

#include "server/base/strand.h"
#include "server/config/data_dir.h"
#include "server/os/fresh_reading.h"

namespace etcdd::server {

class SharedBlocks {
 public:
  // `loop` outlives this object.
  SharedBlocks(base::Strand* loop, const DataDir& dir);
  ~SharedBlocks() { loop_->Cancel(timer_); }

  void Start();
  // Whether some were left at the last look.
  bool any() const { return *any_; }

 private:
  base::Strand* const loop_;
  // Shared with a reading that hangs.
  const std::shared_ptr<std::atomic<bool>> any_ = std::make_shared<std::atomic<bool>>(false);
  os::FreshReading reading_;
  base::TimerId timer_ = 0;
};

}  // namespace etcdd::server
