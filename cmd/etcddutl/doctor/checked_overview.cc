#include "cmd/etcddutl/doctor/checked_overview.h"

#include <algorithm>
#include <cstdint>
#include <map>

#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "proto/overview.grpc.pb.h"
#include "server/base/condition.h"
#include "server/base/status_macros.h"
#include "server/health/answers.h"
#include "server/health/diagnosis.h"

namespace etcdd::utl {
namespace {

constexpr absl::Duration kCheckPauseMin = absl::Milliseconds(25);
constexpr absl::Duration kCheckPauseMax = absl::Milliseconds(200);
// The listing of a large archive takes longer than a request.
constexpr int kRequestTimeoutsToCheck = 4;
// A member is ready a moment before all of its peers have dialled it again.
constexpr absl::Duration kRedialTime = absl::Seconds(2);
// After a start, a member must find its timeline, or hear from the one that uploads.
constexpr absl::Duration kFirstDryRunTime = absl::Seconds(5);
// A member pauses for up to five seconds between two readings of its files.
constexpr absl::Duration kSettingsReadingTime = absl::Seconds(8);
// A firewall that drops packets takes a dial's whole timeout, after that of a dial under way.
constexpr absl::Duration kDialTime = absl::Seconds(11);

// Tells which checks an overview still lacks. It follows the changes of that overview.
class PendingChecks {
 public:
  explicit PendingChecks(v1::OverviewResponse* overview) : overview_(*overview) {}

  // The members in the overview have got a request with check_backup.
  void NoteAsked() {
    for (const v1::MemberOverview& member : overview_.members()) {
      asked_at_ms_.emplace(member.vitals().run_id(), member.vitals().time_ms());
    }
  }

  // False if a member has started or become reachable since.
  bool AreAllAsked() const {
    return std::ranges::all_of(overview_.members(), [this](const v1::MemberOverview& member) {
      return !member.has_vitals() || asked_at_ms_.contains(member.vitals().run_id());
    });
  }

  bool IsWorthWaiting(absl::Duration waited) const {
    if (waited < kRedialTime && server::HasCondition(overview_, kPeerLinkDown)) return true;
    const bool may_begin = waited < kFirstDryRunTime && !server::RequestsFail(overview_);
    return std::ranges::any_of(overview_.members(), [&](const v1::MemberOverview& member) {
      return HasOldDryRun(member) || (waited < kDialTime && HasOldDials(member)) ||
             (waited < kSettingsReadingTime && HasOldSettings(member)) ||
             (may_begin && HasNoResult(member));
    });
  }

  void AddConditions() {
    server::ConditionList* const conditions = overview_.mutable_conditions();
    for (v1::MemberOverview& member : *overview_.mutable_members()) {
      if (HasOldDryRun(member) || HasNoResult(member)) {
        server::AddCondition(kBackupNotChecked, member.id(), "", conditions);
      }
      if (member.rejoin().answer() == v1::Rejoin::YES &&
          (member.vitals().dial_time_ms() == 0 || HasOldDials(member))) {
        *member.mutable_rejoin() =
            server::RejoinAnswer(v1::Rejoin::UNKNOWN, server::kPeersNotDialled);
      }
      if (!HasOldSettings(member)) continue;
      server::AddCondition(kMemberUnknown, member.id(), server::kSettingsNotRead, conditions);
      conditions->rbegin()->set_remedy(
          "Check the volumes of its configuration, secrets and certificates.");
      if (member.rejoin().answer() != v1::Rejoin::YES) continue;
      *member.mutable_rejoin() =
          server::RejoinAnswer(v1::Rejoin::UNKNOWN, server::kSettingsNotRead);
    }
  }

 private:
  using enum base::ConditionKind;

  bool HasOldDryRun(const v1::MemberOverview& member) const {
    if (!member.vitals().has_backup()) return false;
    const auto asked = asked_at_ms_.find(member.vitals().run_id());
    if (asked == asked_at_ms_.end()) return true;
    // Other callers may keep a member checking, so any run that began later will do.
    const v1::BackupVitals& backup = member.vitals().backup();
    return backup.is_checking() &&
           absl::FromUnixSeconds(backup.check_time()) <= absl::FromUnixMillis(asked->second);
  }

  // It has found neither a period to restore nor a fault.
  bool HasNoResult(const v1::MemberOverview& member) const {
    const auto is_its_fault = [&member](const v1::Condition& each) {
      return each.member_id() == member.id() && each.name().starts_with("backup_");
    };
    return server::LacksDryRun(overview_, member) &&
           std::ranges::none_of(overview_.conditions(), is_its_fault);
  }

  bool HasOldSettings(const v1::MemberOverview& member) const {
    return IsOld(member, member.vitals().settings_time_ms());
  }

  bool HasOldDials(const v1::MemberOverview& member) const {
    return IsOld(member, member.vitals().dial_time_ms());
  }

  // Whether a check began before the question. 0: the member's release does not make it.
  bool IsOld(const v1::MemberOverview& member, int64_t began_ms) const {
    // A silent member makes each request slow, and rules out the yes that rests on the check.
    if (!std::ranges::all_of(overview_.members(), &v1::MemberOverview::is_reachable)) return false;
    const auto asked = asked_at_ms_.find(member.vitals().run_id());
    return began_ms != 0 && (asked == asked_at_ms_.end() || began_ms < asked->second);
  }

  v1::OverviewResponse& overview_;
  std::map<uint64_t, int64_t> asked_at_ms_;  // by run ID, each on that member's own clock
};

}  // namespace

absl::Status GetCheckedOverview(client::Client& client, const base::Clock& clock,
                                v1::OverviewResponse* overview) {
  PendingChecks pending(overview);
  const auto ask = [&](bool begins_checks) {
    v1::OverviewRequest request;
    request.set_check_backup(begins_checks);
    absl::Status status = client.Call(&v1::Overview::Stub::Get, request, overview);
    if (status.ok() && begins_checks) pending.NoteAsked();
    return status;
  };
  ETCDD_RETURN_IF_ERROR(ask(/*begins_checks=*/true));
  const absl::Duration began = clock.Monotonic();
  const absl::Duration wait_max = kRequestTimeoutsToCheck * client.options().request_timeout;
  for (absl::Duration waited; waited < wait_max && pending.IsWorthWaiting(waited);
       waited = clock.Monotonic() - began) {
    absl::SleepFor(std::clamp(waited, kCheckPauseMin, kCheckPauseMax));
    ETCDD_RETURN_IF_ERROR(ask(/*begins_checks=*/!pending.AreAllAsked()));
  }
  pending.AddConditions();
  return absl::OkStatus();
}

}  // namespace etcdd::utl
