#include "server/health/diagnosis.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/base/text/utf8.h"
#include "server/health/condition_texts.h"
#include "server/health/divergence.h"
#include "server/health/facts.h"
#include "server/health/remedies.h"
#include "server/health/summary.h"

namespace etcdd::server {
namespace {

constexpr size_t kDetailBytesMax = 4096;
// Details that are merged stay whole, because each may end with its remedy.
constexpr size_t kMergedDetailBytesMax = 4 * kDetailBytesMax;
// Of all members together, because a load that kills the leader moves on to the next one.
constexpr uint32_t kClusterCrashesMin = 3;
constexpr uint32_t kUnexplainedElectionsMin = 3;
constexpr double kFullPartOfQuota = 0.8;
// The median of the members' clocks counts as the right time.
constexpr float kClockSkewSecondsMax = 1;

std::string JoinKeyOf(const v1::MemberOverview& member) {
  const auto& settings = member.vitals().settings();
  const auto found = std::ranges::find(settings, kJoinKeySetting, &v1::Setting::name);
  return found == settings.end() ? "" : found->value();
}

// What `peer` would answer if `member` asked to be added again.
v1::Rejoin AdmissionBy(const v1::MemberOverview& peer, const v1::MemberOverview& member) {
  const auto& links = peer.vitals().links();
  const auto link = std::ranges::find(links, member.id(), &v1::Link::member_id);
  if (link == links.end()) return {};
  if (link->admission().answer() == v1::Rejoin::YES && JoinKeyOf(peer) != JoinKeyOf(member)) {
    return RejoinAnswer(v1::Rejoin::NO,
                        "it has another --initial-cluster-token or --join-secret-file");
  }
  return link->admission();
}

bool Reports(const v1::MemberOverview& member, base::ConditionKind kind) {
  return std::ranges::any_of(member.vitals().conditions(),
                             [kind](const v1::Condition& each) { return IsKind(each, kind); });
}

class Diagnosis {
 public:
  Diagnosis(ClusterFacts facts, v1::OverviewResponse* overview)
      : facts_(std::move(facts)), overview_(*overview) {}

  void Run(uint64_t due_index) {
    for (const etcdserverpb::AlarmMember& alarm : overview_.alarms()) {
      if (alarm.alarm() == etcdserverpb::NOSPACE) Add(kNoSpaceAlarm, alarm.memberid(), "");
      if (alarm.alarm() == etcdserverpb::CORRUPT) Add(kCorruptionAlarm, alarm.memberid(), "");
    }
    for (const v1::MemberOverview& member : overview_.members()) CheckDivergence(member);
    for (const v1::MemberOverview& member : overview_.members()) CheckMember(member, due_index);
    for (const v1::MemberOverview& member : overview_.members()) CheckLinks(member);
    CheckQuorum();
    CheckClocks();
    AddNotesOnLastHour();
    CheckSettings();
    for (v1::MemberOverview& member : *overview_.mutable_members()) {
      *member.mutable_rejoin() = RejoinOf(member);
      if (!member.rejoin().is_mistake()) continue;
      // The reason becomes the detail, which only root may see.
      Add(kCannotRejoin, member.id(), member.rejoin().reason());
      member.mutable_rejoin()->set_reason("see cannot_rejoin");
    }
  }

 private:
  using enum base::ConditionKind;

  void Add(base::ConditionKind kind, uint64_t member_id, const std::string& detail) {
    AddCondition(kind, member_id, detail, overview_.mutable_conditions());
  }

  uint32_t CountCrashes() const {
    uint32_t crashes = 0;
    for (const v1::MemberOverview& each : overview_.members())
      crashes += each.vitals().last_hour().crashes();
    return crashes;
  }

  // A corrupt store explains a wrong revision, and has a condition of its own.
  bool HaveDiverged(const v1::MemberOverview& one, const v1::MemberOverview& other) const {
    const auto is_corrupt = [this](const v1::MemberOverview& member) {
      return facts_.Of(member.id()).has_corruption_alarm || Reports(member, kStandbyCorrupt);
    };
    return LogsDiverge(one.vitals(), other.vitals()) ||
           (!is_corrupt(one) && !is_corrupt(other) &&
            RevisionsDiverge(one.vitals(), other.vitals()));
  }

  void CheckDivergence(const v1::MemberOverview& member) {
    std::set<std::string> others;
    for (const v1::MemberOverview& other : overview_.members()) {
      if (HaveDiverged(member, other)) others.insert(NameIn(overview_, other.id()));
    }
    if (others.empty()) return;
    diverged_.insert(member.id());
    Add(kMembersDiverged, member.id(),
        absl::StrCat("at revision ", member.vitals().applied_revision(), ", with other data than ",
                     absl::StrJoin(others, ", ")));
  }

