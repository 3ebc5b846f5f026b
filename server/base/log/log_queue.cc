#include "server/base/log/log_queue.h"

#include <ctime>
#include <utility>

#include "server/base/threads/thread.h"

namespace etcdd::base {
namespace {

// A flush polls once a millisecond, since a signal handler may not take a lock.
constexpr timespec kPollPause{0, 1'000'000};
constexpr int kPollsWithoutProgressMax = 1000;
constexpr int kPollsMax = 5000;

}  // namespace

LogQueue::LogQueue(Output output, size_t bytes_max)
    : output_(std::move(output)),
      bytes_max_(bytes_max),
      thread_(StartThread("etcdd-log", [this] { Run(); })) {}

LogQueue::~LogQueue() {
  {
    const absl::MutexLock lock(&mu_);
    stopping_ = true;
  }
  thread_.join();
}

void LogQueue::Push(LogLevel level, std::string_view line) {
  const size_t bytes = sizeof(Line) + line.size();
  const absl::MutexLock lock(&mu_);
  if (!lines_.empty() && bytes_ + bytes > bytes_max_ && level < LogLevel::kPanic) {
    ++lines_.back().dropped_behind;
    ++dropped_;
    return;
  }
  lines_.push_back({level, std::string(line)});
  bytes_ += bytes;
  ++queued_;
}

bool LogQueue::Flush() {
  const uint64_t wanted = queued_;
  uint64_t written = written_;
  int polls_without_progress = 0;
  for (int polls = 0; written < wanted; ++polls) {
    if (written == stalled_at_ || polls_without_progress == kPollsWithoutProgressMax ||
        polls == kPollsMax) {
      stalled_at_ = written;
      return false;
    }
    nanosleep(&kPollPause, nullptr);
    const uint64_t before = std::exchange(written, written_);
    polls_without_progress = written == before ? polls_without_progress + 1 : 0;
  }
  return true;
}

void LogQueue::Run() {
  while (true) {
    std::vector<Line> lines;
    {
      const absl::MutexLock lock(&mu_, absl::Condition(this, &LogQueue::HasNews));
      if (lines_.empty()) return;
      lines.swap(lines_);
      bytes_ = 0;
    }
    for (const Line& line : lines) {
      output_.write(line.level, line.text);
      if (line.dropped_behind > 0) output_.write_gap(line.dropped_behind);
      ++written_;
    }
  }
}

}  // namespace etcdd::base
