#include "server/daemon/disk_space.h"

#include <utility>

#include "absl/time/time.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kDiskSpaceInterval = absl::Seconds(1);

}  // namespace

DiskSpace::DiskSpace(base::Strand* loop, std::string path)
    : loop_(loop), path_(path), reading_([bytes = free_bytes_, path = std::move(path)] {
        *bytes = base::VolumeFreeBytes(path);
      }) {}

void DiskSpace::Start() {
  // The first call comes before the loop runs, and the start needs the figure.
  if (timer_ == 0) Measure();
  reading_.Start();
  timer_ = loop_->PostAfter(kDiskSpaceInterval, [this] { Start(); });
}

void DiskSpace::Report(uint64_t spare_bytes, base::Conditions* out) const {
  const uint64_t free = free_bytes();
  if (spare_bytes < base::DivideDisk(free).scratch_bytes) return;
  out->push_back(
      {base::ConditionKind::kDiskAlmostFull, base::ShortSize(free) + " are free for " + path_});
}

}  // namespace etcdd::server
