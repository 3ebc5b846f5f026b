#pragma once

// While a QuietThread exists, its thread writes no line below the level of errors. It is for code
// that runs on a copy of the state: its lines would be taken for those of the member.

#include <utility>

namespace etcdd::base {

class QuietThread {
 public:
  QuietThread() : was_quiet_(std::exchange(is_quiet_, true)) {}
  ~QuietThread() { is_quiet_ = was_quiet_; }
  QuietThread(const QuietThread&) = delete;
  QuietThread& operator=(const QuietThread&) = delete;

  static bool is_quiet() { return is_quiet_; }

 private:
  static inline thread_local bool is_quiet_ = false;
  const bool was_quiet_;
};

}  // namespace etcdd::base
