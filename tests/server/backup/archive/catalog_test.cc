// What a listing says can be restored, and what a reader then gets.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/backup/archive/shipping/merger.h"
#include "server/backup/replay/recovery_target.h"
#include "server/backup/replay/time_target.h"
#include "server/backup/replay/timeline_choice.h"
#include "server/base/random.h"
#include "tests/server/backup/archive/history.h"

namespace etcdd::archive {
namespace {

using replay::RecoveryTarget;
using ::testing::HasSubstr;
using Indexes = std::vector<uint64_t>;

// The bases that a restore of the moment tries, in their order.
Indexes BasesFor(const Timeline& timeline, const RecoveryTarget& target) {
  Indexes bases;
  for (const Chain* chain : ChainsTo(timeline, target)) bases.push_back(chain->base.end.index);
  return bases;
}

class Listing : public ::testing::Test {
 protected:
  Timeline Newest() const { return CatalogOf(bucket_).timelines.back(); }
  // The oldest chain has the entries of `history` up to `last`.
  void ExpectEntries(const History& history, uint64_t last) {
    const Timeline timeline = Newest();
    ChainReader reader(store_.get(), timeline, timeline.chains.front());
    const auto entries = ReadRest(reader);
    ASSERT_THAT(entries, Succeeds());
    ASSERT_EQ(entries->size(), last - timeline.chains.front().base.end.index);
    EXPECT_EQ(entries->back().digest, history.At(last).digest);
  }
  Merger::Outcome Round(Merger& merger, int second) {
    return merger.Round(Newest(), absl::Seconds(second), ++merge_tag_);
  }
  Merger NewMerger() { return Merger(store_.get(), {4, 1 << 20, absl::Seconds(30)}); }

  objects::MemoryBucket bucket_;
  const std::unique_ptr<objects::ObjectStore> store_ = bucket_.Open();
  History history_{&bucket_};
  uint32_t merge_tag_ = 1000;
};

TEST_F(Listing, MomentsLeadToTheNewestBaseBeforeThem) {
  history_.Log(1, 10);
  history_.Base(4);
  history_.Log(11, 20);
  history_.Base(15);
  bucket_.Set("notes.txt", "x");
  const Timeline timeline = Newest();
  EXPECT_EQ(SpansOf(timeline), "4-20+");
  EXPECT_EQ(CatalogOf(bucket_).foreign.size(), 1u);
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfRevision(3)), Indexes());
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfRevision(14)), Indexes{4});
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfRevision(16)), (Indexes{15, 4}));
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfRevision(21)), Indexes());
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfTime(Second(3))), Indexes());
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfTime(Second(9999))), (Indexes{15, 4}));
  ExpectEntries(history_, 20);
}

TEST_F(Listing, MissingFilesAndLostEntriesAreGaps) {
  history_.Log(1, 10);
  history_.Base(1);
  history_.Log(21, 30);
  history_.Base(25);
  History later(&bucket_, 50, Cause::kGap);
  later.Log(50, 60);
  EXPECT_EQ(SpansOf(Newest()), "1-10 25-30");
  later.Base(55);
  const Timeline timeline = Newest();
  EXPECT_EQ(SpansOf(timeline), "1-10 25-30 55-60+");
  ASSERT_EQ(timeline.gaps.size(), 2u);
  EXPECT_EQ(timeline.gaps[0].kind, Gap::Kind::kFilesMissing);
  EXPECT_EQ(timeline.gaps[1].kind, Gap::Kind::kNotShipped);
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfTime(Second(11))), Indexes());
  EXPECT_EQ(BasesFor(timeline, RecoveryTarget::OfRevision(54)), Indexes());
}

TEST_F(Listing, TimelineBehindAGapClosesTheOneBefore) {
  history_.Log(1, 10);
  history_.Base(1);
  History next(&bucket_, 50, Cause::kGap, /*timeline=*/2);
  next.Log(50, 60);
  next.Base(50);
  next.Record(Origin::Reason::kGap, &history_);
  const Catalog catalog = CatalogOf(bucket_);
  ASSERT_EQ(catalog.timelines.size(), 2u);
  EXPECT_EQ(BasesFor(catalog.timelines[0], RecoveryTarget::OfTime(Second(20))), Indexes());
  ASSERT_EQ(catalog.timelines[1].gaps.size(), 1u);
  EXPECT_EQ(catalog.timelines[1].gaps[0].after.index, 10u);
}

