#include "server/daemon/health/settings_watch.h"

#include <algorithm>
#include <utility>

#include "server/membership/join_key.h"

namespace etcdd::server {
namespace {

// A large revocation list takes long to parse, so the pause grows with the time of a reading.
constexpr int kPausePerReadingTime = 20;
constexpr absl::Duration kReadingPauseMax = absl::Seconds(5);
constexpr absl::Duration kRecentReadingAgeMax = absl::Minutes(1);

}  // namespace

bool SettingsWatch::IsRecent() const { return clock_.Wall() - read_at_ <= kRecentReadingAgeMax; }

const SettingsFiles& SettingsWatch::Latest() {
  const absl::Duration began = clock_.Monotonic();
  if (began < next_reading_) return files_;
  const absl::Status started =
      os::RunDetached([this, began, time = clock_.Wall(), read = config_.read_settings_files,
                       send = inbox_.sender()] {
        SettingsFiles files = read();
        for (auto& [flag, content] : files.shared) {
          content = membership::JoinProof("etcdd digest of a settings file", content);
        }
        send([this, began, time, result = std::move(files)]() mutable {
          files_ = std::move(result);
          read_at_ = time;
          const absl::Duration now = clock_.Monotonic();
          next_reading_ = now + std::min(kPausePerReadingTime * (now - began), kReadingPauseMax);
        });
      });
  if (started.ok()) next_reading_ = absl::InfiniteDuration();
  return files_;
}

}  // namespace etcdd::server
