// The watch hub on the real store: what the store hands over and what its history says agree.

#include <cstdint>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/store/store.h"
#include "mvcc/watch/history_chunk.h"
#include "mvcc/watch/history_pins.h"
#include "mvcc/watch/store_history.h"
#include "mvcc/watch/watch_hub.h"
#include "server/base/random.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/mvcc/watch_fixture.h"
#include "tests/support/fake_clock.h"

namespace etcdd::mvcc {
namespace {

using ::testing::ElementsAre;

class WatchStoreTest : public ::testing::Test {
 protected:
  WatchStoreTest() {
    StoreOptions options;
    options.resident_bytes_max = 400;  // so that values are evicted in the tests as well
    store_ = *Store::Open(backend_, nullptr, options);
    history_ = std::make_unique<StoreHistory>(store_.get());
    WatchWorld world;
    world.apply = &strand_;
    world.worker = &strand_;
    world.random = random_.get();
    world.history = history_.get();
    world.header = [](int64_t revision) {
      etcdserverpb::ResponseHeader header;
      header.set_member_id(7);
      header.set_revision(revision);
      return header.SerializeAsString();
    };
    world.on_failure = [](absl::Status status) { FAIL() << status; };
    world.has_room = [this] { return has_room_; };
    world.removal_is_awaited = [this] { return removal_is_awaited_; };
    WatchHubOptions hub_options;
    hub_options.fragment_bytes = 1000;
    hub_options.catch_up_revisions_max = 7;
    hub_options.catch_up_response_bytes_max = 200;  // so that the worker encodes some
    hub_ = std::make_unique<WatchHub>(std::move(world), hub_options, store_->revision());
    store_->SetObserver(hub_.get());
  }
  ~WatchStoreTest() override {
    hub_->CheckInvariants();
    store_->SetObserver(nullptr);
  }

  struct Op {
    std::string key;
    std::optional<std::string> value;  // nullopt: delete
  };
  // Each element of `txns` is a transaction; all are one batch.
  void Apply(const std::vector<std::vector<Op>>& txns, int64_t compact_to = 0) {
    auto batch = backend_->NewBatch();
    store_->BeginBatch(batch.get());
    for (const std::vector<Op>& ops : txns) {
      WriteTxn txn = store_->NewWriteTxn();
      for (const Op& op : ops) {
        if (op.value.has_value()) {
          ASSERT_TRUE(txn.Put(op.key, *op.value).ok());
        } else {
          txn.DeleteRange(op.key, "");
        }
      }
      txn.End();
    }
    if (compact_to > 0) {
      ASSERT_TRUE(store_->ScheduleCompaction(compact_to).ok());
    }
    ASSERT_TRUE(backend_->Write(*batch).ok());
    store_->FinishBatch();
  }
  void RemoveCompacted() {
    const std::unique_ptr<Compaction> compaction = store_->NewCompaction();
    if (compaction == nullptr) return;
    bool more = true;
    while (more) {
      auto batch = backend_->NewBatch();
      more = *compaction->Step(batch.get());
      ASSERT_TRUE(backend_->Write(*batch).ok());
    }
    compaction->Finish();
  }

  std::unique_ptr<Client> Watch(int64_t start_revision, size_t room = 1u << 30) {
    auto client = std::make_unique<Client>(room);
    client->stream = hub_->NewStream(client.get());
    WatchCreate create = WatchRange("a", "z", start_revision);
    create.prev_kv = true;
    client->stream->Create(create);
    EXPECT_TRUE(client->Read().created());
    return client;
  }
  // All events there are, read at the client's pace.
  std::vector<std::string> ReadAll(Client& client) {
    std::vector<std::string> events;
    do {
      while (client.waiting() > 0) {
        for (std::string& event : EventsOf(client.Read())) events.push_back(std::move(event));
      }
    } while (clock_.RunReady() > 0);
    return events;
  }

  // Deletes "a" to "d".
  void Sweep() {
    store_->HoldWrites();
    auto batch = backend_->NewBatch();
    store_->BeginBatch(batch.get());
    WriteTxn deletion = store_->NewWriteTxn();
    deletion.SweepRanges();
    deletion.DeleteRange("a", "d");
    deletion.End();
    store_->FinishBatch();
    EXPECT_FALSE(store_->SweepStep());
    store_->TakeTombstones(batch.get())();
    ASSERT_TRUE(backend_->Write(*batch).ok());
    store_->ReleaseWrites();
  }
  // Writes a key that nobody watches, and compacts all before it.
  void CompactAll() {
    Apply({{{"z", "1"}}}, store_->revision() + 1);
    RemoveCompacted();
  }
  bool IsAllRemoved() {
    RemoveCompacted();
    return store_->finished_compact_revision() == store_->compact_revision();
  }

