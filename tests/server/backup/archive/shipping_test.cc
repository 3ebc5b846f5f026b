// Who ships, into which timeline, and what follows from time and failures.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/backup/archive/expiry.h"
#include "server/backup/replay/time_target.h"
#include "tests/server/backup/archive/shipping_fixture.h"

namespace etcdd::archive {
namespace {

TEST_F(Shipping, AWriteIsThereWithinASecondAndThenOnlyHeartbeatsFollow) {
  Start();
  Write(20);
  Wait(0.6);
  EXPECT_EQ(SpansOf(Only()), "2-24+");
  EXPECT_TRUE(Only().last_proof.has_value());
  Wait(20);
  EXPECT_EQ(b_.held_from, 24u);
  const uint64_t uploads = bucket_.Count(Operation::kCommit);
  Wait(3600);
  EXPECT_NEAR(static_cast<double>(bucket_.Count(Operation::kCommit) - uploads), 60, 1);
  EXPECT_GE(Only().last_seen, clock_.Wall() - kHeartbeatInterval);
  const auto before = bucket_.Objects();
  Wait(6 * 3600);
  Wait(7 * 3600);
  EXPECT_EQ(a_.proofs, 3);
  EXPECT_EQ(bucket_.Objects().size(), before.size() + 2);  // one hash, one proof
}

TEST_F(Shipping, ALeaderWithoutAQuorumWritesNoHeartbeat) {
  Start();
  a_.has_majority = false;
  Wait(600);
  EXPECT_TRUE(Only().generations.at(0).heartbeats.empty());
}

TEST_F(Shipping, EntriesThatAreUploadedAgainGetNoFalseTime) {
  Start();
  const auto before = bucket_.Objects();
  Write(2, 30);
  for (const auto& [name, bytes] : bucket_.Objects()) {
    if (!before.contains(name) && name.ends_with(".log.zst")) bucket_.Erase(name);
  }
  Write(1, 5);
  const Timeline timeline = Only();
  const auto store = bucket_.Open();
  ChainReader reader(store.get(), timeline, timeline.chains.at(0));
  const auto entries = ReadRest(reader).value();
  ASSERT_EQ(entries.back().entry.index, 7u);
  EXPECT_FALSE(entries.back().time_is_late);
  EXPECT_TRUE(entries.rbegin()[2].time_is_late);
}

TEST_F(Shipping, ALongerRetentionIsRecorded) {
  Start();
  Options longer;
  longer.retention *= 2;
  a_.Start(longer);
  Wait(5);
  EXPECT_EQ(RecordedRetention(Only()), longer.retention);
}

TEST_F(Shipping, AnArchiveThatIsGoneIsReportedAndStaysEncrypted) {
  Options encrypted;
  encrypted.is_encrypted = true;
  Start(encrypted);
  b_.archiver.reset();
  for (const auto& [name, bytes] : bucket_.Objects()) bucket_.Erase(name);
  a_.Start();
  Wait(30);
  EXPECT_THAT(a_.status().store_failure,
              FailsWith(absl::StatusCode::kFailedPrecondition, "missing key"));
  EXPECT_TRUE(bucket_.Objects().empty());
  a_.Start(encrypted);
  Wait(5);
  EXPECT_EQ(a_.status().gaps, 1u);
}

TEST_F(Shipping, ABaseThatWasLostWhileNoMemberRanIsReported) {
  Start();
  bucket_.Erase(Only().chains.at(0).base.Name());
  a_.Start();
  Write(1, 15);
  EXPECT_EQ(a_.status().gaps, 1u);
}

TEST_F(Shipping, AMovedMemberThatLeadsAtOnceWaitsForAnotherToUpload) {
  Start();
  b_.fingerprint = 2;
  b_.Start();
  ElectB();
  Write(20, 1);
  Wait(5);
  EXPECT_EQ(Only().newest.index, b_.index());
}

TEST_F(Shipping, AStepOfTheClockIsRecordedOnce) {
  Start();
  const Position before = Only().newest;
  clock_.JumpWall(-absl::Minutes(5));
  Write(20, 1);
  const std::vector<File> steps = Only().clock_steps;
  ASSERT_EQ(steps.size(), 1u);
  EXPECT_EQ(steps[0].end.index, before.index);
  EXPECT_EQ(steps[0].end.time, before.time);
}

TEST_F(Shipping, AStepForwardIsRecordedWithoutALaterWrite) {
  Start();
  const Position before = Only().newest;
  clock_.AdvanceBy(absl::Minutes(20));
  const absl::Time stepped_at = clock_.Wall();
  clock_.JumpWall(absl::Minutes(5));
  clock_.AdvanceBy(absl::Seconds(3));
  const std::vector<File> steps = Only().clock_steps;
  ASSERT_EQ(steps.size(), 1u);
  EXPECT_EQ(steps[0].end.index, before.index);
  EXPECT_EQ(steps[0].stepped_to - steps[0].end.time, absl::Minutes(5));

  const Timeline timeline = Only();
  const auto end_at = [&](absl::Duration later) {
    return replay::TimeTarget(&timeline, &timeline.generations[0], stepped_at + later)
        .CheckEnd(before);
  };
  EXPECT_THAT(end_at(absl::Minutes(2)), FailsWith(absl::StatusCode::kOutOfRange, "went forward"));
  EXPECT_THAT(end_at(absl::Minutes(6)), Succeeds());
  EXPECT_THAT(end_at(-absl::Minutes(18)), Succeeds());
  EXPECT_NE(replay::ClockDoubt(timeline, before.time - absl::Seconds(1)), "");
  EXPECT_EQ(replay::ClockDoubt(timeline, stepped_at + absl::Minutes(6)), "");
}

TEST_F(Shipping, AClockThatIsSetBackAfterAJumpRefusesNoEarlierTime) {
  Start();
  for (const absl::Duration step : {absl::Hours(1), -absl::Hours(1)}) {
    clock_.AdvanceBy(absl::Seconds(10));
    clock_.JumpWall(step);
  }
  clock_.AdvanceBy(absl::Seconds(3));
  const std::vector<File> steps = Only().clock_steps;
  ASSERT_EQ(steps.size(), 2u);
  for (const File& step : steps) EXPECT_GE(step.stepped_to, step.end.time);
}

TEST_F(Shipping, OneWrongAnswerOfTheStoreBeginsNoGeneration) {
  Start();
  for (const Fault lie : {Fault::kNotFound, Fault::kDataLoss, Fault::kEmptyListing}) {
    for (int nth = 1; nth <= 4; ++nth) {
      bucket_.SetFaults([lie, left = nth](Operation operation, std::string_view) mutable {
        const Operation asked = lie == Fault::kEmptyListing ? Operation::kList : Operation::kOpen;
        return operation == asked && --left == 0 ? lie : Fault::kNone;
      });
      a_.Start();
      Write(1, 5);
      ASSERT_EQ(Only().generations.size(), 1u);
      EXPECT_EQ(Only().newest.index, a_.index());
    }
  }
}

TEST_F(Shipping, ADamagedLastFileStopsAMemberThatHasNoRecordOfItsTimeline) {
  Start();
  a_.archiver.reset();
  b_.archiver.reset();
  bucket_.Set(Only().generations.at(0).logs.back().Name(), "rot");
  StartCopy(4, 1);
  EXPECT_THAT(copy_.status().store_failure, FailsWith(absl::StatusCode::kDataLoss, "delete it"));
  copy_.archiver.reset();
  a_.Start();
  Write(1, 30);
  EXPECT_EQ(Only().generations.back().id.cause, Cause::kGap);
}

TEST_F(Shipping, AMovedDirectoryContinuesTheTimelineOfItsRunningCluster) {
  Start();
  b_.fingerprint = 2;
  b_.Start();
  Write(1, 5);
  ElectB();
  Write(1, 5);
  EXPECT_EQ(Only().newest.index, b_.index());
}

TEST_F(Shipping, ACopiedDirectoryLeavesTheTimelineOfItsIdleOriginal) {
  Start();
  const TimelineId original = Only().id;
  b_.fingerprint = 2;
  b_.Start();
  b_.is_leader = true;
  b_.Apply(RequestEntry(5, 1, 1));
  Wait(20);
  const Catalog catalog = CatalogOf(bucket_);
  const Origin origin = TimelineNamed(catalog, b_.status().timeline).origins.at(0);
  EXPECT_EQ(origin.reason, Origin::Reason::kCopy);
  EXPECT_EQ(origin.parent, original);
  EXPECT_EQ(origin.branch_index, 4u);
  EXPECT_FALSE(catalog.IsSuperseded(*catalog.Find(original)));
}

TEST_F(Shipping, AnIdleOriginalNoticesACopyThatHasItsFingerprint) {
  Start();
  StartCopy(4, 3);
  Wait(90);
  EXPECT_NE(a_.status().timeline, copy_.status().timeline);
  EXPECT_GT(a_.status().gaps, 0u);
}

TEST_F(Shipping, ASuccessorShipsWhatWasLeftWithTheTimesThatItSaw) {
  Start();
  a_.archiver.reset();
  const absl::Time written = clock_.Wall();
  Write(1, 2);
  ElectB();
  Wait(1);
  const Timeline timeline = Only();
  const auto store = bucket_.Open();
  ChainReader reader(store.get(), timeline, timeline.chains.at(0));
  const auto entries = ReadRest(reader).value();
  EXPECT_EQ(entries.back().entry, b_.log.back());
  EXPECT_EQ(entries[entries.size() - 2].time, written);
}

TEST_F(Shipping, TheTimelineBehindAClockThatWasSetBackIsNotInTheFuture) {
  Start();
  Wait(20);
  clock_.JumpWall(-absl::Hours(5));
  Write(1);
  Wait(2);
  const Catalog catalog = CatalogOf(bucket_);
  const Timeline next = TimelineNamed(catalog, a_.status().timeline);
  EXPECT_EQ(next.cause, Cause::kClock);
  EXPECT_LE(next.newest.time, clock_.Wall());
}

TEST_F(Shipping, AFollowerShipsWhatALeaderWithAnImageLacks) {
  Start();
  Fail([](Operation) { return true; });
  Write(5);
  b_.log_first = b_.index() + 1;
  ElectB();
  bucket_.SetFaults(nullptr);
  Write(40, 1);
  EXPECT_EQ(SpansOf(Only()), "2-50+");
  EXPECT_TRUE(b_.status().ships);
  EXPECT_FALSE(a_.status().ships);
}

TEST_F(Shipping, APausedLeaderThatWakesUpDoesNoHarm) {
  Start();
  a_.shipping.Hold(true);
  Write(2);
  a_.has_majority = false;
  ElectB(/*is_paused=*/true);
  Write(5, 3);
  a_.shipping.Hold(false);
  a_.Apply(b_.log[a_.index()]);
  Wait(60);
  EXPECT_EQ(SpansOf(Only()), "2-12+");
}

TEST_F(Shipping, AFollowerStandsInForALeaderThatDoesNotShipAndGivesWayAgain) {
  b_.Start();
  Write(10, 1);
  EXPECT_TRUE(b_.status().ships);
  EXPECT_EQ(Only().spans.at(0).last.index, 11u);
  a_.Start();
  Write(30, 1);
  EXPECT_FALSE(b_.status().ships);
  EXPECT_EQ(Only().spans.at(0).last.index, 41u);
}

TEST_F(Shipping, CopiesOfEveryLengthBeginTheirOwnTimeline) {
  Start();
  const auto before = bucket_.Objects();
  for (const uint64_t own : {1u, 2u, 9u}) {  // it ends before, at and behind the archive
    StartCopy(2, own);
    ExpectOwnTimeline(Cause::kFork, before);
    for (const auto& [name, bytes] : bucket_.Objects()) {
      if (!before.contains(name)) bucket_.Erase(name);
    }
  }
}

TEST_F(Shipping, EqualEmptyEntriesAtTheEndProveNothing) {
  Start();
  ElectB();
  Wait(5);
  const auto before = bucket_.Objects();
  copy_.log = {a_.log[0], a_.log[1], a_.log[2], RequestEntry(4, 1, 1), a_.log[4]};
  copy_.is_leader = true;
  copy_.Start();
  Wait(5);
  ExpectOwnTimeline(Cause::kFork, before);
}

TEST_F(Shipping, AForcedClusterBeginsItsOwnTimelineAndGoesOnWithIt) {
  Start();
  const auto before = bucket_.Objects();
  Options forced;
  forced.forced_new_cluster = true;
  StartCopy(4, 1, forced);
  copy_.Start();
  copy_.Apply(RequestEntry(6, 1, 1));
  Wait(5);
  ExpectOwnTimeline(Cause::kForced, before);
}

TEST_F(Shipping, TheOriginalLeavesATimelineThatItsCopyHasContinued) {
  Start();
  StartCopy(4, 3);
  EXPECT_EQ(SpansOf(Only()), "2-7+");
  Wait(10);
  Write(1, 5);
  EXPECT_NE(a_.status().timeline, copy_.status().timeline);
  EXPECT_EQ(a_.status().archived.index, 5u);
}

TEST_F(Shipping, AnotherClusterNeitherContinuesNorPrunes) {
  Start();
  a_.archiver.reset();
  b_.archiver.reset();
  const auto before = bucket_.Objects();
  copy_.cluster = 0xc2;
  Options options;
  options.retention = options.base_interval = absl::Seconds(10);
  StartCopy(4, 0, options);
  for (uint64_t i = 5; i < 10; ++i) {
    copy_.Apply(RequestEntry(i));
    Wait(20);
  }
  ExpectOwnTimeline(Cause::kFirst, before);
  EXPECT_EQ(SpansOf(CatalogOf(bucket_).timelines.back()), "9-9+");
}

TEST_F(Shipping, ADeadStoreCostsABoundedBacklogAndThenAGap) {
  Options options;
  options.backlog_bytes_max = 1000;
  Start(options);
  Fail([](Operation) { return true; });
  Write(50);
  EXPECT_LE(a_.held_bytes(), 1000u);
  EXPECT_LE(b_.held_bytes(), 1000u);
  EXPECT_GT(a_.status().lag, absl::Seconds(4));
  EXPECT_FALSE(a_.status().store_failure.ok());
  a_.log_first = b_.log_first = 45;
  bucket_.SetFaults(nullptr);
  Wait(30);
  EXPECT_EQ(SpansOf(Only()), "2-4 54-54+");
  EXPECT_EQ(Only().generations.back().id.cause, Cause::kGap);
  EXPECT_TRUE(a_.status().store_failure.ok());
}

TEST_F(Shipping, ABaseThatHangsHoldsUpNoEntry) {
  a_.bulk.Hold(true);
  Start();
  EXPECT_EQ(Only().newest.index, 4u);
  EXPECT_FALSE(a_.status().restorable.has_value());
  a_.bulk.Hold(false);
  Wait(1);
  EXPECT_EQ(a_.backend.use_count(), 1);
  EXPECT_TRUE(a_.status().restorable.has_value());
}

TEST_F(Shipping, BasesFollowByAmountOfLogAndAfterAMissingFile) {
  Options options;
  options.base_log_bytes = 1;
  Start(options);
  Write(static_cast<int>(Only().chains[0].base.bytes / 10), 0);
  Wait(15);
  EXPECT_EQ(Only().chains.size(), 1u);  // a base would hold all of that log
  a_.compacted = a_.revision();
  Wait(2);
  ASSERT_EQ(Only().chains.size(), 2u);
  Write(2, 1);
  bucket_.Erase(Only().generations[0].logs.rbegin()[1].Name());
  Wait(15);
  EXPECT_EQ(Only().chains.size(), 3u);
  EXPECT_TRUE(Only().spans.back().is_open);
}

TEST_F(Shipping, ALongBaseDelaysTheNextOneForTheAmountOfLogButNotForTheInterval) {
  Options options;
  options.base_log_bytes = 1;
  options.base_interval = absl::Seconds(1000);
  Start(options);
  const auto write_and_compact = [&] {
    Write(static_cast<int>(Only().chains[0].base.bytes / 10), 0);
    a_.compacted = a_.revision();
  };
  const auto save_base_in = [&](double seconds) {
    a_.bulk.Hold(true);
    write_and_compact();
    Wait(seconds);
    a_.bulk.Hold(false);
    Wait(1);
    write_and_compact();
  };
  save_base_in(30);
  Wait(300);
  EXPECT_EQ(Only().chains.size(), 2u);
  Wait(400);
  EXPECT_EQ(Only().chains.size(), 3u);
  save_base_in(200);
  Wait(700);
  EXPECT_EQ(Only().chains.size(), 4u);
  Wait(200);
  EXPECT_EQ(Only().chains.size(), 5u);
}

TEST_F(Shipping, ALongPeriodicRestoreTestDelaysNoBase) {
  Options options;
  options.base_log_bytes = 1;
  options.proof_interval = absl::Seconds(100);
  Start(options);
  Write(static_cast<int>(Only().chains[0].base.bytes / 10), 0);
  a_.bulk.Hold(true);
  Wait(130);
  a_.bulk.Hold(false);
  Wait(5);
  ASSERT_EQ(a_.proofs, 2);
  a_.compacted = a_.revision();
  Wait(15);
  EXPECT_EQ(Only().chains.size(), 2u);
}

TEST_F(Shipping, AFullFileGoesAtOnce) {
  Options options;
  options.file_bytes = 4000;  // FakeMember counts 100 bytes for an entry
  Start(options);
  Write(1, 0.06);  // the interval begins anew
  const uint64_t shipped = Only().newest.index;
  Write(28, 0.0001);
  EXPECT_EQ(Only().newest.index, shipped);
  Write(1, 0.0001);
  EXPECT_EQ(Only().newest.index, a_.index());
}

TEST_F(Shipping, NothingIsDeletedWhileListingsOrProofsFail) {
  Options options;
  options.retention = absl::Seconds(60);
  options.base_interval = options.proof_interval = absl::Seconds(15);
  Start(options);
  Write(4, 10);
  Fail([](Operation operation) { return operation == Operation::kList; });
  Write(10, 10);
  EXPECT_EQ(Only().newest.index, a_.index());
  a_.proof_result = absl::DataLossError("the hashes differ");
  Fail([](Operation) { return false; });
  const uint64_t deletions = bucket_.Count(Operation::kDelete);
  EXPECT_EQ(deletions, 0u);
  Write(3, 10);
  EXPECT_FALSE(a_.status().proof_failure.ok());
  const uint64_t first = Only().spans.at(0).first.index;
  Write(10, 10);
  EXPECT_EQ(Only().spans.at(0).first.index, first);
  a_.proof_result = absl::OkStatus();
  Write(10, 10);
  EXPECT_GT(Only().spans.at(0).first.index, first);
}

TEST_F(Shipping, UnfinishedUploadsAreRemovedAlthoughNothingExpires) {
  Start();
  Write(5, 20);
  EXPECT_EQ(bucket_.Count(Operation::kRemoveAbandoned), 1u);
  Wait(3600);
  EXPECT_EQ(bucket_.Count(Operation::kRemoveAbandoned), 2u);
}

TEST_F(Shipping, AProofInTheFutureCausesOneMore) {
  Options options;
  options.proof_interval = absl::Minutes(3);
  Start(options);
  clock_.JumpWall(-absl::Minutes(9));
  Wait(4 * 60);
  EXPECT_EQ(a_.proofs, 2);
}

TEST_F(Shipping, AStopShipsTheRestAndWaitsNoLongerThanItsBound) {
  Start();
  Write(2, 0);
  int finished = 0;
  a_.archiver->Finish([&] { ++finished; });
  Wait(0.02);
  EXPECT_EQ(finished, 1);
  EXPECT_EQ(Only().newest.index, 6u);
  b_.shipping.Hold(true);
  b_.archiver->Finish([&] { ++finished; });
  Wait(3.1);
  EXPECT_EQ(finished, 2);
}

}  // namespace
}  // namespace etcdd::archive
