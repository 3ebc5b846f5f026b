#pragma once

// What the reads of one request may take. A read that needs more ends with an error, and the budget
// tells what it lacked, so that the caller can get that and read again:
//
//   ReadBudget budget({.nanoseconds = ReadBudget::kTurnNanoseconds, .bytes = room});
//   auto result = store.Range(options, &kvs, &budget);   // or txn.Within(&budget).Range(...)
//   if (budget.lack() == ReadBudget::Lack::kNothing) return Answer(std::move(result));
//
// How long a read takes is told by what it does and not by a clock, so that the simulator and all
// members decide alike. Single keys always have time.
//
// Confined to one thread.

#include <atomic>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"

namespace etcdd::mvcc {

// Time that reads take, in nanoseconds, about.
inline constexpr int64_t kKeyNanoseconds = 100;       // to look at a key
inline constexpr int64_t kGatheredNanoseconds = 400;  // and to hold, filter and sort it
inline constexpr int64_t kCopiedBytesPerNanosecond = 3;

class ReadBudget {
 public:
  // What a turn of the loop may take.
  static constexpr int64_t kTurnNanoseconds = 1'000'000;

  struct Limits {
    // For reads that must not hold up others. They do not wait for the disk either.
    std::optional<int64_t> nanoseconds = std::nullopt;
    uint64_t bytes = UINT64_MAX;  // of the pairs of all ranges together
    // The caller can get more bytes. So a range ends as soon as its first pairs show a lack.
    bool may_grow = false;
    // True once nothing waits for the answer: a range ends with Cancelled before its next slice.
    const std::atomic<bool>* cancelled = nullptr;
  };
  enum class Lack { kNothing, kDisk, kTime, kBytes };

  ReadBudget() = default;
  explicit ReadBudget(const Limits& limits) : limits_(limits) {}
  static ReadBudget OfOneTurn() { return ReadBudget({.nanoseconds = kTurnNanoseconds}); }

  // Unless it is kNothing, some read ended early, and what came of it counts for nothing.
  Lack lack() const { return lack_; }
  // With kBytes: of all ranges so far, estimated from the pairs that were read.
  uint64_t bytes_needed() const { return bytes_needed_; }
  int64_t spent() const { return spent_; }
  const Limits& limits() const { return limits_; }

  // --- For those who read. An error is the one to end with. ---

  bool may_wait() const { return !limits_.nanoseconds.has_value(); }
  bool has_time() const { return may_wait() || spent_ < *limits_.nanoseconds; }
  uint64_t bytes_left() const { return limits_.bytes - taken_; }
  void Spend(int64_t nanoseconds) { spent_ += nanoseconds; }
  absl::Status Take(uint64_t bytes) {
    if (bytes > bytes_left()) return Lacks(Lack::kBytes, bytes);
    taken_ += bytes;
    return absl::OkStatus();
  }
  // `bytes`: beyond those that are taken.
  absl::Status Lacks(Lack lack, uint64_t bytes = 0) {
    lack_ = lack;
    bytes_needed_ = taken_ + bytes;
    return absl::ResourceExhaustedError("mvcc: the read has outgrown its budget");
  }

 private:
  Limits limits_;
  int64_t spent_ = 0;
  uint64_t taken_ = 0;  // at most limits_.bytes
  Lack lack_ = Lack::kNothing;
  uint64_t bytes_needed_ = 0;
};

}  // namespace etcdd::mvcc
