#include <array>
#include <cstdint>
#include <initializer_list>
#include <string>

#include "gtest/gtest.h"
#include "server/health/diagnosis.h"
#include "server/health/facts.h"

namespace etcdd::server {
namespace {

using enum base::ConditionKind;

// Three healthy voters that would admit each other. Member 1 uploads a tested backup.
class HealthReportTest : public ::testing::Test {
 protected:
  HealthReportTest() {
    for (uint64_t id = 1; id <= 3; ++id) {
      v1::MemberOverview& member = *replies_.add_members();
      member.set_id(id);
      member.set_is_reachable(true);
      v1::Vitals& vitals = *member.mutable_vitals();
      vitals.set_version("1.1.0");
      vitals.set_time_ms(1);
      vitals.set_dial_time_ms(1);
      vitals.mutable_rejoin()->set_answer(v1::Rejoin::YES);
      for (const uint64_t other : {id % 3 + 1, (id + 1) % 3 + 1}) {
        vitals.mutable_rejoin()->add_asks(other);
        v1::Link& link = *vitals.add_links();
        link.set_member_id(other);
        link.mutable_admission()->set_answer(v1::Rejoin::YES);
      }
    }
    Backup().set_oldest_time(10);
    Backup().set_newest_time(20);
    Backup().set_proof_time(15);
    Backup().set_check_time(21);
  }

  v1::Vitals& VitalsOf(int id) { return *replies_.mutable_members(id - 1)->mutable_vitals(); }
  v1::BackupVitals& Backup() { return *VitalsOf(1).mutable_backup(); }
  void Add(base::ConditionKind kind, int id = 1) {
    AddCondition(kind, static_cast<uint64_t>(id), "", VitalsOf(id).mutable_conditions());
  }
  void AddSilentVoters(int count) {
    for (int i = 0; i < count; ++i) {
      const auto id = static_cast<uint64_t>(replies_.members_size()) + 1;
      replies_.add_members()->set_id(id);
    }
  }
  // Each entry has an index, a term and a checksum.
  void SetLog(int id, std::initializer_list<std::array<uint32_t, 3>> entries) {
    VitalsOf(id).clear_committed_entries();
    for (const auto& [index, term, checksum] : entries) {
      v1::CommittedEntry& entry = *VitalsOf(id).add_committed_entries();
      entry.set_index(index);
      entry.set_term(term);
      entry.set_checksum(checksum);
    }
  }
  void SetApplied(int id, uint64_t index, int64_t revision) {
    VitalsOf(id).set_applied_index(index);
    VitalsOf(id).set_applied_revision(revision);
  }
  v1::MemberSetup& SetupOf(int id) { return *replies_.mutable_members(id - 1)->mutable_setup(); }
  std::string RemedyOf(base::ConditionKind kind) const {
    const v1::OverviewResponse report = Report();
    for (const v1::Condition& each : report.conditions()) {
      if (IsKind(each, kind)) return each.remedy();
    }
    return "no such condition";
  }
  v1::OverviewResponse Report() const {
    v1::OverviewResponse report = replies_;
    Diagnose(/*due_index=*/0, &report);
    return report;
  }
  std::string Order() const {
    const v1::OverviewResponse report = Report();
    std::string names;
    for (const v1::Condition& each : report.conditions()) names += each.name() + " ";
    return names;
  }

