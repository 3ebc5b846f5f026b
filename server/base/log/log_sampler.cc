#include "server/base/log/log_sampler.h"

#include "absl/hash/hash.h"

namespace etcdd::base {

bool LogSampler::Admit(LogLevel level, std::string_view msg, absl::Duration now) {
  constexpr uint64_t kFirstLines = 100;
  constexpr uint64_t kThenOneIn = 100;
  if (level >= LogLevel::kPanic) return true;
  size_t key = absl::HashOf(level, msg);
  const absl::MutexLock lock(&mu_);
  if (now >= second_ends_) {
    second_ends_ = now + absl::Seconds(1);
    counts_.clear();
  }
  if (counts_.size() >= kMessagesMax && !counts_.contains(key)) key = 0;
  const uint64_t count = ++counts_[key];
  return count <= kFirstLines || count % kThenOneIn == 0;
}

}  // namespace etcdd::base
