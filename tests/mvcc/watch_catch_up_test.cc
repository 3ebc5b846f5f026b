// Watches that are behind: slow clients, starts in the past, limits, snapshots.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/watch/catch_up.h"
#include "mvcc/watch/watch_hub.h"
#include "tests/mvcc/watch_fixture.h"

namespace etcdd::mvcc {
namespace {

using etcdserverpb::WatchResponse;
using ::testing::ElementsAre;

TEST_F(WatchHubTest, SlowConsumerFallsBackAndLosesNothing) {  // WATCH-042
  auto slow = NewClient(4);
  auto quick = NewClient();
  Watch(*slow, WatchKey("a"));
  Watch(*quick, WatchKey("a"));
  for (int i = 0; i < 100; ++i) Put("a", absl::StrCat(i));
  RunAll();
  EXPECT_EQ(quick->waiting(), 100u);
  EXPECT_LE(slow->queue_max(), 5u);
  EXPECT_EQ(hub->stats().slow_watchers, 1u);
  slow->stream->RequestProgress();  // must not overtake, so it is not answered
  int next = 0;
  while (slow->waiting() > 0) {
    const WatchResponse response = slow->Read();
    for (const mvccpb::Event& event : response.events()) {
      EXPECT_EQ(event.kv().value(), absl::StrCat(next++));
    }
    RunAll();
  }
  EXPECT_EQ(next, 100);
  EXPECT_EQ(hub->stats().slow_watchers, 0u);
}

TEST_F(WatchHubTest, AMissingPreviousPairOfAnotherKeyCausesNoReadOfHistory) {
  auto watch = WatchKey("b");
  watch.prev_kv = true;
  auto other = NewClient();
  Watch(*other, WatchKey("z"));
  for (const char* key : {"a", "b", "c"}) Put(key, "1");
  watch.start_revision = Txn({{"a", "2"}}, /*prev_in_memory=*/false);
  Put("b", "2");
  Txn({{"c", "2"}}, /*prev_in_memory=*/false);
  auto client = NewClient();
  Watch(*client, watch);
  RunAll();
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT b=2@6 was 1"));
  EXPECT_EQ(store.scans(), 0);

  watch.key = "c";
  Watch(*client, watch);
  RunAll();
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT c=2@7 was 1"));
  EXPECT_GT(store.scans(), 0);
}

TEST_F(WatchHubTest, ParkedWatchCostsNoWork) {
  auto slow = NewClient(1);
  Watch(*slow, WatchKey("a"));
  Put("a", "1");
  Put("a", "2");
  RunAll();
  EXPECT_EQ(apply.posted_count(), 0u);  // nobody polls
  EXPECT_EQ(apply.timer_count(), 0u);
}

TEST_F(WatchHubTest, ThePastWaitsForMemory) {
  for (int i = 0; i < 3; ++i) Put("a", "old");
  has_room = false;
  std::vector<std::unique_ptr<Client>> behind;
  for (int i = 0; i < 10; ++i) {
    behind.push_back(NewClient());
    Watch(*behind.back(), WatchKey("a", 2));
  }
  const auto served = [&behind] {
    return std::count_if(behind.begin(), behind.end(),
                         [](const auto& client) { return client->waiting() > 0; });
  };
  const auto live = NewClient();
  Watch(*live, WatchKey("b"));
  Put("b", "new");
  EXPECT_EQ(live->waiting(), 1u);
  clock.AdvanceBy(kCatchUpRoomInterval * (kCatchUpRoomLooks - 2));
  EXPECT_EQ(served(), 0);
  clock.AdvanceBy(kCatchUpRoomInterval * 2);
  EXPECT_EQ(served(), 1);  // so that nobody waits for ever
  has_room = true;
  clock.AdvanceBy(kCatchUpRoomInterval);
  EXPECT_EQ(served(), 10);
  for (const auto& client : behind) {
    EXPECT_THAT(RevisionsOf(client->Read()), ElementsAre(2, 3, 4));
  }
}

TEST_F(WatchHubTest, RestoreContinuesWatches) {  // WATCH-044
  auto client = NewClient();
  Watch(*client, WatchKey("a"));
  Watch(*client, WatchKey("a", 6));
  Put("a", "2");
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=2@2"));
  // Revisions 3 to 7 arrive as a snapshot.
  for (int i = 3; i <= 7; ++i) (void)store.Apply({{"a", absl::StrCat(i)}});
  hub->OnRestore(7);
  hub->CheckInvariants();
  client->stream->RequestProgress();
  RunAll();
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=3@3", "PUT a=4@4", "PUT a=5@5",
                                                    "PUT a=6@6", "PUT a=7@7"));
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=6@6", "PUT a=7@7"));
  Put("a", "8");
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=8@8"));
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=8@8"));
}

