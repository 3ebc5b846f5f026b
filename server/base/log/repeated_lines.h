#pragma once

// The problem: a member that is refused dials again many times a second, and a log that says so
// each time hides everything else. The first line is written at once, then one in every interval,
// with the number of times it stands for.
//
//   if (const uint64_t times = lines_.Note(peer, now); times > 0) {
//     ETCDD_LOG(kWarn, "rejected ...", {{"peer", peer}, {"times", times}});
//   }
//
// Not thread-safe.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/time.h"

namespace etcdd::base {

class RepeatedLines {
 public:
  static constexpr absl::Duration kInterval = absl::Seconds(10);
  // What is told apart; whatever comes on top of it shares one line. Strangers may choose the
  // names.
  static constexpr size_t kNamesMax = 64;

  // `name` has happened at `now` (Clock::Monotonic). Returns how often it did since its last line,
  // this time included, when it is time for a line; otherwise 0.
  uint64_t Note(std::string_view name, absl::Duration now) {
    auto found = lines_.find(name);
    if (found == lines_.end()) {
      if (lines_.size() >= kNamesMax) ForgetQuiet(now);
      if (lines_.size() >= kNamesMax) name = {};
      found = lines_.try_emplace(std::string(name)).first;
    }
    Line& line = found->second;
    ++line.times;
    if (now - line.written < kInterval) return 0;
    line.written = now;
    return std::exchange(line.times, 0);
  }

 private:
  struct Line {
    absl::Duration written = -absl::InfiniteDuration();
    uint64_t times = 0;  // since then
  };

  // What goes on has had a line within the last two intervals.
  void ForgetQuiet(absl::Duration now) {
    std::erase_if(lines_,
                  [now](const auto& entry) { return now - entry.second.written >= 2 * kInterval; });
  }

  std::map<std::string, Line, std::less<>> lines_;
};

}  // namespace etcdd::base
