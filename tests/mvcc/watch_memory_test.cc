// What long revisions and long records make the hub hold.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/watch/catch_up.h"
#include "mvcc/watch/history_chunk.h"
#include "mvcc/watch/watch_hub.h"
#include "server/base/reply.h"
#include "tests/mvcc/watch_fixture.h"

namespace etcdd::mvcc {
namespace {

using etcdserverpb::WatchResponse;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr int kKeys = 100;
constexpr size_t kValueBytes = 1000;
constexpr size_t kPartBytes = 5000;
constexpr size_t kResponseBytes = 50'000;

// Keeps what it is sent as it comes.
class PieceSink : public WatchSink {
 public:
  bool Send(std::string_view head, const base::Bytes& events) override {
    base::Reply response = std::string(head);
    if (!events.empty()) response.AppendPiece(events);
    return SendReply(std::move(response));
  }
  bool SendReply(base::Reply response) override {
    last = std::move(response);
    return true;
  }
  size_t copies() const override { return copies_made; }

  std::vector<const void*> Pieces() const {
    std::vector<const void*> pieces;
    pieces.reserve(last.records().size());
    for (const auto& record : last.records()) pieces.push_back(record.bytes.view().data());
    return pieces;
  }
  WatchResponse Parsed() const {
    WatchResponse response;
    EXPECT_TRUE(response.ParseFromString(last.ToString()));
    return response;
  }

  base::Reply last;
  size_t copies_made = 1;
};

class WatchMemoryTest : public WatchHubTest {
 protected:
  WatchMemoryTest() : WatchHubTest(Options()) {
    for (int i = 0; i < kKeys; ++i) Put(Key(i), Value(i));
  }
  static WatchHubOptions Options() {
    WatchHubOptions options;
    options.ring_bytes_max = 20'000;
    options.history_read_bytes_max = kPartBytes;
    options.fragment_bytes = kPartBytes;
    options.response_bytes_max = kResponseBytes;
    return options;
  }
  static std::string Key(int number) { return absl::StrCat("k", 1000 + number); }
  static std::string Value(int number) { return Key(number) + std::string(kValueBytes, 'v'); }

