#include "server/daemon/disk_space.h"

#include <utility>

#include "absl/time/time.h"
#include "server/process/system.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kDiskSpaceInterval = absl::Seconds(1);

}  // namespace

DiskSpace::DiskSpace(base::Strand* loop, std::string path)
    : loop_(loop),
      reading_([bytes = free_bytes_, path = std::move(path)] { *bytes = DiskFreeBytes(path); }) {}

void DiskSpace::Start() {
  reading_.Start();
  timer_ = loop_->PostAfter(kDiskSpaceInterval, [this] { Start(); });
}

}  // namespace etcdd::server