  v1::OverviewResponse replies_;
};

TEST_F(HealthReportTest, EachYesHasItsEvidence) {
  EXPECT_EQ(Report().summary(), "All is well; 1 member may fail.");
  const v1::Answers answers = Report().answers();
  EXPECT_TRUE(answers.failure().evidence().starts_with("3 of 3 voters"));
  EXPECT_TRUE(answers.rejoin().evidence().starts_with("all 3 members"));
  EXPECT_NE(answers.restore().evidence().find("test passed at 1970-01-01T00:00:15Z"),
            std::string::npos);
  EXPECT_EQ(answers.restore_from(), 10);
  EXPECT_EQ(answers.restore_to(), 20);
}

TEST_F(HealthReportTest, ThePeriodIsExact) {
  Backup().set_oldest_time_us(9'000'001);
  Backup().set_newest_time_us(20'000'002);
  EXPECT_EQ(Report().answers().restore_from_us(), 9'000'001);
  EXPECT_EQ(Report().answers().restore_to_us(), 20'000'002);
}

TEST_F(HealthReportTest, EachMemberMustPassItsOwnDryRunOnTheSameTimeline) {
  Backup().set_is_shipping(true);
  v1::BackupVitals& second = *VitalsOf(2).mutable_backup();
  EXPECT_EQ(Report().answers().restore().evidence(), "no dry run has passed on 2");
  second = Backup();
  second.set_is_shipping(false);
  EXPECT_EQ(Report().answers().restore().verdict(), v1::Answer::YES);
  second.set_timeline("in an unmounted folder");
  EXPECT_EQ(Report().answers().restore().verdict(), v1::Answer::NOT_CHECKED);
}

TEST_F(HealthReportTest, TheFirstLineNamesEachNo) {
  VitalsOf(1).clear_backup();
  EXPECT_EQ(Report().summary(),
            "All is well; 1 member may fail. But there is no restore if all disks are lost.");
  VitalsOf(2).mutable_rejoin()->set_answer(v1::Rejoin::NO);
  Add(kDiskStalled);
  EXPECT_EQ(Report().summary(),
            "Requests fail on some or all members. No member may fail. A member that loses its "
            "disk does not come back, and there is no restore if all disks are lost.");
}

TEST_F(HealthReportTest, ARestoreThatNobodyHasTriedIsNotChecked) {
  Backup().clear_proof_time();
  EXPECT_EQ(Report().summary(), "All is well; 1 member may fail. The restore was not checked.");
  EXPECT_EQ(Report().answers().restore_to(), 0);
  Backup().set_proof_time(15);
  Add(kBackupNotTested);
  EXPECT_EQ(Report().answers().restore().verdict(), v1::Answer::NOT_CHECKED);
}

TEST_F(HealthReportTest, AMemberThatReportsNothingIsNotChecked) {
  replies_.mutable_members(2)->clear_vitals();
  EXPECT_EQ(Report().answers().failure().verdict(), v1::Answer::NOT_CHECKED);
  EXPECT_EQ(Report().answers().rejoin().verdict(), v1::Answer::NOT_CHECKED);
}

TEST_F(HealthReportTest, TheGravestConditionComesFirst) {
  for (const auto kind : {kBackupNotTested, kLogLosesLines, kPeerPortOpen, kBackupTwoClusters})
    Add(kind);
  AddSilentVoters(1);
  EXPECT_EQ(
      Order(),
      "backup_two_clusters member_unreachable peer_port_open log_loses_lines backup_not_tested ");
}

TEST_F(HealthReportTest, ARemedyThatNeedsAQuorumComesAfterTheOutage) {
  Add(kNoSpaceAlarm);
  Add(kNoLeader);
  EXPECT_EQ(Order(), "no_leader nospace_alarm ");
}

TEST_F(HealthReportTest, TheCauseOfAnOutageComesBeforeItAndAStandbyAfterIt) {
  replies_.mutable_members(2)->set_is_learner(true);
  VitalsOf(3).set_is_standby(true);
  Add(kDiskFull, 3);
  AddSilentVoters(2);
  EXPECT_EQ(Order(), "member_unreachable member_unreachable no_quorum disk_full ");
}

TEST_F(HealthReportTest, FactsComeFromFieldsAndNotFromTheNamesOfConditions) {
  Add(kDiskFull, 1);
  AddFaults({{kDiskFull, ""}, {kDiskSlow, ""}}, &VitalsOf(2));
  AddFaults({{kKeyMemoryFull, ""}, {kCertificateExpired, ""}}, &VitalsOf(3));
  const ClusterFacts facts = GatherFacts(replies_, /*due_index=*/0);
  for (const MemberFacts& member : facts.members) {
    EXPECT_EQ(member.disk_is_full, member.id == 2);
    EXPECT_EQ(member.disk_is_slow, member.id == 2);
    EXPECT_EQ(member.key_memory_is_full, member.id == 3);
    EXPECT_EQ(member.certificate_is_expired, member.id == 3);
  }
}

TEST_F(HealthReportTest, AFullMemberMakesRequestsFailOnlyIfTheClusterNeedsIt) {
  Add(kDiskFull, 2);
  Add(kDiskAlmostFull, 2);
  VitalsOf(2).set_disk_is_full(true);
  EXPECT_EQ(Order(), "disk_full ");
  EXPECT_TRUE(Report().summary().starts_with("The cluster needs attention; no member may fail."));
  AddSilentVoters(1);
  EXPECT_TRUE(Report().summary().starts_with("Requests fail"));
}

TEST_F(HealthReportTest, AnotherClusterMakesNoRequestFail) {
  Add(kOtherCluster, 2);
  EXPECT_FALSE(Report().summary().starts_with("Requests fail"));
}

TEST_F(HealthReportTest, ARejoinNeedsNewConnections) {
  VitalsOf(2).clear_dial_time_ms();
  EXPECT_EQ(Report().answers().rejoin().verdict(), v1::Answer::NOT_CHECKED);
  VitalsOf(1).mutable_links(0)->set_dial_error("refused");
  EXPECT_EQ(Order(), "peer_connect_fails ");
  EXPECT_EQ(Report().answers().rejoin().verdict(), v1::Answer::NO);
  EXPECT_EQ(Report().failures_tolerated(), 1U);
}

TEST_F(HealthReportTest, AFirewallRuleHasOnlyPlainAddresses) {
  VitalsOf(1).mutable_links(0)->set_dial_error("refused");
  for (v1::MemberOverview& each : *replies_.mutable_members()) {
    each.add_peer_urls("https://[fd00::" + std::to_string(each.id()) + "]:2380");
  }
  EXPECT_NE(Report().conditions(0).remedy().find(
                "`ip6tables -I INPUT -p tcp -s fd00::1,fd00::3 --dport 2380 "),
            std::string::npos);
  replies_.mutable_members(0)->set_peer_urls(0, "http://$(id):2380");
  EXPECT_EQ(Report().conditions(0).remedy().find('`'), std::string::npos);
}

TEST_F(HealthReportTest, MergedDetailsKeepTheirEnds) {
  ConditionList list;
  for (const char c : {'a', 'b', 'c'})
    AddCondition(kMemberWaits, 0, std::string(2000, c) + " remedy", &list);
  EXPECT_TRUE(list[0].detail().ends_with("c remedy"));
}

TEST_F(HealthReportTest, SilenceGivesNoFacts) {
  AddSilentVoters(1);
  const ClusterFacts facts = GatherFacts(replies_, /*due_index=*/5);
  EXPECT_TRUE(facts.Of(2).is_behind);
  EXPECT_FALSE(facts.Of(4).is_behind);
  EXPECT_TRUE(facts.Of(2).backup_retention.has_value());
  EXPECT_FALSE(facts.Of(4).backup_retention.has_value());
}

constexpr char kAllDiverged[] = "members_diverged members_diverged members_diverged ";

TEST_F(HealthReportTest, AMemberThatLagsOrHasCompactedHasNotDiverged) {
  SetLog(1, {{5, 2, 0}, {6, 2, 77}, {10, 2, 0}, {11, 4, 0}, {12, 4, 88}, {30, 4, 0}});
  SetLog(2, {{5, 2, 0}, {6, 2, 77}, {8, 2, 0}});
  SetLog(3, {{12, 4, 0}, {13, 4, 99}, {40, 4, 0}});
  SetApplied(1, 30, 20);
  SetApplied(2, 8, 3);
  SetApplied(3, 31, 20);
  EXPECT_EQ(Order(), "");
}

TEST_F(HealthReportTest, AnotherTermAtACommittedIndexIsADivergence) {
  SetLog(1, {{5, 2, 0}, {30, 2, 0}});
  for (const int id : {2, 3}) SetLog(id, {{5, 2, 0}, {10, 2, 0}, {11, 3, 0}, {20, 3, 0}});
  SetApplied(1, 30, 21);
  v1::OverviewResponse report = replies_;
  Diagnose(/*due_index=*/30, &report);
  EXPECT_FALSE(HasCondition(report, kMemberBehind));
  EXPECT_EQ(report.conditions(0).detail(), "at revision 21, with other data than 2, 3");
  EXPECT_EQ(report.summary(), "Members hold different data. No member may fail.");
  EXPECT_EQ(report.answers().restore().verdict(), v1::Answer::NOT_CHECKED);
  EXPECT_EQ(Order(), kAllDiverged);
}

TEST_F(HealthReportTest, SoIsOtherDataAtTheSameIndexAndTerm) {
  for (const int id : {1, 2, 3}) {
    SetLog(id, {{11, 3, 0}, {12, 3, id == 1 ? 77U : 88U}, {20, 3, 0}});
    SetApplied(id, 20, 9);
  }
  EXPECT_EQ(Order(), kAllDiverged);
}

TEST_F(HealthReportTest, SoIsAnotherRevisionUnlessTheMemberIsKnownToBeCorrupt) {
  for (const int id : {1, 2, 3}) SetApplied(id, 20, id == 3 ? 8 : 9);
  EXPECT_EQ(Order(), kAllDiverged);
  Add(kStandbyCorrupt, 3);
  EXPECT_EQ(Order(), "standby_corrupt ");
}

TEST_F(HealthReportTest, AChangedAddressExplainsTheLinksThatFail) {
  Add(kAddressChanged, 3);
  SetupOf(3).add_peer_urls("http://new:2380");
  EXPECT_EQ(Order(), "") << "the others reach it";
  VitalsOf(1).mutable_links(1)->set_error("refused");
  VitalsOf(2).mutable_links(0)->set_dial_error("refused");
  EXPECT_EQ(Order(), "address_changed ");
  EXPECT_EQ(Report().failures_tolerated(), 0U);
  EXPECT_TRUE(RemedyOf(kAddressChanged)
                  .ends_with("`etcdctl member update 3 --peer-urls=http://new:2380`."));
}

TEST_F(HealthReportTest, TheStepsOfAFailoverFitTheSetupThatEachSurvivorHasTold) {
  AddSilentVoters(3);
  EXPECT_EQ(RemedyOf(kNoQuorum).find('`'), std::string::npos);
  SetupOf(1).set_is_service(true);
  EXPECT_NE(RemedyOf(kNoQuorum).find("If you choose 1, on its machine, run `systemctl stop"),
            std::string::npos);
  EXPECT_EQ(RemedyOf(kNoQuorum).find("FLAGS"), std::string::npos);
  SetupOf(2).set_is_service(false);
  SetupOf(3).set_is_service(false);
  EXPECT_NE(RemedyOf(kNoQuorum).find("If you choose 2 or 3, on its machine, stop the member"),
            std::string::npos);
  SetupOf(1).set_is_service(false);
  EXPECT_NE(RemedyOf(kNoQuorum).find("On that member's machine, stop"), std::string::npos);
}

TEST_F(HealthReportTest, AMemberThatHasALeaderGivesNoStepsOfAFailover) {
  AddSilentVoters(3);
  SetupOf(1).set_is_service(true);
  EXPECT_NE(RemedyOf(kNoQuorum).find("`etcddutl failover "), std::string::npos);
  replies_.set_leader(4);
  EXPECT_TRUE(RemedyOf(kNoQuorum).ends_with("\"When the majority is lost\")."));
}

TEST_F(HealthReportTest, TheStepsForASilentMemberDoNotFollowFromTheOthersSetup) {
  AddSilentVoters(1);
  for (const int id : {1, 2, 3, 4}) {
    EXPECT_EQ(RemedyOf(kMemberUnreachable).find('`'), std::string::npos);
    SetupOf(id).set_is_service(true);
    SetupOf(id).set_is_auto(true);
    SetupOf(id).set_lists_others(true);
  }
  EXPECT_NE(RemedyOf(kMemberUnreachable).find("`systemctl start"), std::string::npos);
}

TEST(FactsTest, AMemberThatIsBehindNeedsSpaceForTheDatabaseOfTheOthers) {
  ClusterFacts facts;
  facts.members.resize(2);
  facts.members[0].id = 1;
  facts.members[1].size_bytes = 900;
  EXPECT_EQ(facts.SnapshotBytesFor(1, 10), 10U);
  facts.members[0].is_behind = true;
  EXPECT_EQ(facts.SnapshotBytesFor(1, 10), 900U);
}

}  // namespace
}  // namespace etcdd::server