TEST_F(Listing, ATimeLongAfterTheLastHeartbeatIsNotKnown) {
  history_.Log(1, 10);
  history_.Base(1);
  history_.Record(Origin::Reason::kFirst, nullptr);
  const RecoveryTarget target = RecoveryTarget::OfTime(Second(500));
  EXPECT_THAT(replay::Refusal(Newest(), target),
              FailsWith(absl::StatusCode::kOutOfRange, "later writes may be missing"));
  EXPECT_EQ(BasesFor(Newest(), target), Indexes());
  history_.Heartbeat(10, Second(450));
  EXPECT_EQ(BasesFor(Newest(), target), Indexes{1});
  EXPECT_TRUE(MayLackWrites(Newest(), history_.At(10), target));
  history_.Heartbeat(10, Second(510));
  EXPECT_FALSE(MayLackWrites(Newest(), history_.At(10), target));
}

// The first timeline has the revisions 1 to 10. The second began at second 45, and has 50 to 60.
class Choice : public Listing {
 protected:
  Choice() {
    history_.Log(1, 10);
    history_.Base(1);
    second_.Log(50, 60);
    second_.Base(50);
  }
  // The second in which the timeline began, or the error.
  std::string Chosen(const RecoveryTarget& target) {
    const Catalog catalog = CatalogOf(bucket_);
    replay::Timelines all;
    for (const Timeline& one : catalog.timelines) all.push_back(&one);
    const auto chosen = replay::ChooseTimeline(all, target, Second(100));
    return chosen.ok() ? absl::StrCat((*chosen)->id.tag) : std::string(chosen.status().message());
  }

  History second_{&bucket_, 50, Cause::kFork, /*timeline=*/45};
};

TEST_F(Choice, UnrelatedTimelinesMustBeChosenWhereBothExisted) {
  EXPECT_THAT(Chosen({}), HasSubstr("Choose with --timeline"));
  EXPECT_THAT(Chosen(RecoveryTarget::OfTime(Second(55))), HasSubstr("Choose with --timeline"));
  EXPECT_THAT(Chosen(RecoveryTarget::OfRevision(5)), HasSubstr("Choose with --timeline"));
  EXPECT_EQ(Chosen(RecoveryTarget::OfTime(Second(5))), "1");
  EXPECT_EQ(Chosen(RecoveryTarget::OfRevision(55)), "45");
}

TEST_F(Choice, ARestoreTakesThePlaceOfItsParentUnlessThatGoesOn) {
  second_.Record(Origin::Reason::kRestore, &history_, absl::Hours(1), /*revision=*/5);
  EXPECT_EQ(Chosen({}), "45");
  EXPECT_EQ(Chosen(RecoveryTarget::OfTime(Second(8))), "1");
  EXPECT_EQ(Chosen(RecoveryTarget::OfRevision(5)), "1");
  EXPECT_THAT(Chosen(RecoveryTarget::OfRevision(6)), HasSubstr("perhaps with other data"));
  history_.Heartbeat(10, Second(70));
  EXPECT_THAT(Chosen({}), HasSubstr("Choose with --timeline"));
}

TEST_F(Choice, ACopyNeverTakesThePlaceOfItsParent) {
  second_.Record(Origin::Reason::kCopy, &history_, absl::Hours(1), /*revision=*/10);
  EXPECT_THAT(Chosen({}), HasSubstr("Choose with --timeline"));
  EXPECT_EQ(Chosen(RecoveryTarget::OfRevision(10)), "1");
}

