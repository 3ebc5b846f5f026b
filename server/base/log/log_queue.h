#pragma once

// The lines for one output of the log, and the thread that writes them. An output may stall: a pipe
// that nobody reads, a file on a slow disk. Whoever logs never waits for it. Lines beyond the limit
// are dropped and counted.
//
// Thread-safe.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/base/log.h"

namespace etcdd::base {

// Lines that wait for one output. Its thread holds at most as much again.
inline constexpr size_t kLogQueueBytesMax = 1 << 20;

class LogQueue {
 public:
  // Both run on the queue's thread, and may block.
  struct Output {
    std::function<void(LogLevel level, std::string_view line)> write;
    // Stands in the place of `count` lines that were dropped.
    std::function<void(uint64_t count)> write_gap;
  };

  explicit LogQueue(Output output, size_t bytes_max = kLogQueueBytesMax);
  // Writes what is queued, however long that takes.
  ~LogQueue();
  LogQueue(const LogQueue&) = delete;
  LogQueue& operator=(const LogQueue&) = delete;

  // A panic or fatal line is never dropped.
  void Push(LogLevel level, std::string_view line);
  // Waits until all lines pushed so far are written. False if the output has taken no line for a
  // second, or needs more than five. Safe in a signal handler.
  bool Flush();
  uint64_t dropped() const { return dropped_.load(std::memory_order_relaxed); }

 private:
  struct Line {
    LogLevel level;
    std::string text;
    uint64_t dropped_behind = 0;
  };

  bool HasNews() const ABSL_SHARED_LOCKS_REQUIRED(mu_) { return stopping_ || !lines_.empty(); }
  void Run();

  const Output output_;
  const size_t bytes_max_;

  // Counts of lines; they only grow.
  std::atomic<uint64_t> queued_ = 0;
  std::atomic<uint64_t> written_ = 0;
  std::atomic<uint64_t> dropped_ = 0;
  // `written_` when a flush last gave up: the next one does not wait for the same line again.
  std::atomic<uint64_t> stalled_at_ = UINT64_MAX;

  absl::Mutex mu_;
  std::vector<Line> lines_ ABSL_GUARDED_BY(mu_);
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;

  std::thread thread_;  // last: it uses all of the above
};

// The log of log.h is written by the thread that logs, until this gives each output a queue. From
// then on a panic line, a fatal line and a crash flush the log. Requires: called once, after the
// outputs are set and before other threads log.
void StartLogQueues();
// LogQueue::Flush for all outputs. The process calls it before it ends.
bool FlushLog();
// Of all outputs together.
uint64_t DroppedLogLines();

}  // namespace etcdd::base
