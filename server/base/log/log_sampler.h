#pragma once

// A client can cause a log line with each request. So a server samples its log, as etcd does: of
// the lines with one level and message, it writes the first 100 in each second, and then every
// hundredth. Sampling begins with StartLogQueues, so tools and the simulator write every line.
//
// Thread-safe.

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "server/base/log.h"

namespace etcdd::base {

class LogSampler {
 public:
  // Further messages of the same second share one count.
  static constexpr size_t kMessagesMax = 1024;

  // Counts a line, and says whether to write it. Panic and fatal lines are always written.
  // `now` is Clock::Monotonic.
  bool Admit(LogLevel level, std::string_view msg, absl::Duration now) ABSL_LOCKS_EXCLUDED(mu_);

 private:
  absl::Mutex mu_;
  absl::Duration second_ends_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  // Lines in this second, by the hash of level and message.
  absl::flat_hash_map<size_t, uint64_t> counts_ ABSL_GUARDED_BY(mu_);
};

// The two steps of Log, for a line whose fields are expensive to compute.
bool AdmitLogLine(LogLevel level, std::string_view msg);
void LogAdmitted(LogLevel level, std::string_view logger, const char* file, int line,
                 std::string_view msg, std::initializer_list<LogField> fields);

}  // namespace etcdd::base
