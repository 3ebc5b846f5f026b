// Entry N is of second N. The retention is 1000 s, and bases come every 250 s.

#include "server/backup/archive/shipping/retention.h"

#include <gtest/gtest.h>

#include "server/backup/archive/expiry.h"
#include "tests/server/backup/archive/history.h"
#include "tests/support/fake_clock.h"

namespace etcdd::archive {
namespace {

class Expiry : public ::testing::Test {
 protected:
  // Bases at 1, 251, 501, 751 and 1001.
  void Write(bool second_is_proved = true) {
    history_.Log(1, 1);
    for (uint64_t base = 1; base <= 1001; base += 250) {
      history_.Base(base, base != 251 || second_is_proved);
      history_.Log(base + 1, base + 250);
    }
    clock_.AdvanceBy(absl::Seconds(1251));
  }
  Retention Start() { return Retention(&clock_, absl::Seconds(1000), absl::Seconds(250)); }
  std::string SpansAfter(Retention& retention) {
    const Catalog catalog = CatalogOf(bucket_);
    std::set<std::string> whole;
    for (const Chain& chain : catalog.timelines.back().chains) {
      if (chain.base.end.index != unread_) whole.insert(chain.base.Name());
    }
    for (const std::string& name : retention.Expired(catalog, catalog.timelines.back(), whole)) {
      bucket_.Erase(name);
      EXPECT_TRUE(CatalogOf(bucket_).timelines.back().gaps.empty()) << name;
    }
    return SpansOf(CatalogOf(bucket_).timelines.back());
  }

  testing::FakeClock clock_;
  objects::MemoryBucket bucket_;
  History history_{&bucket_};
  uint64_t unread_ = 0;  // the index of a base
};

TEST_F(Expiry, TheBaseBeforeTheWindowStays) {
  Write();
  Retention retention = Start();
  EXPECT_EQ(SpansAfter(retention), "251-1251+");
  clock_.AdvanceBy(absl::Seconds(249));
  EXPECT_EQ(SpansAfter(retention), "251-1251+");
  clock_.AdvanceBy(absl::Hours(1000));
  EXPECT_EQ(SpansAfter(retention), "1001-1251+");
}

TEST_F(Expiry, ABaseWithoutAProofReplacesNone) {
  Write(/*second_is_proved=*/false);
  Retention retention = Start();
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
}

TEST_F(Expiry, ABaseThatWasNotReadReplacesNone) {
  Write();
  unread_ = 251;
  Retention retention = Start();
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
}

TEST_F(Expiry, TheLastBaseThatWasReplayedStaysUntilANewerOneIsReplayed) {
  history_.Log(1, 1);
  File newest;
  for (uint64_t base = 1; base <= 1001; base += 250) {
    history_.Prove(newest = history_.Base(base), /*is_only_read=*/base > 251);
    history_.Log(base + 1, base + 250);
  }
  Retention retention = Start();
  clock_.AdvanceBy(absl::Hours(1000));
  const auto bases_after_expiry = [&] {
    const Catalog catalog = CatalogOf(bucket_);
    const Timeline& timeline = catalog.timelines[0];
    EXPECT_TRUE(WriteRetentionMark(*bucket_.Open(), timeline, timeline.chains.back()).ok());
    for (const auto& name : retention.Expired(catalog, catalog.timelines[0], {newest.Name()})) {
      bucket_.Erase(name);
    }
    const Catalog rest = CatalogOf(bucket_);
    for (const Gap& gap : rest.timelines[0].gaps) EXPECT_EQ(gap.kind, Gap::Kind::kExpired);
    std::vector<uint64_t> bases;
    for (const Chain& chain : rest.timelines[0].chains) bases.push_back(chain.base.end.index);
    return bases;
  };
  EXPECT_EQ(bases_after_expiry(), (std::vector<uint64_t>{251, 1001}));
  history_.Prove(newest);
  EXPECT_EQ(bases_after_expiry(), std::vector<uint64_t>{1001});
}

TEST_F(Expiry, AParentGoesOnlyIfItHasEndedAndItsOwnRetentionHasPassed) {
  Write();
  History parent(&bucket_, 1, Cause::kFirst, /*timeline=*/0);
  const auto stays = [&](Origin::Reason reason, int retention_seconds, uint64_t last_index) {
    parent.Log(1, 10);
    parent.Record(Origin::Reason::kFirst, nullptr, absl::Seconds(retention_seconds));
    const Origin origin = history_.Record(reason, &parent);
    parent.Log(1, last_index);
    Retention retention = Start();
    const Catalog catalog = CatalogOf(bucket_);
    const Timeline& own = *catalog.Find(origin.timeline);
    const auto expired = retention.Expired(catalog, own, {own.chains[1].base.Name()});
    bucket_.Erase(origin.Name());
    for (const std::string& name : NamesOf(*catalog.Find(*origin.parent))) bucket_.Erase(name);
    return !expired.at(0).starts_with(origin.parent->Name());
  };
  EXPECT_FALSE(stays(Origin::Reason::kRestore, 1000, 10));
  EXPECT_TRUE(stays(Origin::Reason::kRestore, 5000, 10));
  EXPECT_TRUE(stays(Origin::Reason::kRestore, 1000, 11));
  EXPECT_TRUE(stays(Origin::Reason::kCopy, 1000, 10));
}

TEST_F(Expiry, ATimelineIsNoOlderThanTheEndOfItsParent) {
  Retention retention = Start();
  Write();
  History parent(&bucket_, 1, Cause::kFirst, /*timeline=*/0);
  parent.Log(1, 1200);
  parent.Record(Origin::Reason::kFirst, nullptr, absl::Seconds(1000));
  const Origin origin = history_.Record(Origin::Reason::kClock, &parent);
  const Catalog catalog = CatalogOf(bucket_);
  const Timeline& own = *catalog.Find(origin.timeline);
  const std::set<std::string> whole = {own.chains[1].base.Name()};
  EXPECT_TRUE(retention.Expired(catalog, own, whole).empty());
  clock_.AdvanceBy(absl::Seconds(949));
  EXPECT_TRUE(retention.Expired(catalog, own, whole).at(0).starts_with(origin.parent->Name()));
}

TEST_F(Expiry, AJumpOfTheClockStopsItForOneRetention) {
  Write();
  Retention retention = Start();
  clock_.JumpWall(absl::Seconds(100));
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
  clock_.AdvanceBy(absl::Seconds(999));
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(SpansAfter(retention), "1001-1251+");
}

TEST_F(Expiry, ASuccessorWhoseClockIsAheadDeletesNoSooner) {
  Write();
  clock_.JumpWall(absl::Seconds(-100));
  Retention retention = Start();
  retention.OnTakeover(Second(1100));
  clock_.AdvanceBy(absl::Seconds(100));
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
  clock_.AdvanceBy(absl::Seconds(51));
  EXPECT_EQ(SpansAfter(retention), "251-1251+");
}

TEST_F(Expiry, AJumpBeforeTheStartDoesNotCount) {
  Write();
  clock_.JumpWall(absl::Hours(1000));
  Retention retention = Start();
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
}

}  // namespace
}  // namespace etcdd::archive
