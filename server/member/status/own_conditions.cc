#include "server/member/status/own_conditions.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/base/log.h"
#include "server/base/log/log_queue.h"
#include "server/config/config.h"
#include "server/images/snapshot_installer.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/local_member.h"
#include "server/member/memory_accounting.h"
#include "server/member/requests/quota_changes.h"
#include "server/member/status/serving.h"

namespace etcdd::server {
namespace {

// A refusal, a timeout or a dropped line is shown for so long.
constexpr absl::Duration kFailureShownFor = absl::Seconds(5);
// A sync is slow from this part of the election timeout on.
constexpr int kSlowSyncPart = 5;
// Any disk is slow once in a while.
constexpr int kSlowChecksMin = 2;
// Kubernetes compacts every five minutes.
constexpr absl::Duration kCompactionAwaited = absl::Minutes(15);
// History is worth a warning from this part of the quota on.
constexpr int64_t kLargeHistoryPart = 4;

}  // namespace

absl::Duration OwnConditions::Change::AgeAt(absl::Duration now, uint64_t present) {
  if (std::exchange(value, present) != present) at = now;
  return now - at;
}

OwnConditions::OwnConditions(const LocalMember* member, const Components* own)
    : member_(*member), own_(*own), median_sync_({&member->metrics().wal_sync_seconds}, 0.5) {}

uint64_t OwnConditions::CountTimeouts() const {
  return own_.metrics->proposals_failed.value() + own_.metrics->read_indexes_failed.value();
}

// A member that starts may lose proposals of its own. They time out before the request of any
// client can, and do not count.
void OwnConditions::OnTick() {
  const absl::Duration now = member_.clock().Monotonic();
  if (!member_.ready()) starting_at_ = now;
  if (IsStarting(now)) timeouts_.value = CountTimeouts();
}

bool OwnConditions::IsStarting(absl::Duration now) const {
  return now < starting_at_ + own_.request_timeout + own_.options.timeouts().election;
}

void OwnConditions::CheckSyncs() {
  sync_ = absl::Seconds(median_sync_.Take().value_or(0));
  slow_checks_ = sync_ > own_.options.timeouts().election / kSlowSyncPart ? slow_checks_ + 1 : 0;
}

void OwnConditions::Report(base::Conditions* out) {
  using enum base::ConditionKind;
  const Serving& serving = member_.serving();
  if (const absl::Status disk = serving.Check(Obstacle::kDiskStalled); !disk.ok()) {
    out->push_back({kDiskStalled, std::string(disk.message())});
  }
  if (slow_checks_ >= kSlowChecksMin) {
    const absl::Duration about = absl::Trunc(sync_, absl::Milliseconds(10));
    out->push_back({kDiskSlow, "a sync takes about " + absl::FormatDuration(about)});
  }
  if (member_.backend().AwaitsDiskSpace()) {
    out->push_back({kDiskAlmostFull, "the database waits for free space to remove its garbage"});
  }
  if (own_.installer->LacksSpace(member_.applied_index())) {
    out->push_back({kDiskAlmostFull,
                    "the leader's snapshot does not fit; check the disk's quota and inodes too"});
  }
  if (serving.Has(Obstacle::kNoLeader)) out->push_back({kNoLeader, ""});
  const uint64_t timeouts = CountTimeouts();
  const absl::Duration now = member_.clock().Monotonic();
  if (!IsStarting(now) && timeouts_.AgeAt(now, timeouts) < kFailureShownFor) {
    out->push_back({kRequestsTimeOut, absl::StrCat(timeouts, " since the member's start")});
  }
  if (dropped_lines_.AgeAt(now, base::DroppedLogLines()) < kFailureShownFor) {
    out->push_back({kLogLosesLines, ""});
  }
  if (own_.options.standby && member_.ready() && !member_.is_learner()) {
    out->push_back({kStandbyVotes, ""});
  }
  if (serving.Has(Obstacle::kCorrupt)) out->push_back({kStandbyCorrupt, ""});
  own_.disk_guard->Report(out);
  own_.quota_changes->Report(out);
  ReportMemory(out);
}

void OwnConditions::ReportMemory(base::Conditions* out) {
  using enum base::ConditionKind;
  const IndexGuard& keys = member_.memory().index_guard();
  if (keys.state() != IndexGuard::State::kRoom) {
    out->push_back(
        {keys.state() == IndexGuard::State::kFilling ? kKeyMemoryAlmostFull : kKeyMemoryFull,
         keys.Describe()});
  }
  const base::ClientMemory& clients = *member_.client_memory();
  if (refusals_.AgeAt(member_.clock().Monotonic(), clients.refusals) >= kFailureShownFor) return;
  out->push_back({kClientMemoryFull, ""});
  for (const base::MemoryOwner* const holder : clients.Largest(1)) {
    out->back().detail = absl::StrCat("the client at ", holder->name, " holds ",
                                      base::ShortSize(static_cast<uint64_t>(holder->total())));
  }
}

// The history is the same everywhere, so one member reports it.
void OwnConditions::ReportCompaction(base::Conditions* out) {
  const auto compacted = std::max<int64_t>(member_.store().compact_revision(), 0);
  const absl::Duration age =
      compactions_.AgeAt(member_.clock().Monotonic(), static_cast<uint64_t>(compacted));
  if (!member_.is_leader() || age < kCompactionAwaited) return;
  const int64_t quota =
      own_.options.quota_bytes > 0 ? own_.options.quota_bytes : kDefaultQuotaBytes;
  const uint64_t history = member_.store().UsageOf({}).history_bytes;
  if (std::cmp_less(history, quota / kLargeHistoryPart)) return;
  out->push_back({base::ConditionKind::kNoCompaction,
                  absl::StrCat("it takes ", base::ShortSize(history), "; `etcdctl compact ",
                               member_.store().revision(), "` discards all old revisions")});
}

}  // namespace etcdd::server
