#include "server/daemon/health/recent_events.h"

#include "gtest/gtest.h"

namespace etcdd::server {
namespace {

TEST(RecentEventsTest, EventsCountForAnHour) {
  base::Histogram syncs({1, 2});
  RecentEvents events(&syncs, absl::ZeroDuration());
  syncs.Observe(30);
  events.Update({absl::Minutes(1), /*leaders_seen=*/1, /*term=*/7, /*disk_stalls=*/3});
  syncs.Observe(1.5);
  syncs.Observe(1.5);
  events.Update({absl::Minutes(59), 2, 7, 4});  // the same leader again
  events.Update({absl::Minutes(60), 3, 9, 4});
  EXPECT_EQ(events.Sum().elections(), 1U);
  EXPECT_EQ(events.Sum().disk_stalls(), 4U);
  EXPECT_EQ(events.Sum().slowest_sync_seconds(), 30);
  events.Update({absl::Minutes(62), 3, 9, 4});
  EXPECT_EQ(events.Sum().disk_stalls(), 1U);
  EXPECT_EQ(events.Sum().slowest_sync_seconds(), 2);
  EXPECT_EQ(events.Sum().uptime_seconds(), 62 * 60);
}

}  // namespace
}  // namespace etcdd::server
