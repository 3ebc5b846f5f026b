// The remedies of one report never contradict each other, whatever its conditions are. The test
// reads their words as an operator does, and does not know the table of precedence.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/health/condition_texts.h"
#include "server/health/cut_off.h"
#include "server/health/diagnosis.h"
#include "server/health/precedence.h"
#include "server/health/remedies.h"
#include "server/health/report_texts.h"
#include "server/health/summary.h"

namespace etcdd::server {
namespace {

using Kind = base::ConditionKind;

struct Fault {
  Kind kind;
  uint64_t member_id;
};

bool Says(const std::string& remedy, std::initializer_list<const char*> phrases) {
  return std::ranges::any_of(
      phrases, [&remedy](const char* phrase) { return absl::StrContains(remedy, phrase); });
}

bool GivesUpASide(const std::string& remedy) {
  return Says(remedy, {"Stop all members of", "Stop the members of"});
}
bool GivesUpTheMember(const std::string& remedy) {
  return Says(remedy, {"Replace the member", "Replace it "});
}
bool MovesTheMember(const std::string& remedy) { return Says(remedy, {"listed address back"}); }
bool RepairsTheMember(const std::string& remedy) {
  return Says(remedy, {"start it if", "by itself. If not", "let it catch up", "lost packets",
                       "Check the network", "Check the firewall", "iptables"});
}
bool RepairsTheQuorum(const std::string& remedy) {
  return Says(remedy, {"Bring the others back", "Connect them again"});
}
bool GivesUpBackups(const std::string& remedy) { return Says(remedy, {"accept the loss"}); }
bool FailsOver(const std::string& remedy) {
  return Says(remedy, {"fail over to one", "etcddutl failover"});
}
bool ForbidsFailover(const std::string& remedy) { return Says(remedy, {"so do not fail over"}); }

bool TakesAStand(const std::string& remedy) {
  return GivesUpASide(remedy) || GivesUpTheMember(remedy) || MovesTheMember(remedy) ||
         RepairsTheMember(remedy) || RepairsTheQuorum(remedy) || GivesUpBackups(remedy);
}

bool Contradicts(const v1::Condition& one, const v1::Condition& other) {
  const std::string& ones = one.remedy();
  const std::string& others = other.remedy();
  if (FailsOver(ones) && ForbidsFailover(others)) return true;
  if (one.name() == other.name()) return false;
  if (GivesUpASide(ones) && TakesAStand(others)) return true;
  if (one.name() == "no_quorum" && Says(others, {"member update", "Replace the member"}))
    return true;
  // If too few voters run, the others must come back or be given up, whatever the addresses are.
  if (MovesTheMember(ones) && Says(others, {"Connect them again"})) return true;
  return one.member_id() == other.member_id() && RepairsTheMember(others) &&
         (GivesUpTheMember(ones) || MovesTheMember(ones));
}

// The name of the condition to which the remedy refers; empty if it has steps of its own.
std::string ReferenceOf(const v1::Condition& condition) {
  const std::string lead = "First follow the remedy of ";
  const std::string& remedy = condition.remedy();
  const size_t found = remedy.find(lead);
  if (found == std::string::npos) return "";
  return remedy.substr(found + lead.size(), remedy.size() - found - lead.size() - 1);
}

// Member 1 reports. The members in `answering` answer doctor too.
v1::OverviewResponse ReportOf(const std::vector<Fault>& faults,
                              const std::set<uint64_t>& answering = {}) {
  v1::OverviewResponse report;
  for (uint64_t id = 1; id <= 3; ++id) {
    v1::MemberOverview& member = *report.add_members();
    member.set_id(id);
    member.set_is_reachable(id == 1);
    member.add_peer_urls(absl::StrCat("http://10.0.0.", id, ":2380"));
    member.mutable_setup()->add_peer_urls(absl::StrCat("http://10.0.1.", id, ":2380"));
    member.mutable_setup()->set_is_service(true);
    member.mutable_setup()->set_is_auto(true);
    member.mutable_setup()->set_lists_others(true);
  }
  for (const auto& [kind, member_id] : faults) {
    const bool is_of_cluster = kind == Kind::kNoQuorum || kind == Kind::kTwoClusters;
    AddCondition(kind, is_of_cluster ? 0 : member_id, "", report.mutable_conditions());
    if (kind != Kind::kNoQuorum) continue;
    AddCondition(Kind::kMemberUnreachable, 2, "", report.mutable_conditions());
    AddCondition(Kind::kMemberUnreachable, 3, "", report.mutable_conditions());
  }
  CompleteRemedies(&report);
  AddSteps({}, &report);
  Summarize(&report);
  if (answering.empty()) return report;
  std::map<uint64_t, v1::OverviewResponse> others;
  for (const uint64_t id : answering) others.try_emplace(id);
  MergeCutOffMembers(others, &report);
  AddSteps({}, &report);
  Summarize(&report);
  return report;
}

::testing::AssertionResult IsConsistent(const v1::OverviewResponse& report) {
  const ConditionList& all = report.conditions();
  if (!all.empty() && !ReferenceOf(all[0]).empty()) {
    return ::testing::AssertionFailure() << "the first remedy has no steps\n"
                                         << report.DebugString();
  }
  for (auto one = all.begin(); one != all.end(); ++one) {
    const std::string reference = ReferenceOf(*one);
    if (!reference.empty() && std::ranges::count(all, reference, &v1::Condition::name) == 0) {
      return ::testing::AssertionFailure() << one->name() << " refers to nothing";
    }
    for (const v1::Condition& other : all) {
      if (!Contradicts(*one, other)) continue;
      return ::testing::AssertionFailure()
             << one->name() << ": " << one->remedy() << "\ncontradicts\n"
             << other.name() << ": " << other.remedy();
    }
  }
  return ::testing::AssertionSuccess();
}

std::vector<Kind> KindsWhere(bool (*holds)(const std::string& remedy)) {
  std::vector<Kind> kinds;
  for (size_t i = 0; i < ConditionTexts().size(); ++i) {
    if (holds(std::string(ConditionTexts()[i].remedy))) kinds.push_back(static_cast<Kind>(i));
  }
  return kinds;
}

TEST(RemediesTest, NoTwoKindsContradictEachOther) {
  const std::vector<Kind> kinds = KindsWhere([](const std::string&) { return true; });
  for (const Kind one : kinds) {
    for (const Kind other : kinds) {
      for (const uint64_t id : {2U, 3U}) {
        ASSERT_TRUE(IsConsistent(ReportOf({{one, 3}, {other, id}})));
        ASSERT_TRUE(IsConsistent(ReportOf({{one, 3}, {other, id}}, /*answering=*/{3})));
      }
    }
  }
}

TEST(RemediesTest, NoCombinationOfTheKindsThatTakeAStandDoes) {
  const std::vector<Kind> kinds = KindsWhere(TakesAStand);
  ASSERT_GE(kinds.size(), 15U) << "a remedy was reworded, so this test does not understand it";
  for (uint32_t chosen = 0; chosen < 1U << kinds.size(); ++chosen) {
    std::vector<Fault> faults;
    for (size_t i = 0; i < kinds.size(); ++i) {
      if ((chosen >> i & 1) != 0) faults.push_back({kinds[i], 3});
    }
    ASSERT_TRUE(IsConsistent(ReportOf(faults, /*answering=*/{2})));
  }
}

std::string RemedyOf(const v1::OverviewResponse& report, const std::string& name) {
  const auto found = std::ranges::find(report.conditions(), name, &v1::Condition::name);
  return found == report.conditions().end() ? "no such condition" : found->remedy();
}

TEST(RemediesTest, AFailoverIsForbiddenOnlyIfAQuorumRuns) {
  EXPECT_TRUE(ForbidsFailover(RemedyOf(ReportOf({{Kind::kNoQuorum, 0}}, {3}), "no_quorum")));

  v1::OverviewResponse report = ReportOf({{Kind::kNoQuorum, 0}});
  report.mutable_members(2)->set_is_learner(true);
  MergeCutOffMembers({{3, {}}}, &report);
  EXPECT_TRUE(FailsOver(RemedyOf(report, "no_quorum")));
  EXPECT_TRUE(IsConsistent(report));
}

TEST(RemediesTest, AChangedAddressReplacesTheFailoverOnlyIfAQuorumRuns) {
  const std::vector<Fault> faults = {{Kind::kNoQuorum, 0}, {Kind::kAddressChanged, 1}};
  EXPECT_TRUE(Says(RemedyOf(ReportOf(faults), "no_quorum"), {"`etcddutl failover "}));
  EXPECT_EQ(RemedyOf(ReportOf(faults, /*answering=*/{3}), "no_quorum"),
            "First follow the remedy of address_changed.");
}

TEST(RemediesTest, TheVotersDecideWhetherAChangedAddressComesFirstAndNotTheWords) {
  v1::OverviewResponse report = ReportOf({{Kind::kNoQuorum, 0}, {Kind::kAddressChanged, 1}});
  for (v1::Condition& each : *report.mutable_conditions()) each.set_remedy("Enough voters run");
  DeferRemedies(&report);
  EXPECT_EQ(RemedyOf(report, "no_quorum"), "Enough voters run");
  for (v1::Condition& each : *report.mutable_conditions()) each.set_remedy("Other words");
  DeferRemedies(&report, Voters::kEnoughRun);
  EXPECT_EQ(RemedyOf(report, "no_quorum"), "First follow the remedy of address_changed.");
}

TEST(RemediesTest, TheWordsOfReleasedMembersAreUnderstood) {
  v1::Condition condition;
  condition.set_name("no_quorum");
  condition.set_remedy(std::string(ConditionTexts()[static_cast<size_t>(Kind::kNoQuorum)].remedy));
  EXPECT_EQ(KindOfRemedy(condition), RemedyKind::kGeneral);
  *condition.mutable_remedy() += " Run `etcddutl doctor`.";
  EXPECT_EQ(KindOfRemedy(condition), RemedyKind::kSpecific);
  condition.set_remedy("Do not fail over to it. First follow the remedy of two_clusters.");
  EXPECT_EQ(KindOfRemedy(condition), RemedyKind::kDeferred);

  condition.set_detail("5 keys and their history take 1 MB; leases take the most");
  EXPECT_FALSE(KeysTakeMostMemory(condition));
  condition.set_detail("keys and their history take the most: delete unused keys and compact");
  EXPECT_TRUE(KeysTakeMostMemory(condition));
}

TEST(RemediesTest, WhoGivesUpASideRestartsItsClients) {
  const std::vector<Kind> kinds = KindsWhere(GivesUpASide);
  EXPECT_EQ(kinds.size(), 3U);
  for (const Kind kind : kinds) {
    const std::string remedy(ConditionTexts()[static_cast<size_t>(kind)].remedy);
    EXPECT_TRUE(Says(remedy, {"restart their clients"})) << remedy;
  }
}

TEST(RemediesTest, AMergedConditionDoesNotReferToOneThatStaysBehind) {
  v1::OverviewResponse report = ReportOf({{Kind::kMemberUnreachable, 3}});
  MergeCutOffMembers({{3, ReportOf({{Kind::kOtherCluster, 2}, {Kind::kMemberBehind, 3}})}},
                     &report);
  EXPECT_TRUE(RemedyOf(report, "member_behind").starts_with("After a start"));
}

}  // namespace
}  // namespace etcdd::server
