#include "server/member/admission/no_space_alarm.h"

#include <algorithm>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/log.h"
#include "server/member/admission/disk_plan.h"

namespace etcdd::server {
namespace {

// The margin below the quota is the largest request, within these parts of the quota.
constexpr int64_t kSmallestMarginPart = 10;
constexpr int64_t kLargestMarginPart = 4;
// A larger request counts as one of this size.
constexpr int64_t kMarginRequestBytesMax = 64 << 20;

std::string NoSpaceRequest(etcdserverpb::AlarmRequest::AlarmAction action, uint64_t member_id) {
  etcdserverpb::AlarmRequest request;
  request.set_action(action);
  request.set_memberid(member_id);
  request.set_alarm(etcdserverpb::NOSPACE);
  return request.SerializeAsString();
}

int64_t LargestRequest(int64_t limit, uint64_t request_bytes_max) {
  const auto bytes =
      static_cast<int64_t>(std::min<uint64_t>(request_bytes_max, kMarginRequestBytesMax));
  return limit > 0 ? std::min(bytes, limit / kLargestMarginPart) : bytes;
}

int64_t Margin(int64_t limit, uint64_t request_bytes_max) {
  return std::max(LargestRequest(limit, request_bytes_max), limit / kSmallestMarginPart);
}

}  // namespace

uint64_t BytesToEndAlarm(int64_t quota_bytes, uint64_t request_bytes_max) {
  const int64_t limit = quota_bytes == 0 ? apply::kQuotaBytesDefault : quota_bytes;
  return static_cast<uint64_t>(Margin(limit, request_bytes_max) +
                               LargestRequest(limit, request_bytes_max) + apply::kPutCostBytes + 1);
}

// One proposal at a time is enough, however many requests hit the quota.
void NoSpaceAlarm::Raise(int64_t cost, base::Task then) {
  // A standby refuses its own clients, and never stops the voters' writes.
  const membership::Member* const self = parts_.cluster->member(parts_.cluster->local_member_id());
  if (parts_.options->standby && (self == nullptr || self->is_learner)) return then();
  if (cost >= refused_cost_) {
    refused_cost_ = cost;
    refused_at_ = parts_.clock->Monotonic();
  }
  if (parts_.alarms->Active(apply::kAlarmNoSpace) || parts_.member->stopped()) return then();
  raising_.push_back(std::move(then));
  if (raising_.size() > 1) return;
  parts_.member->Propose(
      apply::RequestKind::kAlarm,
      NoSpaceRequest(etcdserverpb::AlarmRequest::ACTIVATE, parts_.cluster->local_member_id()),
      [this](const absl::Status&, const base::Reply&) {
        for (base::Task& task : std::exchange(raising_, {})) task();
      },
      Proposer::kMemberItself);
}

bool NoSpaceAlarm::IsRaisedByPeer() const {
  if (!parts_.alarms->Active(apply::kAlarmNoSpace)) return false;
  return std::ranges::any_of(parts_.alarms->List(apply::kAlarmNoSpace), [this](const auto& alarm) {
    return parts_.alarms->IsFromMember(alarm) && !IsInCharge(alarm);
  });
}

void NoSpaceAlarm::RaiseIfExceeded() {
  if (!is_exceeded_ || std::exchange(checking_, true)) return;
  parts_.member->LinearizableRead([this](const absl::Status& status) {
    checking_ = false;
    if (!status.ok()) return;
    if (parts_.store->finished_compact_revision() < parts_.store->compact_revision()) return;
    is_exceeded_ = false;
    if (!parts_.quota->Available(apply::kPutCostBytes)) Raise(/*cost=*/0, [] {});
  });
}

void NoSpaceAlarm::OnTick() {
  RaiseIfExceeded();
  if (!parts_.options->auto_disarm_nospace) return;
  const absl::Duration now = parts_.clock->Monotonic();
  if (now - refused_at_ > kRefusalRemembered) refused_cost_ = 0;
  const apply::Alarm own{apply::kAlarmNoSpace, parts_.cluster->local_member_id()};
  if (!parts_.alarms->IsFromMember(own) || !HasRoom()) {
    room_since_.reset();
  } else if (!room_since_.has_value()) {
    room_since_ = now;
  }
  std::erase_if(ends_proposed_at_,
                [now](const auto& end) { return now - end.second > kEndRemembered; });
  if (changing_ || (!FindNeedless().has_value() && !FindLost().has_value())) return;
  changing_ = true;
  // A member that lags may not know yet what clients have done with the alarm.
  parts_.member->LinearizableRead([this](const absl::Status& status) {
    changing_ = false;
    if (!status.ok()) return;
    if (const std::optional<apply::Alarm> lost = FindLost()) {
      changing_ = true;
      parts_.member->Propose(
          apply::RequestKind::kAlarm,
          NoSpaceRequest(etcdserverpb::AlarmRequest::ACTIVATE, lost->member_id),
          [this](const absl::Status&, const base::Reply&) { changing_ = false; });
      return;
    }
    if (const std::optional<apply::Alarm> alarm = FindNeedless()) End(*alarm);
  });
}

bool NoSpaceAlarm::HasRoom() const {
  const int64_t margin = Margin(parts_.quota->limit_bytes(), parts_.options->request_bytes_max);
  const int64_t needed = margin + std::max(refused_cost_, apply::kPutCostBytes);
  return std::cmp_greater(parts_.quota->free_bytes(), needed) &&
         parts_.index->state() < IndexGuard::State::kRefusing && !parts_.disk->NeedsAlarm();
}

std::optional<apply::Alarm> NoSpaceAlarm::FindNeedless() const {
  const bool room_has_lasted =
      room_since_.has_value() && parts_.clock->Monotonic() - *room_since_ >= kRoomLastsMin;
  for (const apply::Alarm& alarm : parts_.alarms->List(apply::kAlarmNoSpace)) {
    if (!parts_.alarms->IsFromMember(alarm)) continue;
    if (!IsInCharge(alarm) && !parts_.disk->IsLeftBehind(alarm.member_id)) continue;
    if (alarm.member_id != parts_.cluster->local_member_id() || room_has_lasted) return alarm;
  }
  return std::nullopt;
}

std::optional<apply::Alarm> NoSpaceAlarm::FindLost() const {
  for (const apply::Alarm& alarm : parts_.alarms->lost()) {
    if (ends_proposed_at_.contains(alarm)) return alarm;
  }
  return std::nullopt;
}

// Every member looks after the alarm of one that has left: the leader may run another program.
bool NoSpaceAlarm::IsInCharge(const apply::Alarm& alarm) const {
  return alarm.member_id == parts_.cluster->local_member_id() ||
         parts_.cluster->member(alarm.member_id) == nullptr;
}

void NoSpaceAlarm::End(const apply::Alarm& alarm) {
  changing_ = true;
  ends_proposed_at_[alarm] = parts_.clock->Monotonic();
  parts_.member->Propose(
      apply::RequestKind::kAlarm,
      NoSpaceRequest(etcdserverpb::AlarmRequest::DEACTIVATE, alarm.member_id),
      [this, id = alarm.member_id](const absl::Status& status, const base::Reply&) {
        changing_ = false;
        if (!status.ok()) return;
        const char* reason = "the cluster goes on without that member";
        if (parts_.cluster->member(id) == nullptr) reason = "that member has left the cluster";
        if (id == parts_.cluster->local_member_id()) reason = "there is room again";
        ETCDD_LOG(kInfo, "ended the NOSPACE alarm",
                  {{"from", base::LogId(id)},
                   {"reason", reason},
                   {"db-size-bytes", parts_.quota->used_bytes()},
                   {"quota-size-bytes", parts_.quota->limit_bytes()}});
      },
      Proposer::kMemberItself);
}

}  // namespace etcdd::server