TEST_F(WatchHubTest, RestorePastACompactionEndsWatches) {  // WATCH-044
  auto client = NewClient();
  Watch(*client, WatchKey("a"));
  Watch(*client, WatchKey("a", 9));
  for (int i = 2; i <= 7; ++i) (void)store.Apply({{"a", absl::StrCat(i)}});
  Compact(6);
  hub->OnRestore(7);
  RunAll();
  const WatchResponse response = client->Read();
  EXPECT_TRUE(response.canceled());
  EXPECT_EQ(response.watch_id(), 0);
  EXPECT_EQ(response.compact_revision(), 6);
  Put("a", "8");
  Put("a", "9");  // the future watch gets nothing older
  EXPECT_THAT(EventsOf(client->Read()), ElementsAre("PUT a=9@9"));
  EXPECT_EQ(client->waiting(), 0u);
}

TEST_F(WatchHubTest, BrokenHistoryIsReported) {
  Put("a", "1");
  auto batch = store.backend()->NewBatch();
  batch->Put(Bucket::kKey, EncodeRevision({2, 5}), "\xff not a record");
  ASSERT_TRUE(store.backend()->Write(*batch).ok());
  auto client = NewClient();
  Watch(*client, WatchKey("a", 1));
  RunAll();
  EXPECT_TRUE(absl::IsDataLoss(failure)) << failure;
  EXPECT_EQ(client->waiting(), 0u);
  failure = absl::OkStatus();
}

// Small limits, so that a few events reach them.
class SmallWatchHubTest : public WatchHubTest {
 protected:
  SmallWatchHubTest() : WatchHubTest(Options()) {}
  static WatchHubOptions Options() {
    WatchHubOptions options;
    options.ring_revisions_max = 8;
    options.catch_up_revisions_max = 5;
    options.catch_up_response_bytes_max = 400;
    options.catch_up_watchers_max = 3;
    options.fragment_bytes = 200;
    return options;
  }
};

TEST_F(SmallWatchHubTest, HistoryComesInPieces) {  // WATCH-027
  for (int i = 2; i <= 13; ++i) Put("a", absl::StrCat(i));
  auto client = NewClient();
  Watch(*client, WatchKey("a", 2));
  RunAll();
  std::vector<int> sizes;
  int next = 2;
  while (client->waiting() > 0) {
    const WatchResponse response = client->Read();
    sizes.push_back(response.events_size());
    for (const int64_t revision : RevisionsOf(response)) EXPECT_EQ(revision, next++);
    EXPECT_EQ(response.header().revision(), next - 1);
  }
  EXPECT_EQ(next, 14);
  EXPECT_THAT(sizes, ElementsAre(5, 5, 2));
}

TEST_F(SmallWatchHubTest, LongPiecesEndBetweenRevisions) {
  const std::string value(150, 'v');
  for (int i = 0; i < 3; ++i) Txn({{"a", value}, {"b", value}});
  auto client = NewClient();
  Watch(*client, WatchRange("a", "z", 2));
  RunAll();
  std::vector<int> sizes;
  while (client->waiting() > 0) sizes.push_back(client->Read().events_size());
  EXPECT_THAT(sizes, ElementsAre(4, 2));
}

TEST_F(SmallWatchHubTest, ManyWatchesShareTheWork) {
  for (int i = 2; i <= 30; ++i) Put("a", absl::StrCat(i));
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 20; ++i) {
    clients.push_back(NewClient());
    Watch(*clients.back(), WatchKey("a", 1 + i));
  }
  RunAll();
  for (int i = 0; i < 20; ++i) {
    int64_t next = std::max(2, 1 + i);
    while (clients[static_cast<size_t>(i)]->waiting() > 0) {
      for (const int64_t revision : RevisionsOf(clients[static_cast<size_t>(i)]->Read())) {
        EXPECT_EQ(revision, next++);
      }
    }
    EXPECT_EQ(next, 31);
  }
  EXPECT_EQ(hub->stats().slow_watchers, 0u);
}

