#include "server/member/status/serving.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/cluster/standbys.h"
#include "server/member/local_member.h"
#include "server/member/memory_accounting.h"
#include "server/member/status/disk_watch.h"
#include "server/member/status/overview.h"

namespace etcdd::server {
namespace {

// In election timeouts. A shorter pause is not worth a move to another member.
constexpr int kPauseTimeoutsMax = 2;
// Streams may come back, so they are moved again after this part of the outage. Without a quorum
// all of them come back, and must not keep the members busy.
constexpr int kOutagePartBetweenMoves = 4;

absl::Status NotCarriedOut(const char* cause) {
  return absl::UnavailableError(absl::StrCat(
      "etcdserver: ", cause, ", so the request was not carried out; retry through another member"));
}

}  // namespace

absl::Status Serving::Check(Obstacle obstacle) const {
  using base::ErrorId;
  // Under the alarm all members refuse puts, and clients need a member for their deletes. A member
  // that is stuck may have missed its end.
  const bool has_alarm = member_.alarms().Active(apply::kAlarmNoSpace) && !IsStuck();
  switch (obstacle) {
    case Obstacle::kStarting:
      if (member_.ready() && !is_preparing_) break;
      return base::ApiError(member_.has_leader() ? ErrorId::kTimeout : ErrorId::kNoLeader);
    case Obstacle::kCorrupt:
      if (!own_.standbys->is_corrupt()) break;
      return absl::UnavailableError("this standby holds other data than the voters");
    case Obstacle::kNoLeader:
      if (!own_.leadership->LacksLeader()) break;
      return base::ApiError(ErrorId::kNoLeader);
    case Obstacle::kDiskFull:
      if (!own_.disk_guard->is_full() || own_.disk_guard->NeedsAlarm() || has_alarm) break;
      return NotCarriedOut(member_.is_standby() ? "the disk of this standby is full"
                                                : "this member's disk is full");
    case Obstacle::kBehind:
      return CheckProgress();
    case Obstacle::kDiskStalled:
      if (const auto stall = own_.disk->Stall()) return absl::UnavailableError(*stall);
      break;
    case Obstacle::kStandbyFull:
      if (!member_.is_standby() || has_alarm) break;
      return CheckStandbySpace();
    case Obstacle::kNone:
      break;
  }
  return absl::OkStatus();
}

absl::Status Serving::CheckProgress() const {
  if (own_.apply->blocked_by_wal()) return NotCarriedOut("this member's disk is stalled");
  const DiskGuard& disk = *own_.disk_guard;
  if (disk.is_full() ? IsStuck() : disk.awaits_space() && !member_.is_leader()) {
    return NotCarriedOut("this member's disk is full");
  }
  return IsStuck() ? NotCarriedOut("this member is behind the leader") : absl::OkStatus();
}

bool Serving::IsStuck() const {
  const absl::Duration pause = member_.clock().Monotonic() - stuck_since_;
  return member_.applied_index() == applied_index_ &&
         pause >= kPauseTimeoutsMax * own_.options.timeouts().election;
}

absl::Status Serving::CheckStandbySpace() const {
  if (!member_.quota().Available(apply::kPutCostBytes)) {
    return absl::UnavailableError("this standby has reached its --quota-backend-bytes");
  }
  if (member_.memory().index_guard().state() >= IndexGuard::State::kRefusingLeases) {
    return absl::UnavailableError("keys and leases fill the memory of this standby");
  }
  return absl::OkStatus();
}

Obstacle Serving::obstacle() const {
  return last_ == Obstacle::kNone && member_.has_leader() ? last_ : Find();
}

Obstacle Serving::Find() const {
  auto first = Obstacle::kStarting;
  while (first != Obstacle::kNone && !Has(first)) {
    first = static_cast<Obstacle>(static_cast<int>(first) + 1);
  }
  return first;
}

absl::Duration Serving::Outage() const {
  return std::max(member_.clock().Monotonic() - outage_since_, absl::ZeroDuration());
}

void Serving::SetPreparing(bool is_preparing) {
  is_preparing_ = is_preparing;
  last_ = Find();
}

// A member that is only slow keeps its clients, and so does one whose leader is no further.
void Serving::WatchProgress(absl::Duration now) {
  const uint64_t applied = member_.applied_index();
  const bool is_stuck = std::exchange(applied_index_, applied) == applied &&
                        own_.overview->facts().Of(member_.leader()).applied_index > applied;
  stuck_since_ = is_stuck ? std::min(stuck_since_, now) : absl::InfiniteDuration();
}

void Serving::OnTick() {
  const absl::Duration now = member_.clock().Monotonic();
  WatchProgress(now);
  const Obstacle before = std::exchange(last_, Find());
  if (last_ == Obstacle::kStarting || follows_cluster()) {
    outage_since_ = next_move_ = absl::InfiniteDuration();
    if (std::exchange(logged_, Obstacle::kNone) == Obstacle::kNone) return;
    ETCDD_LOG(kInfo, "this member serves its clients again");
    return;
  }
  const Timeouts timeouts = own_.options.timeouts();
  if (outage_since_ == absl::InfiniteDuration()) {
    outage_since_ = now;
    next_move_ = now + kPauseTimeoutsMax * timeouts.election;
  }
  if (last_ == Obstacle::kDiskFull && before != last_) next_move_ = now;
  if (now < next_move_) return;
  next_move_ =
      now + std::clamp(Outage() / kOutagePartBetweenMoves, timeouts.election, timeouts.Request());
  if (std::exchange(logged_, last_) != last_) {
    ETCDD_LOG(kWarn, "this member cannot serve, and sends its clients to other members",
              {base::LogField(Check(last_))});
  }
  if (move_streams_ != nullptr) move_streams_();
}

}  // namespace etcdd::server
