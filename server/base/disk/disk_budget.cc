#include "server/base/disk/disk_budget.h"

#include <algorithm>

#include "server/base/check.h"

namespace etcdd::base {
namespace {

// Stays free for small deletes and a restart.
constexpr uint64_t kDiskReserveBytes = 4 << 20;
// For a step of the cleanup, and for the puts that are in the leader's log before the alarm.
constexpr uint64_t kRecoveryBytesMin = 48 << 20;
// For the next segment of the WAL and a flush.
constexpr uint64_t kWorkingBytes = 96 << 20;
// A byte of a put goes into the WAL, the database and perhaps its index. One more is the margin.
constexpr uint64_t kDiskBytesPerPutByte = 4;
// Even a small database may have so much garbage.
constexpr uint64_t kPinnedBytesMin = 128 << 20;
// No sum overflows with this.
constexpr uint64_t kDividedBytesMax = uint64_t{1} << 62;

}  // namespace

DiskGrants DivideDisk(uint64_t free_bytes, const DiskDemands& demands) {
  const uint64_t free = std::min(free_bytes, kDividedBytesMax);
  const auto beyond = [free](uint64_t kept) { return free - std::min(free, kept); };
  const uint64_t wanted = kRecoveryBytesMin + demands.delete_bytes;
  const bool has_plenty = free >= 2 * wanted;
  // If other files have taken the space for a recovery, puts go on while the data hardly grows.
  const uint64_t recovery =
      has_plenty ? 0 : std::min(wanted, kDiskBytesPerPutByte * demands.grown_bytes);
  // On a full disk the cleanup may use a part of the reserve, or it could never free space.
  const uint64_t for_cleanup =
      beyond(std::clamp(free / 2, kDiskBytesToStart, kDiskReserveBytes) + demands.memtable_bytes);
  const DiskGrants grants = {
      .scratch_bytes = beyond(kDiskHeadroomBytes),
      .put_bytes = beyond(kDiskReserveBytes + recovery) / kDiskBytesPerPutByte,
      // On a disk without a free byte, the WAL still has what it has preallocated.
      .overdraft_bytes = std::max(free / 3, kDiskReserveBytes / 2),
      .optional_bytes = free / 4,
      .pinned_bytes = std::min(std::max(kPinnedBytesMin, demands.live_bytes), free),
      .copy_bytes = beyond(kDiskReserveBytes) / 2,
      .cleanup_bytes = (for_cleanup + demands.step_written_bytes) / 4 * 3,
      .backlog_bytes = free,
      // A small snapshot must fit on a small disk.
      .received_bytes = free >= kWorkingBytes ? UINT64_MAX : free,
      .has_plenty = has_plenty,
      .keeps_old_wal = free >= kWorkingBytes,
      .follows_when_full = free > kRecoveryBytesMin / 2};
  // Admitted puts can be flushed, and they fit into the WAL and the database beside a copy.
  ETCDD_CHECK(grants.put_bytes <= grants.copy_bytes);
  ETCDD_CHECK(2 * grants.put_bytes + grants.copy_bytes <= beyond(kDiskReserveBytes));
  // The cleanup leaves what a flush and a start need.
  ETCDD_CHECK(grants.cleanup_bytes <=
              demands.step_written_bytes + beyond(kDiskBytesToStart + demands.memtable_bytes));
  return grants;
}

bool FlushFits(uint64_t free_bytes, uint64_t memtables_bytes) {
  return free_bytes >= memtables_bytes + kDiskBytesToStart;
}

}  // namespace etcdd::base
