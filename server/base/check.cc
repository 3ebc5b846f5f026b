#include "server/base/check.h"

#include <cstdlib>

#include "absl/synchronization/mutex.h"
#include "server/base/log.h"

namespace etcdd::base {

#ifdef NDEBUG
// Debian builds Abseil with its deadlock detector, which takes a global lock with every mutex. With
// NDEBUG it does not learn that a mutex is destroyed, and aborts for a cycle with a later one at
// the same address. This stands here because every program links this file.
[[gnu::constructor]] static void TurnOffDeadlockDetector() {
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}
#endif

void CheckFailed(const char* file, int line, const char* condition, std::string_view message) {
  if (message.empty()) {
    Log(LogLevel::kPanic, "", file, line, "check failed", {{"condition", condition}});
  } else {
    Log(LogLevel::kPanic, "", file, line, "check failed",
        {{"condition", condition}, {"error", message}});
  }
  std::abort();
}

}  // namespace etcdd::base