  // The first `keys`, with previous pairs.
  static WatchCreate WithPrev(int keys, bool fragment, int64_t start = 0) {
    WatchCreate create = WatchRange(Key(0), Key(keys), start);
    create.prev_kv = true;
    create.fragment = fragment;
    return create;
  }
  int64_t DeleteAll(bool prev_in_memory = true) {
    std::vector<ModelStore::Op> ops;
    ops.reserve(kKeys);
    for (int i = 0; i < kKeys; ++i) ops.push_back({Key(i), std::nullopt});
    const int64_t revision = Txn(ops, prev_in_memory);
    RunAll();
    return revision;
  }
  WatchResponse Next(Client& client) {
    RunAll();
    return client.Read();
  }
  // Reads the deletion of the first `keys`, whole or in fragments.
  void ExpectDeletion(Client& client, int keys) {
    int next = 0;
    std::optional<int64_t> header;
    for (bool more = true; more;) {
      const WatchResponse response = Next(client);
      if (!header.has_value()) header = response.header().revision();
      EXPECT_EQ(response.header().revision(), header);
      for (const mvccpb::Event& event : response.events()) {
        EXPECT_EQ(event.prev_kv().value(), Value(next++));
      }
      more = response.fragment();
    }
    EXPECT_EQ(next, keys);
  }
  static void ExpectTooLong(const WatchResponse& response, int64_t revision, size_t most) {
    EXPECT_TRUE(response.canceled());
    EXPECT_THAT(response.cancel_reason(), HasSubstr(absl::StrCat("revision ", revision, " take")));
    EXPECT_THAT(response.cancel_reason(), HasSubstr(absl::StrCat("memory for ", most, " in")));
  }
};

TEST_F(WatchMemoryTest, FragmentsAreMadeAsTheClientTakesThem) {
  auto client = NewClient(1);
  Watch(*client, WithPrev(kKeys, /*fragment=*/true));
  DeleteAll();
  EXPECT_EQ(hub->stats().ring_bytes, 0U);
  Put(Key(0), "later");
  ExpectDeletion(*client, kKeys);
  EXPECT_LE(client->queue_max(), 2U);
  EXPECT_EQ(Next(*client).events(0).kv().value(), "later");
}

TEST_F(WatchMemoryTest, NothingComesBetweenFragments) {
  auto client = NewClient(1);
  Watch(*client, WithPrev(kKeys, /*fragment=*/true));
  const int64_t other = Watch(*client, WatchKey("other"));
  DeleteAll();
  Put("other", "1");
  client->stream->Create(WatchKey("third"));
  ExpectDeletion(*client, kKeys);
  EXPECT_TRUE(Next(*client).created());
  EXPECT_EQ(Next(*client).watch_id(), other);
}

TEST_F(WatchMemoryTest, CompactionBetweenFragmentsEndsTheWatchAndFreesTheStream) {
  auto client = NewClient(1);
  Watch(*client, WithPrev(kKeys, /*fragment=*/true));
  const int64_t other = Watch(*client, WatchKey("other"));
  DeleteAll();
  const int64_t compacted = Put("other", "1");
  Compact(compacted);
  WatchResponse response = Next(*client);
  while (response.fragment()) response = Next(*client);
  EXPECT_EQ(response.compact_revision(), compacted);
  EXPECT_EQ(Next(*client).watch_id(), other);
}

TEST_F(WatchMemoryTest, FragmentsThatFitComeLiveAndOutlastACompaction) {
  auto client = NewClient();
  Watch(*client, WithPrev(30, /*fragment=*/true));
  std::vector<ModelStore::Op> ops;
  ops.reserve(kKeys);
  for (int i = 0; i < kKeys; ++i) ops.push_back({Key(i), std::nullopt});
  Compact(Txn(ops));
  ExpectDeletion(*client, 30);
}

TEST_F(WatchMemoryTest, ResponsesDoNotPileUpBehindFragments) {
  auto client = NewClient(1);
  Watch(*client, WithPrev(kKeys, /*fragment=*/true));
  DeleteAll();
  for (int i = 0; i <= 10'000; ++i) client->stream->RejectCreate("no");
  WatchResponse response = Next(*client);
  while (response.fragment()) response = Next(*client);
  EXPECT_THAT(response.cancel_reason(), HasSubstr("10000 responses wait"));
  EXPECT_EQ(client->waiting(), 10'001U);
}

// The parameter says whether the previous pairs are in memory.
class LongRevisionTest : public WatchMemoryTest, public ::testing::WithParamInterface<bool> {};
INSTANTIATE_TEST_SUITE_P(Prev, LongRevisionTest, ::testing::Bool());

TEST_P(LongRevisionTest, CancelsOnlyWatchesThatCannotHoldIt) {
  const int64_t revision = store.revision() + 1;
  for (const int64_t start : {int64_t{0}, revision}) {
    auto all = NewClient();
    auto fragments = NewClient();
    auto some = NewClient();
    auto one = NewClient();
    auto plain = NewClient();
    Watch(*all, WithPrev(kKeys, /*fragment=*/false, start));
    Watch(*fragments, WithPrev(kKeys, /*fragment=*/true, start));
    Watch(*some, WithPrev(30, /*fragment=*/false, start));
    Watch(*one, WithPrev(1, /*fragment=*/false, start));
    Watch(*plain, WatchRange("k", "l", start));
    if (start == 0) DeleteAll(GetParam());
    clock.AdvanceBy(kEndingInterval * kEndingIntervalsMax);
    ExpectTooLong(Next(*all), revision, kResponseBytes);
    ExpectDeletion(*fragments, kKeys);
    ExpectDeletion(*some, 30);
    ExpectDeletion(*one, 1);
    EXPECT_EQ(Next(*plain).events_size(), kKeys);
    EXPECT_EQ(hub->stats().watchers, 4U);
    EXPECT_EQ(hub->stats().slow_watchers, 0U);
  }
}

TEST_F(WatchMemoryTest, EventsBeforeTheLongRevisionComeFirst) {
  const int64_t revision = DeleteAll();
  auto client = NewClient();
  Watch(*client, WithPrev(kKeys, /*fragment=*/false, revision - 2));
  EXPECT_THAT(RevisionsOf(Next(*client)), ElementsAre(revision - 2, revision - 1));
  ExpectTooLong(Next(*client), revision, kResponseBytes);
}

TEST_F(WatchMemoryTest, TheEndNamesNoFutureRevisionAndAClientThatResumesThereDoesNotSpin) {
  auto client = NewClient();
  Watch(*client, WithPrev(kKeys, /*fragment=*/false));
  const int64_t revision = DeleteAll();
  EXPECT_EQ(Next(*client).compact_revision(), revision);

  Watch(*client, WithPrev(kKeys, /*fragment=*/false, revision));
  clock.AdvanceBy(absl::Seconds(2));
  client->stream->RequestProgress();
  EXPECT_EQ(client->waiting(), 0U);
  const int64_t later = Put(Key(0), "later");
  clock.AdvanceBy(kEndingInterval);
  EXPECT_EQ(Next(*client).compact_revision(), later);
  Watch(*client, WithPrev(kKeys, /*fragment=*/false, later));
  EXPECT_THAT(RevisionsOf(Next(*client)), ElementsAre(later));
}

TEST(WatchLimitTest, ItCountsTheBytesOfTheResponse) {
  constexpr int kMany = 3000;  // of 20 bytes or less each
  WatchHubOptions options;
  options.history_read_bytes_max = options.fragment_bytes = 5000;
  options.response_bytes_max = size_t{kMany} * 20;
  WatchFixture world(options);
  std::vector<ModelStore::Op> ops;
  ops.reserve(kMany);
  for (int i = 0; i < kMany; ++i) ops.push_back({absl::StrCat("k", 1000 + i), "v"});
  const int64_t revision = world.Txn(ops);
  auto client = world.NewClient();
  client->stream->Create(WatchRange("k", "l", revision));
  ASSERT_TRUE(client->Read().created());
  world.RunAll();
  const WatchResponse response = client->Read();
  ASSERT_EQ(response.events_size(), kMany);
  for (int i = 0; i < kMany; ++i) ASSERT_EQ(response.events(i).kv().key(), ops[i].key);
}

// Each of `count` keys has a watch that begins before a revision which changes them all.
int64_t RecordsScannedForWatchesOfSingleKeys(int count) {
  WatchHubOptions options;
  options.catch_up_watchers_max = 16;
  options.long_revision_events = 64;
  WatchFixture world(options);
  const int64_t start = world.Put("other", "1");
  std::vector<ModelStore::Op> ops;
  ops.reserve(count);
  // In three runs, as a transaction with three ranges has them.
  for (int i = 0; i < count; ++i) ops.push_back({absl::StrCat("k", 100000 + i * 3 % count), "v"});
  world.Txn(ops);
  auto client = world.NewClient(/*room=*/10);
  for (int i = 0; i < count; ++i) {
    client->stream->Create(WatchKey(absl::StrCat("k", 100000 + i * 37 % count), start));
    EXPECT_TRUE(client->Read().created());
  }
  for (int i = 0; i < count; ++i) {
    world.RunAll();
    const WatchResponse response = client->Read();
    EXPECT_THAT(
        EventsOf(response),
        ElementsAre(HasSubstr(absl::StrCat("k", 100000 + response.watch_id() * 37 % count))));
  }
  world.RunAll();
  EXPECT_EQ(world.hub->stats().slow_watchers, 0U);
  world.hub->CheckInvariants();
  return world.store.scanned_records();
}

TEST(WatchSharingTest, TenTimesTheWatchesOfSingleKeysScanAboutTenTimesTheRecords) {
  EXPECT_LT(RecordsScannedForWatchesOfSingleKeys(10'000),
            15 * RecordsScannedForWatchesOfSingleKeys(1000));
}

TEST(WatchSharingTest, WatchesThatBeginNewestFirstShareReads) {
  constexpr int kWatches = 2000;
  WatchFixture world;
  std::vector<int64_t> revisions;
  revisions.reserve(kWatches);
  for (int i = 0; i < kWatches; ++i) revisions.push_back(world.Put(absl::StrCat("k", i), "v"));
  auto client = world.NewClient();
  for (int i = kWatches - 1; i >= 0; --i) {
    client->stream->Create(WatchKey(absl::StrCat("k", i), revisions[i]));
  }
  world.RunAll();
  EXPECT_EQ(client->waiting(), 2U * kWatches);
  EXPECT_LT(world.store.scans(), kWatches / 20);
}

TEST_F(WatchMemoryTest, SinkThatCopiesGetsLess) {
  PieceSink sink;
  sink.copies_made = 4;
  const auto stream = hub->NewStream(&sink);
  stream->Create(WithPrev(30, /*fragment=*/false));
  const int64_t revision = DeleteAll();
  ExpectTooLong(sink.Parsed(), revision, kResponseBytes / 4);
}

TEST_F(WatchMemoryTest, LongLiveResponsesWaitForMemory) {
  auto client = NewClient();
  Watch(*client, WithPrev(30, /*fragment=*/false));
  has_room = false;
  DeleteAll();
  clock.AdvanceBy(kCatchUpRoomInterval * kCatchUpRoomLooks * 3);
  EXPECT_EQ(client->waiting(), 0U);
  has_room = true;
  clock.AdvanceBy(kCatchUpRoomInterval);
  ExpectDeletion(*client, 30);
}

TEST_F(WatchMemoryTest, PreviousPairsCountInAChunk) {
  HistoryRequest request;
  request.from = {store.revision() + 1, 0};
  for (int i = 0; i < kKeys; ++i) request.to = Delete(Key(i));
  request.revisions_max = 1000;
  request.bytes_max = request.first_revision_bytes_max = kPartBytes;
  request.queries.push_back({{"k", "l", false}, {.prev_kv = true}});
  const HistoryChunk chunk = ReadHistory(store, request);
  EXPECT_EQ(chunk.revisions.size(), kPartBytes / kValueBytes);
  EXPECT_EQ(chunk.next.main, chunk.revisions.back().revision + 1);
  EXPECT_FALSE(chunk.cut());
}

TEST_F(WatchHubTest, LongRevisionOfShortEventsComesWholeFromHistory) {
  constexpr int kMany = 30'000;
  std::vector<ModelStore::Op> ops;
  ops.reserve(kMany);
  for (int i = 0; i < kMany; ++i) ops.push_back({absl::StrCat("k", i), "v"});
  const int64_t revision = Txn(ops);
  auto client = NewClient();
  Watch(*client, WatchRange("k", "l", revision));
  RunAll();
  const WatchResponse response = client->Read();
  ASSERT_EQ(response.events_size(), kMany);
  for (int i = 0; i < kMany; ++i) ASSERT_EQ(response.events(i).kv().key(), absl::StrCat("k", i));
}

TEST(WatchSharingTest, WatchesOfSmallPartsOfALongRevisionShareReads) {
  constexpr int kWatches = 128;
  WatchHubOptions options;
  options.history_read_bytes_max = options.fragment_bytes = 40'000;
  WatchFixture world(options);
  const std::string value(1000, 'v');
  std::vector<ModelStore::Op> ops;
  ops.reserve(kWatches);
  for (int i = 0; i < kWatches; ++i) ops.push_back({absl::StrCat("k", i), value});
  const int64_t revision = world.Txn(ops);
  auto client = world.NewClient();
  for (const ModelStore::Op& op : ops) {
    client->stream->Create(WatchKey(op.key, revision));
    ASSERT_TRUE(client->Read().created());
  }
  world.RunAll();
  ASSERT_EQ(client->waiting(), ops.size());
  while (client->waiting() > 0) {
    const WatchResponse response = client->Read();
    ASSERT_EQ(response.events_size(), 1);
    EXPECT_EQ(response.events(0).kv().key(), absl::StrCat("k", response.watch_id()));
  }
  EXPECT_GT(world.store.scans(), 1);
  EXPECT_LT(world.store.scans(), kWatches / 4);
  world.hub->CheckInvariants();
}

TEST_F(WatchHubTest, LongRecordsAreReferredToAndShortOnesEncodedOnce) {
  PieceSink first;
  PieceSink second;
  const auto first_stream = hub->NewStream(&first);
  const auto second_stream = hub->NewStream(&second);
  WatchCreate create = WatchKey("a");
  create.prev_kv = true;
  first_stream->Create(create);
  second_stream->Create(create);
  Put("a", "short");
  EXPECT_EQ(first.Pieces().size(), 1U);
  EXPECT_EQ(first.Pieces(), second.Pieces());

  const std::string value(base::Reply::kSharedBytesMin, 'v');
  Put("a", value);
  EXPECT_THAT(EventsOf(first.Parsed()), ElementsAre("PUT a=" + value + "@3 was short"));
  const RevisionEvents revision = store.Apply({{"a", value + "2"}});
  hub->OnRevision(revision);
  for (const base::Bytes& record : {revision.events[0].kv, revision.events[0].prev_kv}) {
    EXPECT_THAT(second.Pieces(), Contains(static_cast<const void*>(record.view().data())));
  }
  EXPECT_THAT(EventsOf(second.Parsed()), ElementsAre("PUT a=" + value + "2@4 was " + value));
}

}  // namespace
}  // namespace etcdd::mvcc
