#pragma once

// The problem: a loop needs the present content of something whose reading may hang, such as a
// certificate file. A detached thread reads it and leaves the result where the loop finds it. Work
// that needs the result waits for a new reading; while a reading hangs, it goes on with the last.
//
//   wait_ = files.Await(loop, [this] { Use(last_result); });
//
// Thread-safe. At most one reading runs at a time.

#include <functional>
#include <memory>

#include "absl/time/time.h"
#include "server/base/strand.h"

namespace etcdd::os {

// A reading that takes longer hangs: nobody waits any more until it has ended.
inline constexpr absl::Duration kFreshReadingWaitMax = absl::Seconds(1);

class FreshReading {
 public:
  // `read` owns all that it uses: it may outlive this object.
  explicit FreshReading(std::function<void()> read);

  // Has a reading begin: at once, or when the one under way ends.
  void Start();
  // The same, and runs `done` on `strand` when that reading has ended or hangs; never from within
  // Await. To give up, destroy the result on the strand, which outlives it.
  [[nodiscard]] std::shared_ptr<void> Await(base::Strand* strand, base::Task done);

 private:
  class Shared;

  const std::shared_ptr<Shared> shared_;
};

}  // namespace etcdd::os
