#pragma once

// The free space of a disk, for a loop that must not ask the disk: a detached thread measures it
// once a second.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "server/base/condition.h"
#include "server/base/disk/volume.h"
#include "server/base/strand.h"
#include "server/os/fresh_reading.h"

namespace etcdd::server {

class DiskSpace {
 public:
  // Of the disk that `path` is on. `loop` outlives this object.
  DiskSpace(base::Strand* loop, std::string path);
  ~DiskSpace() { loop_->Cancel(timer_); }

  void Start();
  // Blocks. It may be called on any thread, and so may free_bytes.
  void Measure() { *free_bytes_ = base::VolumeFreeBytes(path_); }
  // As last measured; UINT64_MAX: not known.
  uint64_t free_bytes() const { return *free_bytes_; }
  // The disk is almost full unless it has `spare_bytes` and room for a few segments of the WAL.
  void Report(uint64_t spare_bytes, base::Conditions* out) const;

 private:
  base::Strand* const loop_;
  const std::string path_;
  // Shared with a reading that hangs.
  const std::shared_ptr<std::atomic<uint64_t>> free_bytes_ =
      std::make_shared<std::atomic<uint64_t>>(UINT64_MAX);
  os::FreshReading reading_;
  base::TimerId timer_ = 0;
};

}  // namespace etcdd::server
