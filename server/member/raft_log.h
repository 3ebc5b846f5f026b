#pragma once

// Raft's lines in the server's log, under etcd's sub-logger name.
//
// Confined to the loop.

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

#include "raft/config.h"
#include "server/base/clock.h"
#include "server/base/log.h"
#include "server/base/log/repeated_lines.h"

namespace etcdd::server {

class RaftLog final : public raft::Logger {
 public:
  // `clock` must outlive the log.
  explicit RaftLog(const base::Clock* clock) : clock_(clock) {}

  bool Enabled(base::LogLevel level) const override { return base::LogEnabled(level); }
  void Log(base::LogLevel level, std::string_view line) override {
    if (line.ends_with(kNoNews)) level = base::LogLevel::kDebug;
    if (!base::LogEnabled(level)) return;
    const bool again = std::any_of(kAgain.begin(), kAgain.end(), [line](std::string_view part) {
      return line.find(part) != std::string_view::npos;
    });
    const uint64_t times = again ? repeated_.Note(line, clock_->Monotonic()) : 1;
    if (times == 1) base::Log(level, "raft", __FILE__, __LINE__, line);
    if (times > 1) base::Log(level, "raft", __FILE__, __LINE__, line, {{"times", times}});
  }

 private:
  // With asynchronous writes raft hears of entries more than once: this would come with most
  // commits.
  static constexpr std::string_view kNoNews = "missing from unstable log; ignoring";
  // A member without a majority stands for election every second or two, for hours, and drops what
  // its clients ask for meanwhile.
  static constexpr std::array<std::string_view, 4> kAgain = {
      "is starting a new election", "became pre-candidate", "MsgPreVote", "no leader at term"};

  const base::Clock* const clock_;
  base::RepeatedLines repeated_;
};

}  // namespace etcdd::server