  // Behind NAT, a member may fail to reach its own address although the others do.
  bool HasMoved(uint64_t member_id) const {
    bool is_reported = false;
    for (const v1::MemberOverview& member : overview_.members()) {
      is_reported |= member.id() == member_id && Reports(member, kAddressChanged);
      for (const v1::Link& link : member.vitals().links()) {
        if (link.member_id() == member_id && link.error().empty() && link.dial_error().empty())
          return false;
      }
    }
    return is_reported;
  }

  void TakeOwnConditions(const v1::MemberOverview& member) {
    const v1::Vitals& vitals = member.vitals();
    const auto is_part_of_full = [&vitals](const v1::Condition& each) {
      return (vitals.disk_is_full() || vitals.disk_is_out_of_space()) &&
             IsKind(each, kDiskAlmostFull);
    };
    for (v1::Condition each : vitals.conditions()) {
      if (is_part_of_full(each)) continue;
      if (IsKind(each, kAddressChanged) && !HasMoved(member.id())) continue;
      if (IsKind(each, kRequestsTimeOut) && vitals.disk_is_full()) continue;  // that is the cause
      if (IsKind(each, kCrashesRepeat) && CountCrashes() < kClusterCrashesMin) continue;
      // The voters go on without a standby, which is then not ready.
      if (vitals.is_standby() && (each.name() == "no_leader" || each.name() == "disk_stalled" ||
                                  each.name() == "disk_full")) {
        each.set_severity(v1::Condition::WARNING);
      }
      MergeCondition(each, overview_.mutable_conditions());
    }
    for (const v1::Condition& each : vitals.conditions()) {
      if (!is_part_of_full(each)) continue;
      Add(vitals.disk_is_full() ? kDiskFull : kDiskOutOfSpace, member.id(), each.detail());
    }
  }

  void CheckMember(const v1::MemberOverview& member, uint64_t due_index) {
    TakeOwnConditions(member);
    const v1::Vitals& vitals = member.vitals();
    const MemberFacts& facts = facts_.Of(member.id());
    const char* const never = member.name().empty() ? "it was added and has never started: " : "";
    if (!facts.is_running) return Add(kMemberUnreachable, member.id(), never + member.error());
    if (!facts.reports_faults) {
      if (facts.disk_is_stalled) Add(kDiskStalled, member.id(), "");
      Add(kMemberUnknown, member.id(), member.error());
    } else if (diverged_.contains(member.id())) {
      // Its index says nothing about the others' entries.
    } else if (facts.is_behind) {
      Add(kMemberBehind, member.id(),
          absl::StrCat("it has applied entry ", vitals.applied_index(), " of ", due_index));
    } else if (!member.is_learner() && !facts.disk_is_full) {
      working_.insert(member.id());
    }
    const auto quota = static_cast<double>(vitals.quota_bytes());
    if (quota > 0 && static_cast<double>(vitals.size_bytes()) > kFullPartOfQuota * quota) {
      Add(kDatabaseAlmostFull, member.id(),
          absl::StrCat("it holds ", base::ShortSize(vitals.size_bytes()), " of ",
                       base::ShortSize(vitals.quota_bytes())));
    }
  }

  void CheckLinks(const v1::MemberOverview& member) {
    for (const v1::Link& link : member.vitals().links()) {
      const bool fails = !link.error().empty() || !link.dial_error().empty();
      if (fails && HasMoved(link.member_id())) {  // that is the cause
        blocked_.insert(link.member_id());
        working_.erase(link.member_id());
        continue;
      }
      if (!link.dial_error().empty() && facts_.Of(link.member_id()).is_reachable) {
        Add(kPeerConnectFails, link.member_id(),
            absl::StrCat("from ", NameIn(overview_, member.id()), ": ", link.dial_error()));
        blocked_.insert({member.id(), link.member_id()});
      }
      if (link.error().empty() || !facts_.Of(link.member_id()).is_running) continue;
      Add(kPeerLinkDown, member.id(),
          absl::StrCat("it does not reach ", NameIn(overview_, link.member_id()), ": ",
                       link.error()));
      blocked_.insert({member.id(), link.member_id()});
      // The working voters that remain all reach each other, so any majority of them is a quorum.
      if (working_.contains(link.member_id())) working_.erase(member.id());
    }
  }