TEST_F(SmallWatchHubTest, SlowConsumerGoesOnFromHistory) {
  auto client = NewClient(2);
  Watch(*client, WatchKey("a"));
  for (int i = 2; i <= 40; ++i) Put("a", absl::StrCat(i));  // far more than the ring holds
  int64_t next = 2;
  while (client->waiting() > 0) {
    for (const int64_t revision : RevisionsOf(client->Read())) {
      EXPECT_EQ(revision, next++);
    }
    RunAll();
  }
  EXPECT_EQ(next, 41);
}

TEST_F(SmallWatchHubTest, SlowConsumerOvertakenByCompactionIsTold) {  // WATCH-019
  auto client = NewClient(2);
  Watch(*client, WatchKey("a"));
  for (int i = 2; i <= 40; ++i) Put("a", absl::StrCat(i));
  Compact(38);
  RunAll();
  EXPECT_EQ(client->Read().events(0).kv().mod_revision(), 2);
  EXPECT_EQ(client->Read().events(0).kv().mod_revision(), 3);
  RunAll();
  const WatchResponse response = client->Read();
  EXPECT_TRUE(response.canceled());
  EXPECT_EQ(response.compact_revision(), 38);
  EXPECT_EQ(client->waiting(), 0u);
}

TEST_F(SmallWatchHubTest, FragmentsOnRequestOnly) {  // WATCH-040, WATCH-041
  auto fragment = WatchRange("a", "z");
  fragment.fragment = true;
  const std::string value(60, 'v');
  for (const int64_t start : {int64_t{0}, int64_t{2}}) {
    fragment.start_revision = start;
    auto client = NewClient();
    Watch(*client, fragment);
    Watch(*client, WatchRange("a", "z", start));
    if (start == 0) Txn({{"a", value}, {"b", value}, {"c", std::string(300, 'v')}, {"d", value}});
    RunAll();
    std::vector<int> sizes;
    WatchResponse response;
    do {
      response = client->Read();
      EXPECT_EQ(response.watch_id(), 0);
      EXPECT_EQ(response.header().revision(), 2);
      sizes.push_back(response.events_size());
      if (response.events_size() > 1) {
        EXPECT_LT(response.ByteSizeLong(), 200u);
      }
    } while (response.fragment());
    EXPECT_THAT(sizes, ElementsAre(2, 1, 1));
    response = client->Read();
    EXPECT_EQ(response.watch_id(), 1);
    EXPECT_EQ(response.events_size(), 4);
    EXPECT_FALSE(response.fragment());
  }
}

TEST_F(SmallWatchHubTest, OneLongEventIsNotSplit) {  // WATCH-040
  auto fragment = WatchKey("a");
  fragment.fragment = true;
  auto client = NewClient();
  Watch(*client, fragment);
  Put("a", std::string(1000, 'v'));
  const WatchResponse response = client->Read();
  EXPECT_EQ(response.events_size(), 1);
  EXPECT_FALSE(response.fragment());
}

TEST_F(WatchHubTest, WatchesFromManyRevisionsAreServedInShortPieces) {
  constexpr int kRevisions = 400;
  constexpr int kWatches = 100;
  for (int i = 0; i < kRevisions; ++i) Put("a", std::string(1000, 'v'));
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < kWatches; ++i) {
    clients.push_back(NewClient());
    Watch(*clients.back(), WatchKey("a", 2 + i));
  }
  RunAll();
  // Alone, each would get one response. The first piece has ended where all had begun, or earlier.
  const std::vector<int64_t> first = RevisionsOf(clients.front()->Read());
  EXPECT_LT(first.size(), size_t{kWatches});
  EXPECT_LE(clients.front()->waiting(), 2u) << "from there on they share their responses";
  for (int i = 0; i < kWatches; ++i) {
    int64_t next = i == 0 ? first.back() + 1 : 2 + i;
    while (clients[i]->waiting() > 0) {
      for (const int64_t revision : RevisionsOf(clients[i]->Read())) EXPECT_EQ(revision, next++);
    }
    EXPECT_EQ(next, store.revision() + 1);
  }
}

}  // namespace
}  // namespace etcdd::mvcc