TEST_F(Choice, ATimelineThatEndedInTheFutureGivesWayToItsChild) {
  history_.Heartbeat(10, Second(99'999));
  second_.Record(Origin::Reason::kClock, &history_);
  EXPECT_EQ(Chosen({}), "45");
  EXPECT_EQ(Chosen(RecoveryTarget::OfTime(Second(55))), "45");
}

// The member with the wrong clock uploads until it notices the child.
TEST_F(Choice, ATimeThatAWrongClockHasSkippedIsRefusedAlsoIfTheParentWentOn) {
  ArchivedEntry ahead = history_.Entries(10, 10).front();
  ahead.time = Second(99'999);
  history_.Heartbeat(10, ahead.time);
  const Origin origin = second_.Record(Origin::Reason::kClock, &history_);
  const auto step_at = [&](absl::Time time, const ArchivedEntry& next) {
    const Catalog catalog = CatalogOf(bucket_);
    const Timeline* parent = catalog.Find(origin.parent.value_or(TimelineId()));
    return replay::TimeTarget(parent, &parent->generations.front(), time)
        .StepFor(next, history_.At(next.entry.index - 1));
  };
  EXPECT_THAT(step_at(Second(55), ahead),
              FailsWith(absl::StatusCode::kOutOfRange, "clock went back"));
  history_.Log(11, 12);
  EXPECT_THAT(step_at(Second(55), ahead),
              FailsWith(absl::StatusCode::kOutOfRange, "clock went back"));
  EXPECT_THAT(step_at(Second(8) + absl::Milliseconds(500), history_.Entries(9, 9).front()),
              Succeeds());
}

TEST_F(Choice, TimelinesThatNameEachOtherEndTheSearch) {
  second_.Record(Origin::Reason::kMerge, &history_);
  history_.Record(Origin::Reason::kMerge, &second_);
  EXPECT_THAT(Chosen({}), HasSubstr("Choose with --timeline"));
  EXPECT_THAT(Chosen(RecoveryTarget::OfTime(Second(0))), HasSubstr("before the oldest base"));
}

TEST_F(Listing, FilesOfACopyThatRanBesideItsOriginalAreLeftAside) {
  history_.Log(1, 10);
  history_.Base(1);
  History copy = history_;
  copy.ForkAt(11);
  copy.Log(11, 15);
  history_.Log(11, 12);
  history_.Log(13, 20);
  ExpectEntries(history_, 20);
}

TEST_F(Listing, ReaderNamesAFileOfAnotherHistory) {
  history_.Log(1, 10);
  history_.Base(1);
  History copy = history_;
  copy.ForkAt(5);
  const File other = copy.Log(8, 20);
  const Timeline timeline = Newest();
  ChainReader reader(store_.get(), timeline, timeline.chains.front());
  EXPECT_THAT(ReadRest(reader), FailsWith(absl::StatusCode::kDataLoss, other.Name()));
}

TEST_F(Listing, ReaderFindsEntriesThatWereMergedMeanwhile) {
  history_.Base(1);
  const File parts[] = {history_.Log(1, 3), history_.Log(4, 6), history_.Log(7, 9)};
  const Timeline timeline = Newest();
  ChainReader reader(store_.get(), timeline, timeline.chains.front());
  ASSERT_THAT(reader.Next(), Succeeds());
  for (const File& part : parts) bucket_.Erase(part.Name());
  EXPECT_THAT(reader.Next(), FailsWith(absl::StatusCode::kDataLoss, parts[1].Name()));
  history_.Log(1, 9, /*level=*/1);
  EXPECT_EQ(ReadRest(reader).value().size(), 6u);
}

TEST_F(Listing, PartsStayForTheGraceAndWhileTheMergedFileIsDamaged) {
  history_.Base(1);
  for (uint64_t i = 1; i <= 8; ++i) history_.Log(i, i);
  Merger merger = NewMerger();
  Round(merger, 0);
  Round(merger, 1);
  Round(merger, 30);
  const Generation merged = Newest().generations[0];
  ASSERT_EQ(merged.logs.size(), 2u);
  EXPECT_EQ(merged.spare_logs.size(), 8u);
  bucket_.Set(merged.logs[0].Name(), "rot");
  EXPECT_EQ(Round(merger, 31).damage.size(), 1u);
  EXPECT_EQ(Newest().generations[0].spare_logs.size(), 4u);
  EXPECT_FALSE(Round(merger, 99).has_more);
  ExpectEntries(history_, 8);
}

// Two shippers overlap, two mergers work from old listings, and each call may be their last.
TEST_F(Listing, NoOrderOfShippersAndMergersLosesAnEntry) {
  const auto random = base::NewSeededRandom(1);
  history_.Base(1);
  history_.Log(1, 2);
  uint64_t ends[] = {2, 2};
  Merger mergers[] = {NewMerger(), NewMerger()};
  std::vector<Timeline> listings = {Newest(), Newest()};
  for (int step = 0; step < 120 && !HasFailure(); ++step) {
    const size_t who = random->Uniform(2);
    if (random->Uniform(3) == 0) ends[who] = std::max(ends[0], ends[1]);
    const uint64_t first = ends[who] + 1;
    history_.Log(first, ends[who] += 1 + random->Uniform(3));
    bucket_.SetFaults([&](objects::Operation, std::string_view) {
      return random->Uniform(30) == 0 ? objects::Fault::kLoseAnswer : objects::Fault::kNone;
    });
    EXPECT_THAT(mergers[who].Round(listings[who], absl::Seconds(10 * step), ++merge_tag_).damage,
                ::testing::IsEmpty());
    bucket_.SetFaults(nullptr);
    listings[who] = Newest();
    ExpectEntries(history_, std::max(ends[0], ends[1]));
  }
  for (int round = 0; Round(mergers[0], 9999 + 60 * round).has_more; ++round) ASSERT_LT(round, 20);
  ExpectEntries(history_, std::max(ends[0], ends[1]));
  EXPECT_LT(bucket_.Objects().size(), 20u);
}

}  // namespace
}  // namespace etcdd::archive