  void CheckQuorum() {
    size_t voters = 0;
    size_t running = 0;
    for (const MemberFacts& member : facts_.members) {
      voters += member.is_learner ? 0 : 1;
      running += !member.is_learner && member.is_running ? 1 : 0;
    }
    const size_t needed = voters / 2 + 1;
    if (running < needed) {
      Add(kNoQuorum, 0,
          absl::StrCat(running, " of ", voters, " voters answer, and ", needed, " are needed"));
    }
    overview_.set_failures_tolerated(
        static_cast<uint32_t>(std::max(working_.size(), needed) - needed));
  }

  // Only notes, because the cause may be a single power cut, or an operator who moves the leader.
  void AddNotesOnLastHour() {
    uint32_t planned = 0;
    for (const v1::MemberOverview& member : overview_.members()) {
      const v1::LastHour& hour = member.vitals().last_hour();
      // A member with a priority takes the leadership back.
      planned +=
          (hour.restarts() - hour.crashes()) * (member.vitals().leader_priority() > 0 ? 2 : 1);
    }
    for (v1::MemberOverview& member : *overview_.mutable_members()) {
      if (member.vitals().last_hour().crashes() > 0 && CountCrashes() >= kClusterCrashesMin &&
          !HasCondition(overview_, kCrashesRepeat)) {
        member.mutable_vitals()->add_notes(
            "The last hour had several crashes. Unless you know their cause, read `journalctl -u "
            "etcdd -p warning`.");
      }
      if (member.vitals().last_hour().elections() < planned + kUnexplainedElectionsMin) continue;
      member.mutable_vitals()->add_notes(
          "The last hour had more elections than planned restarts explain. Unless you have moved "
          "the leader, look for crashes, paused machines, slow disks and lost packets.");
    }
  }

  // One of the members that it asks is enough.
  v1::Rejoin AdmissionOf(const v1::MemberOverview& member) const {
    v1::Rejoin refusal;
    int refusals = 0;
    const auto& asks = member.vitals().rejoin().asks();
    for (const uint64_t id : asks) {
      const auto peer = std::ranges::find(overview_.members(), id, &v1::MemberOverview::id);
      if (peer == overview_.members().end()) continue;
      v1::Rejoin answer = AdmissionBy(*peer, member);
      if (answer.answer() == v1::Rejoin::YES) return answer;
      if (answer.answer() != v1::Rejoin::NO) continue;
      ++refusals;
      refusal =
          RejoinAnswer(v1::Rejoin::NO, "each member that it asks would refuse: " + answer.reason());
      refusal.set_is_mistake(true);
    }
    if (refusals == asks.size()) return refusal;
    return RejoinAnswer(v1::Rejoin::UNKNOWN, "a member that it would ask does not say");
  }

  v1::Rejoin RejoinOf(const v1::MemberOverview& member) const {
    const v1::Vitals& vitals = member.vitals();
    if (!vitals.has_rejoin()) {
      return RejoinAnswer(v1::Rejoin::UNKNOWN, member.is_reachable()
                                                   ? "it runs etcd or an earlier release"
                                                   : "it does not answer");
    }
    if (vitals.rejoin().answer() != v1::Rejoin::YES) return vitals.rejoin();
    v1::Rejoin admission = AdmissionOf(member);
    if (admission.is_mistake()) return admission;
    const auto is_unknown = [](const MemberFacts& other) {
      return other.is_running && !other.reports_faults;
    };
    if (std::ranges::any_of(facts_.members, is_unknown)) {
      return RejoinAnswer(v1::Rejoin::UNKNOWN, "another member does not report its conditions");
    }
    const auto voters =
        std::ranges::count(overview_.members(), false, &v1::MemberOverview::is_learner);
    if (std::cmp_less_equal(working_.size() - working_.count(member.id()), voters / 2)) {
      return RejoinAnswer(v1::Rejoin::NO, "the others have no quorum without it");
    }
    if (blocked_.contains(member.id()))
      return RejoinAnswer(v1::Rejoin::NO, "a connection to or from it fails");
    return vitals.dial_time_ms() > 0 ? admission
                                     : RejoinAnswer(v1::Rejoin::UNKNOWN, kPeersNotDialled);
  }

  // The median counts as right: the member that asks may be the one that differs.
  void CheckClocks() {
    std::vector<std::pair<float, uint64_t>> clocks;
    for (const v1::MemberOverview& member : overview_.members()) {
      if (!facts_.Of(member.id()).reports_faults) continue;
      clocks.emplace_back(member.clock_seconds(), member.id());
    }
    std::ranges::sort(clocks);
    for (const auto& [seconds, id] : clocks) {
      const float skew = seconds - clocks[clocks.size() / 2].first;
      if (std::abs(skew) <= kClockSkewSecondsMax) continue;
      Add(kClockSkew, id,
          absl::StrCat("it is ", std::lround(std::abs(skew)), skew > 0 ? " s fast" : " s slow"));
    }
  }

