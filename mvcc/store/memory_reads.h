#pragma once

// Reads that must not hold up others, such as those on an event loop: they do not wait for the
// disk, and do not take long. Reads of the store that are given an object of this class end with an
// error where they would have to:
//
//   MemoryReads memory;
//   auto result = store.Range(options, &kvs, &memory);   // or txn.Within(&memory).Range(...)
//   if (!memory.missed()) return Answer(std::move(result));
//   ... begin again, on a thread that may wait ...
//
// How long a read takes is told by what it does and not by a clock, so that the simulator and all
// members decide alike. Single keys always have time.
//
// Confined to one thread.

#include <cstdint>

#include "absl/status/status.h"

namespace etcdd::mvcc {

// Time that reads take, in nanoseconds, about.
inline constexpr int64_t kKeyNanoseconds = 100;       // to look at a key
inline constexpr int64_t kGatheredNanoseconds = 400;  // and to hold, filter and sort it
inline constexpr int64_t kCopiedBytesPerNanosecond = 3;

class MemoryReads {
 public:
  // What a turn of the loop may take.
  static constexpr int64_t kNanosecondsMax = 1'000'000;

  explicit MemoryReads(int64_t nanoseconds_max = kNanosecondsMax)
      : max_(nanoseconds_max), left_(nanoseconds_max) {}
  MemoryReads(const MemoryReads&) = delete;
  MemoryReads& operator=(const MemoryReads&) = delete;

  // Some read ended early, so what came of it counts for nothing.
  bool missed() const { return missed_; }
  // The reason was the time.
  bool too_long() const { return missed_ && left_ <= 0; }
  int64_t spent() const { return max_ - left_; }

  // For the store: the error to end with.
  absl::Status Miss() {
    missed_ = true;
    return absl::UnavailableError("mvcc: the read would hold up others");
  }
  // What was done, and whether there is time for more.
  void Spend(int64_t nanoseconds) { left_ -= nanoseconds; }
  bool has_time() const { return left_ > 0; }

 private:
  const int64_t max_;
  int64_t left_;
  bool missed_ = false;
};

}  // namespace etcdd::mvcc
