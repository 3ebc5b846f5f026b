#pragma once

// Limits the bytes of its clients' writes that a member has in flight: proposed and not applied.
// Nobody can pass those, so the rest of a flood waits in a fair queue. The limit ignores the
// latency, which does not tell a queue from a slow disk (ADR 0039). Only full disks lower it.
//
// Pure: the caller tells the time, which never goes back.

#include <cstdint>
#include <deque>

#include "absl/container/flat_hash_set.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace etcdd::consensus {

class WriteWindow {
 public:
  // Requires: bytes_max > 0.
  explicit WriteWindow(uint64_t bytes_max) : bytes_max_(bytes_max) {}

  // Lowers the limit to `bytes` until the next call. Requires: bytes > 0.
  void Narrow(uint64_t bytes) { narrowed_bytes_ = bytes; }
  bool is_narrowed() const { return narrowed_bytes_ < bytes_max_; }

  // Whether the next write may go, whatever its size.
  bool IsOpen(absl::Duration now) const;
  // The write counts until it or a later one is applied, also if its client gives up.
  void Add(uint64_t id, uint64_t bytes, absl::Duration now);
  // A few bytes may go beside the window until the next Add. A quiet client would otherwise wait
  // twice: here and in the log. False: these bytes do not fit.
  bool TakeAllowance(uint64_t bytes);
  // Ignores the writes of other members.
  void OnApplied(absl::Span<const uint64_t> ids);
  // Forgets the writes that are so old that they were probably lost.
  void OnTick(absl::Duration now);

  uint64_t bytes() const { return bytes_; }

 private:
  struct Write {
    uint64_t id = 0;
    uint64_t bytes = 0;
    absl::Duration sent_at;
  };

  void RemoveOldest();

  const uint64_t bytes_max_;
  uint64_t narrowed_bytes_ = UINT64_MAX;
  std::deque<Write> writes_;           // in flight, oldest first
  absl::flat_hash_set<uint64_t> ids_;  // of writes_
  uint64_t bytes_ = 0;                 // of writes_
  uint64_t allowance_used_ = 0;
};

}  // namespace etcdd::consensus