  void CheckSettings() {
    // By setting and value: the members that have it.
    std::map<std::string, std::map<std::string, std::vector<std::string>>> members;
    for (const v1::MemberOverview& member : overview_.members()) {
      for (const v1::Setting& setting : member.vitals().settings()) {
        members[setting.name()][setting.value()].push_back(NameIn(overview_, member.id()));
      }
    }
    const auto describe = [](std::string* out, const auto& value) {
      absl::StrAppend(out, value.first, " on ", absl::StrJoin(value.second, ", "));
    };
    for (const auto& [name, values] : members) {
      if (values.size() == 1) continue;
      Add(kSettingsDiffer, 0, absl::StrCat(name, " is ", absl::StrJoin(values, " and ", describe)));
      if (name != kTokenSetting) continue;
      Add(kBackupNotRestorable, 0,
          "members with different tokens would restore separate clusters. Give all the same "
          "--initial-cluster-token");
    }
  }

  const ClusterFacts facts_;
  v1::OverviewResponse& overview_;
  std::set<uint64_t> working_;  // voters that are known to count towards a quorum
  std::set<uint64_t> blocked_;  // members at either end of a connection that fails
  std::set<uint64_t> diverged_;
};

}  // namespace

std::string AsDetail(std::string_view text) {
  const std::string cut(text.substr(0, kDetailBytesMax));
  return base::IsUtf8(cut) ? cut : absl::CHexEscape(cut);
}

void MergeCondition(const v1::Condition& added, ConditionList* list) {
  for (v1::Condition& earlier : *list) {
    if (earlier.name() != added.name() || earlier.member_id() != added.member_id()) continue;
    if (earlier.detail().find(added.detail()) != std::string::npos) return;
    if (earlier.detail().size() >= kMergedDetailBytesMax) return;
    return earlier.set_detail(earlier.detail() + "; " + added.detail());
  }
  *list->Add() = added;
}

v1::Rejoin RejoinAnswer(v1::Rejoin::Answer answer, std::string_view reason) {
  v1::Rejoin rejoin;
  rejoin.set_answer(answer);
  rejoin.set_reason(AsDetail(reason));
  return rejoin;
}

void AddCondition(base::ConditionKind kind, uint64_t member_id, std::string_view detail,
                  ConditionList* list) {
  const ConditionText& text = ConditionTexts()[static_cast<size_t>(kind)];
  v1::Condition added;
  added.set_name(std::string(text.name));
  added.set_severity(static_cast<v1::Condition::Severity>(text.severity));
  added.set_member_id(member_id);
  added.set_cause(std::string(text.cause));
  added.set_detail(AsDetail(detail));
  added.set_remedy(std::string(text.remedy));
  MergeCondition(added, list);
}

void Diagnose(uint64_t due_index, v1::OverviewResponse* overview) {
  Diagnosis(GatherFacts(*overview, due_index), overview).Run(due_index);
  CompleteRemedies(overview);
  AddSteps(/*other_clusters=*/{}, overview);
  Summarize(overview);
}

bool IsKind(const v1::Condition& condition, base::ConditionKind kind) {
  return condition.name() == ConditionTexts()[static_cast<size_t>(kind)].name;
}

bool HasCondition(const v1::OverviewResponse& overview, base::ConditionKind kind) {
  return std::ranges::any_of(overview.conditions(),
                             [kind](const v1::Condition& each) { return IsKind(each, kind); });
}

bool RequestsFail(const v1::OverviewResponse& overview) {
  int majority = 0;
  for (const v1::MemberOverview& each : overview.members()) {
    if (!each.is_learner())
      majority += each.is_reachable() && !each.vitals().disk_is_full() ? 1 : -1;
  }
  // Another cluster makes no request fail. Neither does a full member that the
  // cluster does not need: it sends its clients to the others.
  return std::ranges::any_of(overview.conditions(), [majority](const v1::Condition& each) {
    return each.severity() == v1::Condition::CRITICAL &&
           !IsKind(each, base::ConditionKind::kBackupTwoClusters) &&
           !IsKind(each, base::ConditionKind::kOtherCluster) &&
           !(majority > 0 && IsKind(each, base::ConditionKind::kDiskFull));
  });
}

std::string NameIn(const v1::OverviewResponse& overview, uint64_t member_id) {
  const auto found = std::ranges::find(overview.members(), member_id, &v1::MemberOverview::id);
  const bool has_name = found != overview.members().end() && !found->name().empty();
  return has_name ? found->name() : base::LogId(member_id);
}

}  // namespace etcdd::server
