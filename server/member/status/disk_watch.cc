#include "server/member/status/disk_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"

namespace etcdd::server {

DiskWatch::DiskWatch(const Parts& parts, absl::Duration election_timeout)
    : clock_(parts.clock),
      parts_{{{"wal", parts.wal_wait, election_timeout},
              {"storage", parts.storage_wait, kStorageStallElectionTimeouts * election_timeout}}} {
  for (Part& part : parts_) {
    const std::string name(part.name);
    part.slow_waits = &parts.metrics->AddCounter(
        "etcdd_disk_slow_total", "Waits for the disk that lasted half as long as a stall.",
        {{"part", name}});
    parts.metrics->AddGaugeFunction("etcdd_disk_wait_seconds",
                                    "How long the present wait for the disk has lasted.",
                                    {{"part", name}}, [alive = lifetime_.token(), &part] {
                                      return alive ? absl::ToDoubleSeconds(part.wait()) : 0.0;
                                    });
    parts.metrics->AddGaugeFunction("etcdd_disk_stalled",
                                    "1 while the disk is stalled and /readyz fails for it, else 0.",
                                    {{"part", name}}, [alive = lifetime_.token(), &part] {
                                      return alive && part.wait() > part.limit ? 1.0 : 0.0;
                                    });
  }
}

void DiskWatch::OnTick() {
  bool is_stalled = false;
  for (Part& part : parts_) {
    Look(part);
    is_stalled |= part.seen_wait > part.limit;
  }
  if (!std::exchange(was_stalled_, is_stalled) && is_stalled) ++stalls_;
}

std::optional<std::string> DiskWatch::Stall() const {
  for (const Part& part : parts_) {
    const absl::Duration wait = part.wait();
    if (wait <= part.limit) continue;
    return absl::StrCat("the ", std::string(part.name), " has waited for the disk for ",
                        absl::FormatDuration(absl::Trunc(wait, absl::Milliseconds(1))));
  }
  return std::nullopt;
}

void DiskWatch::Look(Part& part) const {
  const absl::Duration wait = part.wait();
  const absl::Duration before = std::exchange(part.seen_wait, wait);
  if (wait <= part.limit && std::exchange(part.stall_is_logged, false)) {
    ETCDD_LOG(kInfo, "disk answers again",
              {{"part", part.name}, {"waited", base::LogDuration(before)}});
  }
  const absl::Duration slow = part.limit / 2;
  if (wait <= slow) return;
  const absl::Duration now = clock_->Monotonic();
  const auto is_due = [now](absl::Duration* logged_at) {
    if (now - *logged_at < kDiskWarningInterval) return false;
    *logged_at = now;
    return true;
  };
  if (before <= slow || wait < before) {
    part.slow_waits->Add();
    if (is_due(&part.slow_logged_at)) {
      ETCDD_LOG(kWarn, "disk is slow",
                {{"part", part.name},
                 {"waited", base::LogDuration(wait)},
                 {"expected-duration", base::LogDuration(slow)}});
    }
  }
  if (wait > part.limit && is_due(&part.stall_logged_at)) {
    part.stall_is_logged = true;
    ETCDD_LOG(kWarn, "disk is stalled; this member is not ready until it answers",
              {{"part", part.name}, {"waited", base::LogDuration(wait)}});
  }
}

}  // namespace etcdd::server
