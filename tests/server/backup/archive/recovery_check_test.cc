// What the members' dry runs report, and what pruning leaves alone.

#include "server/backup/archive/expiry.h"
#include "tests/server/backup/archive/shipping_fixture.h"

namespace etcdd::archive {
namespace {

using ::testing::HasSubstr;

class Recovery : public Shipping {
 protected:
  static Options Short(int retention_seconds = 60) {
    Options options;
    options.retention = absl::Seconds(retention_seconds);
    options.base_interval = absl::Seconds(15);
    return options;
  }
  DryRun Ask(FakeMember& member) {
    member.archiver->CheckAgain();
    EXPECT_TRUE(member.status().is_checking);
    Wait(2);
    return member.status().dry_run;
  }
  void WriteOn(FakeMember& member, int count, uint64_t history) {
    for (int i = 0; i < count; ++i) {
      member.Apply(RequestEntry(member.index() + 1, 1, history));
      Wait(10);
    }
  }
  // `b_` lacks the last `missed` writes. Returns the old timeline.
  TimelineId ForceB(int missed) {
    Start(Short());
    Write(2, 1);
    b_.archiver.reset();
    WriteOn(a_, missed, 0);
    a_.archiver.reset();
    const TimelineId old = Only().id;
    Options forced = Short();
    forced.forced_new_cluster = b_.is_leader = true;
    b_.Start(forced);
    WriteOn(b_, 1, 1);
    return old;
  }
  void Elect(FakeMember& winner) {
    const raft::Entry empty{raft::EntryType::kNormal, b_.term() + 1, b_.index() + 1, {}};
    for (FakeMember* member : {&a_, &b_}) {
      member->is_leader = member == &winner;
      member->Apply(empty);
    }
    Wait(5);
  }
  void Deny(Operation denied, const std::string& part_of_name) {
    bucket_.SetFaults([=](Operation operation, std::string_view name) {
      return operation == denied && name.find(part_of_name) != std::string_view::npos
                 ? Fault::kDenied
                 : Fault::kNone;
    });
  }
  void AcceptLossOfB() {
    const Catalog catalog = CatalogOf(bucket_);
    for (const Origin& one :
         AcceptingOrigins(catalog, TimelineNamed(catalog, b_.status().timeline))) {
      bucket_.Set(one.Name(), "");
    }
  }
};

TEST_F(Recovery, PruningAndALongerRetentionAreNoGapButDeletedFilesAre) {
  Start(Short());
  Write(15, 10);
  Start(Short(1000));
  EXPECT_EQ(Ask(a_).gap, "");
  EXPECT_EQ(Ask(b_).window.value().first, Only().chains[0].base.end);
  for (const File& file : FilesBefore(Only(), Only().chains.back())) bucket_.Erase(file.Name());
  EXPECT_THAT(Ask(a_).gap, HasSubstr("have not expired"));
  Wait(1100);
  EXPECT_EQ(a_.status().dry_run.gap, "");
}

TEST_F(Recovery, ThePeriodDoesNotEndAtATimeThatAClockStepHides) {
  Start();
  Write(3, 1);
  const Period before = Ask(a_).period.value();
  EXPECT_EQ(before.from, Only().chains.at(0).base.end.time);
  EXPECT_EQ(before.to, Only().newest.time);
  clock_.JumpWall(-absl::Seconds(20));
  Write(1, 1);
  EXPECT_LT(Ask(a_).period.value().to, before.to);
  Write(5, 10);
  EXPECT_GT(Ask(a_).period.value().to, before.to);
}

TEST_F(Recovery, ABaseThatDoesNotOpenAndAnEmptyLogFileAreFoundAtOnce) {
  Start();
  Write(3, 1);
  for (const File& file : {Only().chains.at(0).base, Only().generations[0].logs.rbegin()[1]}) {
    const std::string bytes = bucket_.Objects().at(file.Name());
    bucket_.Set(file.Name(), file.kind == FileKind::kBase ? "rot" : "");
    EXPECT_THAT(Ask(b_).failure, HasSubstr(file.Name()));
    bucket_.Set(file.Name(), bytes);
    EXPECT_EQ(Ask(b_).failure, "");
  }
}

TEST_F(Recovery, AMovedAndForcedMemberCanTakeThePlaceOfItsParent) {
  Start();
  a_.archiver.reset();
  Options forced;
  forced.forced_new_cluster = b_.is_leader = true;
  b_.fingerprint = 2;
  b_.Start(forced);
  WriteOn(b_, 3, 1);
  EXPECT_EQ(Ask(b_).rival.value().kind, Rival::Kind::kParent);
  AcceptLossOfB();
  EXPECT_EQ(Ask(b_).failure, "");
}

TEST_F(Recovery, AMemberThatWasMovedTwiceLacksNothingAndCanTakeThePlaceOfBoth) {
  Start();
  a_.archiver.reset();
  b_.is_leader = true;
  for (int move = 0; move < 2; ++move) {
    ++b_.fingerprint;
    b_.Start();
    WriteOn(b_, 3, 1);
    const DryRun found = Ask(b_);
    EXPECT_EQ(found.rival.value().kind, Rival::Kind::kOriginal);
    EXPECT_FALSE(found.repeats_revisions);
  }
  AcceptLossOfB();
  EXPECT_EQ(Ask(b_).failure, "");
}

TEST_F(Recovery, AMoveDoesNotHideTheRollbackAfterOrBeforeIt) {
  Start();
  a_.archiver.reset();
  b_.is_leader = true;
  const auto move = [this] {
    ++b_.fingerprint;
    b_.Start();
    WriteOn(b_, 3, /*history=*/b_.fingerprint);
  };
  move();
  const std::string rolled_back = b_.status().timeline;
  b_.archiver.reset();
  const std::string snap_dir = server::DataDir("/data").SnapDir();
  LocalRecord record = ReadLocalRecord(b_.disk, snap_dir).value();
  b_.log.resize(b_.log.size() - 2);
  record.index = b_.index();
  record.revision = b_.revision();
  ASSERT_TRUE(WriteLocalRecord(b_.disk, snap_dir, record).ok());
  for (int moves = 0; moves < 2; ++moves) {
    move();
    const DryRun found = Ask(b_);
    EXPECT_EQ(found.rival.value().timeline, rolled_back);
    EXPECT_TRUE(found.repeats_revisions);
  }
}

TEST_F(Recovery, TheLongestRetentionCountsAlsoWhileItsMemberIsDown) {
  a_.peers = {{"b", absl::Seconds(1000), ""}};
  a_.Start(Short());
  b_.Start(Short(1000));
  Write(1, 5);
  const File first = Only().chains.at(0).base;
  Write(15, 10);
  b_.archiver.reset();
  a_.peers[0].retention.reset();
  Write(5, 10);
  EXPECT_EQ(Only().chains[0].base, first);
  a_.peers[0].retention = absl::Seconds(60);
  Write(3, 10);
  EXPECT_NE(Only().chains[0].base, first);
}

TEST_F(Recovery, AMemberMissesTheBaseOfOneThatWritesElsewhere) {
  Start();
  File base = Only().chains.at(0).base;
  b_.peers = {{"a", {}, base.Name()}};
  EXPECT_EQ(Ask(b_).failure, "");
  ++base.tag;
  b_.peers[0].base = base.Name();
  Wait(2);
  EXPECT_THAT(b_.status().dry_run.failure, HasSubstr("of member a"));
}

TEST_F(Recovery, WritesThatAForcedClusterLacksStayUntilTheirLossIsAccepted) {
  const TimelineId old = ForceB(/*missed=*/3);
  WriteOn(b_, 20, 1);
  EXPECT_THAT(Ask(b_).left_behind, HasSubstr("forced at revision 6, and timeline " + old.Name()));
  AcceptLossOfB();
  EXPECT_EQ(Ask(b_).left_behind, "");
  WriteOn(b_, 3, 1);
  EXPECT_NE(Only().id, old);
}

TEST_F(Recovery, AFollowerOfAnIdleClusterLeavesItsTimelineForTheLeaders) {
  a_.Start({});
  Write(3);
  Wait(30);
  const auto hidden = bucket_.Objects();
  for (const auto& [name, bytes] : hidden) bucket_.Erase(name);
  b_.Start({});
  Wait(15);
  for (const auto& [name, bytes] : hidden) bucket_.Set(name, bytes);
  ASSERT_TRUE(b_.status().ships);
  ASSERT_LT(a_.status().timeline, b_.status().timeline);
  Wait(400);
  EXPECT_FALSE(b_.status().ships);
  EXPECT_EQ(a_.status().dry_run.failure, "");
  EXPECT_EQ(b_.status().dry_run.failure, "");
}

TEST_F(Recovery, AnOldSiteThatReturnsKeepsItsOwnBackupsAndBothSitesReportIt) {
  const TimelineId old = ForceB(/*missed=*/0);
  EXPECT_EQ(Ask(b_).left_behind + Ask(b_).other_cluster, "");
  a_.Start(Short());
  for (int round = 0; round < 10; ++round) {
    WriteOn(a_, 1, 0);
    WriteOn(b_, 1, 1);
  }
  EXPECT_EQ(a_.status().timeline, old.Name());
  for (const FakeMember* site : {&a_, &b_}) {
    EXPECT_THAT(site->status().dry_run.other_cluster, HasSubstr("another one wrote"));
    EXPECT_EQ(site->status().dry_run.gap, "");
  }
  EXPECT_EQ(Ask(a_).rival.value().kind, Rival::Kind::kSuccessor);
  a_.archiver.reset();
  const uint64_t files = CatalogOf(bucket_).Find(old)->files;
  WriteOn(b_, 20, 1);
  EXPECT_EQ(TimelineNamed(CatalogOf(bucket_), old.Name()).files, files);
  EXPECT_EQ(Ask(b_).other_cluster, "");
  EXPECT_EQ(Ask(b_).rival.value().kind, Rival::Kind::kParent);
  AcceptLossOfB();
  EXPECT_EQ(Ask(b_).failure, "");
}

TEST_F(Recovery, AStoreThatRefusesTheRecordOfARestoreTestIsPruned) {
  Start(Short());
  Write(4, 10);
  const File first = Only().chains.at(0).base;
  a_.proof_result = absl::PermissionDeniedError("the quota is exceeded");
  Write(10, 10);
  EXPECT_NE(Only().chains[0].base, first);
}

TEST_F(Recovery, AFollowerStaysWithinItsUsualLagWithRareUploads) {
  Options options;
  options.ship_interval = absl::Minutes(1);
  Start(options);
  for (int i = 0; i < 500; ++i) {
    Write(1, 7);
    ASSERT_LE(b_.status().lag, b_.status().usual_lag_max);
  }
}

TEST_F(Recovery, ErrorsThatAnotherLeaderHasMendedDoNotComeBack) {
  Deny(Operation::kCommit, "/base/");
  Start();
  ASSERT_FALSE(a_.status().base_failure.ok());
  Elect(b_);
  b_.proof_result = absl::ResourceExhaustedError("no scratch space");
  bucket_.SetFaults(nullptr);
  Wait(3000);
  ASSERT_FALSE(b_.status().proof_failure.ok());
  Elect(a_);
  EXPECT_TRUE(a_.status().base_failure.ok());
  Elect(b_);
  EXPECT_TRUE(b_.status().proof_failure.ok());
  EXPECT_TRUE(Only().faults.empty());
}

TEST_F(Recovery, AFailedRestoreTestOutlastsARestartUntilOnePasses) {
  Start();
  a_.proof_result = absl::ResourceExhaustedError("no scratch space");
  Wait(6 * 3600 + 10);
  a_.proof_result = absl::OkStatus();
  a_.bulk.Hold(true);
  a_.Start();
  Wait(5);
  EXPECT_FALSE(a_.status().proof_failure.ok());
  a_.bulk.Hold(false);
  Wait(5);
  EXPECT_TRUE(a_.status().proof_failure.ok());
}

TEST_F(Recovery, ANewLeaderKnowsADamagedFileAtOnceAndNoticesThatItIsPutBack) {
  Start(Short(1000));
  Write(5, 10);
  const std::string name = Only().generations[0].logs.at(2).Name();
  const std::string bytes = bucket_.Objects().at(name);
  bucket_.Set(name, std::string(bytes.size(), 'x'));
  Start();
  const DryRun before = Ask(a_);
  ASSERT_NE(before.gap, "");
  b_.bulk.Hold(true);
  Elect(b_);
  EXPECT_EQ(b_.status().damaged_files, 1u);
  EXPECT_EQ(Ask(b_).window.value().first, before.window.value().first);
  b_.bulk.Hold(false);
  Wait(100);
  bucket_.Set(name, bytes);
  Wait(15);
  EXPECT_EQ(b_.status().damaged_files, 0u);
  EXPECT_EQ(b_.status().dry_run.gap, "");
  EXPECT_TRUE(Only().faults.empty());
}

TEST_F(Recovery, ABackupThatWasOnlyReadStaysUntestedUntilAMemberReplaysIt) {
  a_.tested = Tested::kRead;
  Start();
  a_.bulk.Hold(true);
  Start();
  EXPECT_TRUE(a_.status().proof_is_partial);
  a_.bulk.Hold(false);
  Wait(100);
  EXPECT_EQ(a_.proofs, 2);
  Elect(b_);
  EXPECT_FALSE(b_.status().proof_is_partial);
}

TEST_F(Recovery, AnIdleClusterBeginsOneTimelineInAnEmptiedArchive) {
  Start(Short(20));
  Wait(10);
  for (const bool keeps_heartbeats : {false, true}) {
    for (const auto& [name, bytes] : bucket_.Objects()) {
      if (!keeps_heartbeats || !name.ends_with(".heartbeat")) bucket_.Erase(name);
    }
    Wait(15);
    EXPECT_EQ(CatalogOf(bucket_).timelines.size(), keeps_heartbeats ? 2u : 1u);
    for (FakeMember* member : {&a_, &b_}) {
      const DryRun run = Ask(*member);
      EXPECT_EQ(run.failure + run.other_cluster, "");
      EXPECT_EQ(run.timeline, a_.status().timeline);
    }
  }
}

TEST_F(Recovery, AnArchiveThatIsAheadOfAMemberDoesNotLag) {
  Start();
  Write(1, 0);
  b_.has_majority = false;
  WriteOn(a_, 6, 0);
  EXPECT_EQ(b_.status().lag, absl::ZeroDuration());
  b_.is_ready = false;
  b_.Start();
  Wait(60);
  EXPECT_EQ(b_.status().lag, absl::ZeroDuration());
  EXPECT_EQ(b_.status().revisions_behind, 6);
}

TEST_F(Recovery, AnOriginThatIsRefusedStopsNoUpload) {
  Start();
  Deny(Operation::kOpen, "/origin/");
  Start();
  EXPECT_EQ(Only().newest.index, a_.index());
}

TEST_F(Recovery, ALargeLogThatCannotBeDeletedIsMergedTakenOverAndChecked) {
  Fail([](Operation operation) { return operation == Operation::kDelete; });
  Options options;
  options.chores_interval = absl::Seconds(500);
  options.base_interval = absl::Seconds(2500);
  Start(options);
  Write(10'000, 0.6);
  ASSERT_TRUE(ReadCatalog(*bucket_.Open())->timelines.at(0).has_unlisted_files);
  const Timeline whole = Only();
  EXPECT_LT(whole.generations.at(0).logs.size(), 1000u);
  EXPECT_LT(whole.files, 10'400u) << "files are merged again and again";
  EXPECT_EQ(Ask(a_).window.value().first, whole.chains.at(0).base.end);
  for (const auto& [name, bytes] : bucket_.Objects()) {
    const File file = ParseName(name).value_or(File());
    if (file.kind == FileKind::kLog && file.previous_index < 6000 && 6000 <= file.end.index)
      bucket_.Erase(name);
  }
  ElectB();
  Write(3, 3);
  EXPECT_EQ(b_.status().archived.index, b_.index());
  EXPECT_EQ(Ask(b_).window.value().first, whole.chains.at(2).base.end);
  EXPECT_NE(Ask(b_).gap, "");
}

}  // namespace
}  // namespace etcdd::archive
