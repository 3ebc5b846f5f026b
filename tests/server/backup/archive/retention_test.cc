// Entry N is of second N. The retention is 1000 s, and bases come every 250 s.

#include "server/backup/archive/shipping/retention.h"

#include <gtest/gtest.h>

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
    for (const File& file : retention.Expired(CatalogOf(bucket_).timelines.back())) {
      bucket_.Erase(file.Name());
      EXPECT_TRUE(CatalogOf(bucket_).timelines.back().gaps.empty()) << file.Name();
    }
    return SpansOf(CatalogOf(bucket_).timelines.back());
  }

  testing::FakeClock clock_;
  objects::MemoryBucket bucket_;
  History history_{&bucket_};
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

TEST_F(Expiry, AJumpBeforeTheStartDoesNotCount) {
  Write();
  clock_.JumpWall(absl::Hours(1000));
  Retention retention = Start();
  EXPECT_EQ(SpansAfter(retention), "1-1251+");
}

}  // namespace
}  // namespace etcdd::archive
