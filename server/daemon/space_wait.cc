#include "server/daemon/space_wait.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "server/base/disk/volume.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/daemon/probe_server.h"
#include "server/membership/waiting_answers.h"
#include "server/process/signals.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kSpacePollInterval = absl::Seconds(1);
// The free bytes do not show all causes, such as a user's quota or a lack of inodes.
constexpr absl::Duration kSpacePauseMax = absl::Minutes(1);
// So much new space ends a pause.
constexpr uint64_t kFreedBytesMin = 4 << 20;

}  // namespace

int SpaceWait::Wait(const absl::Status& failure) {
  const DataDir dir(config_.data_dir, config_.wal_dir);
  const auto free_bytes = [&dir, home = BackendHome(*base::NewPosixFileSystem(), dir.SnapDir())] {
    return std::min(base::VolumeFreeBytes(dir.WalDir()), base::VolumeFreeBytes(home));
  };
  const uint64_t before = free_bytes();
  const absl::Duration began = clock_.Monotonic();
  const bool is_repeated = began - ended_at_ < kSpacePauseMax;
  pause_ = is_repeated ? std::min(2 * pause_, kSpacePauseMax) : kSpacePollInterval;
  ETCDD_LOG(kError, "this member waits for free disk space",
            {base::LogField(failure), {"retry-within", base::LogDuration(pause_)}});
  ProbeServer probes(&config_, &clock_);
  probes.Show(absl::StrCat(membership::kWaitsForDiskSpaceSentence, ": ", failure.message()));
  while (true) {
    if (const int signal = WaitForStop(kSpacePollInterval); signal != 0) return signal;
    ended_at_ = clock_.Monotonic();
    const uint64_t freed = std::max(free_bytes(), before) - before;
    if (ended_at_ - began >= pause_ || freed >= kFreedBytesMin) return 0;
  }
}

}  // namespace etcdd::server