  bool has_room_ = true;
  bool removal_is_awaited_ = false;
  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
  std::shared_ptr<MemBackend> backend_ = std::make_shared<MemBackend>();
  std::unique_ptr<Store> store_;
  std::unique_ptr<StoreHistory> history_;
  std::unique_ptr<WatchHub> hub_;
};

TEST_F(WatchStoreTest, LiveAndHistoryAgree) {
  auto live = Watch(0);
  Apply({{{"a", "1"}}, {{"a", "2"}, {"b", "1"}}});
  Apply({{{"c", "1"}, {"c", std::nullopt}}, {{"a", std::nullopt}}, {{"a", "3"}}});
  auto late = Watch(1);
  const std::vector<std::string> expected = ReadAll(*live);
  EXPECT_THAT(expected, ElementsAre("PUT a=1@2", "PUT a=2@3 was 1", "PUT b=1@3", "PUT c=1@4",
                                    "DELETE c@4", "DELETE a@5 was 2", "PUT a=3@6"));
  EXPECT_EQ(ReadAll(*late), expected);
}

// A long change takes turns with the requests of clients.
TEST_F(WatchStoreTest, AWatchThatComesWhileABatchIsMadeMissesNothing) {
  Apply({{{"a", "1"}}});
  auto batch = backend_->NewBatch();
  store_->BeginBatch(batch.get());
  WriteTxn txn = store_->NewWriteTxn();
  ASSERT_TRUE(txn.Put("a", "2").ok());
  auto client = Watch(0);
  ASSERT_TRUE(txn.Put("b", "2").ok());
  txn.End();
  ASSERT_TRUE(backend_->Write(*batch).ok());
  store_->FinishBatch();
  Apply({{{"a", "3"}}});
  EXPECT_THAT(ReadAll(*client),
              ElementsAre("PUT a=2@3 was 1", "PUT b=2@3", "PUT a=3@4 was 2"));
}

TEST_F(WatchStoreTest, DeletionAtTheCompactRevisionIsSeen) {  // WATCH-018
  Apply({{{"a", "1"}}, {{"b", "1"}}, {{"a", std::nullopt}}, {{"b", "2"}}});
  Apply({}, 4);
  RemoveCompacted();
  EXPECT_THAT(ReadAll(*Watch(4)), ElementsAre("DELETE a@4", "PUT b=2@5 was 1"));
  auto client = Watch(3);
  EXPECT_EQ(client->Read().compact_revision(), 4);
}

TEST_F(WatchStoreTest, RestoreFromAnotherBackend) {  // WATCH-044
  auto client = Watch(0);
  Apply({{{"a", "1"}}});
  // What another member has: the same and more.
  auto other_backend = std::make_shared<MemBackend>();
  auto other = *Store::Open(other_backend, nullptr);
  for (const char* value : {"1", "2", "3"}) {
    auto batch = other_backend->NewBatch();
    other->BeginBatch(batch.get());
    WriteTxn txn = other->NewWriteTxn();
    ASSERT_TRUE(txn.Put("a", value).ok());
    txn.End();
    ASSERT_TRUE(other_backend->Write(*batch).ok());
    other->FinishBatch();
  }
  auto content = store_->ReadContent(other_backend);
  ASSERT_TRUE(content.ok()) << content.status();
  store_->Restore(*content);
  backend_ = other_backend;
  hub_->OnRestore(store_->revision());
  Apply({{{"a", "4"}}});
  EXPECT_THAT(ReadAll(*client),
              ElementsAre("PUT a=1@2", "PUT a=2@3 was 1", "PUT a=3@4 was 2", "PUT a=4@5 was 3"));
}

TEST_F(WatchStoreTest, ASweepHoldsUpOnlyThoseWhoWatchItsKeys) {
  Apply({{{"a", "1"}, {"b", "1"}, {"c", "1"}}});
  auto all = Watch(0);
  Client other;
  other.stream = hub_->NewStream(&other);
  other.stream->Create(WatchRange("x", "z", 0));
  EXPECT_TRUE(other.Read().created());

  store_->HoldWrites();
  auto batch = backend_->NewBatch();
  store_->BeginBatch(batch.get());
  WriteTxn deletion = store_->NewWriteTxn();
  deletion.SweepRanges();
  EXPECT_EQ(deletion.DeleteRange("a", "d"), 3);
  deletion.End();
  WriteTxn puts = store_->NewWriteTxn();
  ASSERT_TRUE(puts.Put("b", "2").ok() && puts.Put("y", "2").ok());
  puts.End();
  store_->FinishBatch();
  auto late = Watch(2);
  EXPECT_THAT(ReadAll(other), ElementsAre("PUT y=2@4"));
  EXPECT_THAT(ReadAll(*late), ElementsAre("PUT a=1@2", "PUT b=1@2", "PUT c=1@2"));
  all->stream->RequestProgress();
  EXPECT_EQ(all->waiting(), 0u);
  hub_->CheckInvariants();

  EXPECT_FALSE(store_->SweepStep());
  store_->TakeTombstones(batch.get())();
  ASSERT_TRUE(backend_->Write(*batch).ok());
  store_->ReleaseWrites();
  const auto rest = ElementsAre("DELETE a@3 was 1", "DELETE b@3 was 1", "DELETE c@3 was 1",
                                "PUT b=2@4", "PUT y=2@4");
  EXPECT_THAT(ReadAll(*all), rest);
  EXPECT_THAT(ReadAll(*late), rest);
}

TEST_F(WatchStoreTest, NoCompactionOvertakesThoseWhomASweepHasPutBehind) {
  Apply({{{"a", "1"}, {"b", "1"}}});
  auto synced = Watch(0);
  Sweep();
  auto late = Watch(2);

  Apply({{{"b", "2"}}, {{"b", "3"}}}, /*compact_to=*/5);
  RemoveCompacted();
  EXPECT_EQ(store_->finished_compact_revision(), 2);
  EXPECT_THAT(ReadAll(*synced), ElementsAre("DELETE a@3 was 1", "DELETE b@3 was 1", "PUT b=2@4",
                                            "PUT b=3@5 was 2"));
  EXPECT_EQ(late->Read().compact_revision(), 5);
  RemoveCompacted();
  EXPECT_EQ(store_->finished_compact_revision(), 5);
}

TEST_F(WatchStoreTest, WatchesThatWaitForTheirStreamOutlastCompactions) {
  Apply({{{"a", "1"}, {"b", "1"}}});
  auto client = Watch(0, /*room=*/1);
  client->stream->Create(WatchRange("b", "c", 0));
  EXPECT_TRUE(client->Read().created());
  Apply({{{"b", "2"}}});
  Sweep();
  clock_.RunReady();
  CompactAll();
  CompactAll();
  EXPECT_THAT(ReadAll(*client),
              ::testing::UnorderedElementsAre("PUT b=2@3 was 1", "PUT b=2@3", "DELETE a@4 was 1",
                                              "DELETE b@4 was 2", "DELETE b@4"));
  EXPECT_TRUE(IsAllRemoved());
}

TEST_F(WatchStoreTest, AWatchThatWaitsForMemoryOutlastsACompaction) {
  const std::string value(2000, 'v');
  auto client = Watch(0);
  hub_->SetRingBytesMax(0);
  has_room_ = false;
  Apply({{{"a", value}}});
  clock_.RunReady();
  CompactAll();
  EXPECT_EQ(client->waiting(), 0u);
  has_room_ = true;
  clock_.AdvanceBy(kCatchUpRoomInterval);
  EXPECT_THAT(ReadAll(*client), ElementsAre("PUT a=" + value + "@2"));
}

TEST_F(WatchStoreTest, APreviousPairOnDiskOutlastsACompactionAtAnyStepOfItsRead) {
  const std::string value(2000, 'v');
  for (int steps = 0; steps < 5; ++steps) {
    Apply({{{"a", value}}});
    auto client = Watch(0);
    Apply({{{"a", "2"}}});
    ASSERT_EQ(client->waiting(), 0u);
    const int64_t revision = store_->revision();
    for (int step = 0; step < steps; ++step) strand_.RunOne();
    Apply({}, revision);
    RemoveCompacted();
    EXPECT_THAT(ReadAll(*client), ElementsAre(absl::StrCat("PUT a=2@", revision, " was ", value)));
  }
}

TEST_F(WatchStoreTest, AClientThatDoesNotReadDelaysTheRemovalForALimitedTime) {
  hub_->SetRingBytesMax(0);
  for (const int seconds : {kBlockedPinSecondsMax, kAwaitedPinSecondsMax}) {
    removal_is_awaited_ = seconds == kAwaitedPinSecondsMax;
    auto client = Watch(0, /*room=*/1);
    Apply({{{"a", "1"}}, {{"a", "2"}}});
    for (int second = 0; second < seconds; ++second) {
      CompactAll();
      EXPECT_FALSE(IsAllRemoved());
      clock_.AdvanceBy(absl::Seconds(1));
    }
    CompactAll();
    EXPECT_TRUE(IsAllRemoved());
    EXPECT_EQ(client->Read().events_size(), 1);
    clock_.RunReady();
    EXPECT_EQ(client->Read().compact_revision(), store_->revision());
  }
}

TEST_F(WatchStoreTest, AClientWhoseSocketTakesBytesIsNotStalled) {
  hub_->SetRingBytesMax(0);
  for (const int seconds : {kPinSecondsMax - 1, kPinSecondsMax}) {
    Apply({{{"a", "1"}}, {{"a", "2"}}, {{"a", "3"}}});
    // It begins in history, as a slow watch behind the proxy does.
    auto client = Watch(store_->revision() - 2, /*room=*/1);
    clock_.RunReady();
    Apply({{{"a", "4"}}, {{"a", "5"}}});
    client->unsent = 1000;
    CompactAll();
    for (int second = 0; second < seconds; ++second) {
      if (second % (kBlockedPinSecondsMax - 2) == 1) --client->unsent;
      clock_.AdvanceBy(absl::Seconds(1));
    }
    EXPECT_EQ(client->Read().events_size(), 3);
    clock_.RunReady();
    EXPECT_EQ(client->Read().canceled(), seconds == kPinSecondsMax);
  }
}

TEST_F(WatchStoreTest, TheWorkerEncodesALongRevisionAsTheLoopDoes) {
  const std::string value(300, 'v');
  Apply({{{"a", value}, {"b", value}}});
  auto live = Watch(0);
  Apply({{{"a", std::nullopt}, {"b", "2"}}});
  const std::vector<std::string> expected = ReadAll(*live);
  EXPECT_EQ(expected.size(), 2u);
  HistoryRequest request{{3, 0}, 3, 10, 1 << 20, 1 << 20, {{{"a", "z", false}, {.prev_kv = true}}}};
  request.encoded_bytes_min = 200;
  const HistoryChunk chunk = ReadHistory(*history_, request);
  ASSERT_TRUE(chunk.encoded.has_value() && chunk.revisions.empty());
  etcdserverpb::WatchResponse response;
  ASSERT_TRUE(response.ParseFromString(chunk.encoded->body.ToString()));
  EXPECT_EQ(EventsOf(response), expected);
  EXPECT_EQ(chunk.encoded->size.bytes, chunk.encoded->body.size());
}

// A quick client, a slow one and one that starts in the past see the same.
TEST_F(WatchStoreTest, AllSeeTheSameUnderRandomWrites) {
  std::mt19937 random(11);
  auto quick = Watch(0);
  auto slow = Watch(0, 2);
  std::vector<std::string> quick_events, slow_events;
  for (int step = 0; step < 1500; ++step) {
    std::vector<std::vector<Op>> txns(1 + random() % 3);
    for (auto& ops : txns) {
      const std::string key(1, static_cast<char>('a' + random() % 10));
      ops.push_back({key, absl::StrCat(step, std::string(random() % 100, 'v'))});
      if (random() % 4 == 0) ops.push_back({key == "a" ? "b" : "a", std::nullopt});
    }
    Apply(txns);
    if (random() % 10 == 0) {
      for (std::string& event : ReadAll(*quick)) quick_events.push_back(std::move(event));
    }
    if (random() % 3 == 0 && slow->waiting() > 0) {
      for (std::string& event : EventsOf(slow->Read())) slow_events.push_back(std::move(event));
    }
    strand_.RunOne();
  }
  for (std::string& event : ReadAll(*quick)) quick_events.push_back(std::move(event));
  for (std::string& event : ReadAll(*slow)) slow_events.push_back(std::move(event));
  EXPECT_GT(store_->stats().evicted_values, 0u);
  EXPECT_EQ(slow_events, quick_events);
  EXPECT_EQ(ReadAll(*Watch(1)), quick_events);
}

}  // namespace
}  // namespace etcdd::mvcc
