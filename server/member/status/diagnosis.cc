#include "server/member/status/diagnosis.h"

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

namespace etcdd::server {
namespace {

constexpr size_t kDetailBytesMax = 1024;
constexpr double kFullPartOfQuota = 0.8;
constexpr float kClockSkewSecondsMax = 1;

// Releases without conditions send no time either.
bool ReportsConditions(const v1::MemberOverview& member) { return member.vitals().time_ms() != 0; }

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

class Diagnosis {
 public:
  explicit Diagnosis(v1::OverviewResponse* overview) : overview_(*overview) {}

  void Run(uint64_t due_index) {
    for (const etcdserverpb::AlarmMember& alarm : overview_.alarms()) {
      if (alarm.alarm() == etcdserverpb::NOSPACE) Add(kNoSpaceAlarm, alarm.memberid(), "");
      if (alarm.alarm() == etcdserverpb::CORRUPT) Add(kCorruptionAlarm, alarm.memberid(), "");
    }
    for (const v1::MemberOverview& member : overview_.members()) CheckMember(member, due_index);
    for (const v1::MemberOverview& member : overview_.members()) CheckLinks(member);
    CheckQuorum();
    CheckClocks();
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

  // It answers the member that asks, or another one that has answered.
  bool Runs(const v1::MemberOverview& member) const {
    const auto reaches = [&member](const v1::Link& link) {
      return link.member_id() == member.id() && link.error().empty();
    };
    return member.is_reachable() ||
           std::ranges::any_of(overview_.members(), [&reaches](const v1::MemberOverview& other) {
             return std::ranges::any_of(other.vitals().links(), reaches);
           });
  }

  void CheckMember(const v1::MemberOverview& member, uint64_t due_index) {
    const v1::Vitals& vitals = member.vitals();
    for (v1::Condition each : vitals.conditions()) {
      // A standby takes no writes, so none fail.
      if (vitals.is_standby() && (each.name() == "no_leader" || each.name() == "disk_stalled")) {
        each.set_severity(v1::Condition::WARNING);
      }
      MergeCondition(each, overview_.mutable_conditions());
    }
    const char* const never = member.name().empty() ? "it was added and has never started: " : "";
    if (!Runs(member)) return Add(kMemberUnreachable, member.id(), never + member.error());
    running_.insert(member.id());
    if (!ReportsConditions(member)) {
      if (vitals.disk_is_stalled()) Add(kDiskStalled, member.id(), "");
      Add(kMemberUnknown, member.id(), member.error());
    } else if (vitals.applied_index() < due_index) {
      Add(kMemberBehind, member.id(),
          absl::StrCat("it has applied entry ", vitals.applied_index(), " of ", due_index));
    } else if (!member.is_learner()) {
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
      if (link.error().empty() || !running_.contains(link.member_id())) continue;
      Add(kPeerLinkDown, member.id(),
          absl::StrCat("it does not reach ", NameIn(overview_, link.member_id()), ": ",
                       link.error()));
      // The working voters that remain all reach each other, so any majority of them is a quorum.
      if (working_.contains(link.member_id())) working_.erase(member.id());
    }
  }

  void CheckQuorum() {
    size_t voters = 0;
    size_t running = 0;
    for (const v1::MemberOverview& member : overview_.members()) {
      voters += member.is_learner() ? 0 : 1;
      running += !member.is_learner() && running_.contains(member.id()) ? 1 : 0;
    }
    const size_t needed = voters / 2 + 1;
    if (running < needed) {
      Add(kNoQuorum, 0,
          absl::StrCat(running, " of ", voters, " voters answer, and ", needed, " are needed"));
    }
    overview_.set_failures_tolerated(
        static_cast<uint32_t>(std::max(working_.size(), needed) - needed));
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
    const auto is_unknown = [this](const v1::MemberOverview& other) {
      return running_.contains(other.id()) && !ReportsConditions(other);
    };
    if (std::ranges::any_of(overview_.members(), is_unknown)) {
      return RejoinAnswer(v1::Rejoin::UNKNOWN, "another member does not report its conditions");
    }
    const auto voters =
        std::ranges::count(overview_.members(), false, &v1::MemberOverview::is_learner);
    if (std::cmp_greater(working_.size() - working_.count(member.id()), voters / 2))
      return admission;
    return RejoinAnswer(v1::Rejoin::NO, "the others have no quorum without it");
  }

  // The median counts as right: the member that asks may be the one that differs.
  void CheckClocks() {
    std::vector<std::pair<float, uint64_t>> clocks;
    for (const v1::MemberOverview& member : overview_.members()) {
      if (ReportsConditions(member)) clocks.emplace_back(member.clock_seconds(), member.id());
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
    }
  }

  v1::OverviewResponse& overview_;
  std::set<uint64_t> running_;
  std::set<uint64_t> working_;  // voters that are known to count towards a quorum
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
    return earlier.set_detail(AsDetail(earlier.detail() + "; " + added.detail()));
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
  const base::ConditionText& text = base::ConditionTexts()[static_cast<size_t>(kind)];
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
  Diagnosis(overview).Run(due_index);
  Summarize(overview);
}

void Summarize(v1::OverviewResponse* overview) {
  ConditionList& list = *overview->mutable_conditions();
  // A kind of a later release comes last.
  const auto place = [texts = base::ConditionTexts()](const v1::Condition* condition) {
    return std::ranges::find(texts, condition->name(), &base::ConditionText::name);
  };
  std::stable_sort(list.pointer_begin(), list.pointer_end(),
                   [&place](const auto* a, const auto* b) { return place(a) < place(b); });
  const auto has = [&list](v1::Condition::Severity severity) {
    return std::ranges::find(list, severity, &v1::Condition::severity) != list.end();
  };
  const uint32_t spare = overview->failures_tolerated();
  const std::string may_fail = absl::StrCat(spare == 0 ? "no" : std::to_string(spare),
                                            spare > 1 ? " members" : " member", " may fail.");
  // Another writer of the archive makes no request fail.
  const auto fails_requests = [](const v1::Condition& each) {
    return each.severity() == v1::Condition::CRITICAL && each.name() != "backup_two_clusters";
  };
  if (has(v1::Condition::CRITICAL)) {
    const bool fails = std::ranges::any_of(list, fails_requests);
    if (fails) overview->set_failures_tolerated(0);
    const bool is_split =
        !fails || std::ranges::count(list, "two_clusters", &v1::Condition::name) > 0;
    overview->set_summary(is_split ? "Two clusters run." : "Requests fail on some or all members.");
  } else if (has(v1::Condition::WARNING)) {
    overview->set_summary("The cluster needs attention; " + may_fail);
  } else {
    overview->set_summary(list.empty() ? "All is well; " + may_fail
                                       : "It is not known whether all is well.");
  }
}

std::string NameIn(const v1::OverviewResponse& overview, uint64_t member_id) {
  const auto found = std::ranges::find(overview.members(), member_id, &v1::MemberOverview::id);
  const bool has_name = found != overview.members().end() && !found->name().empty();
  return has_name ? found->name() : base::LogId(member_id);
}

}  // namespace etcdd::server
