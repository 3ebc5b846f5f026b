// Reads and backups keep within the memory for replies, whatever their length seemed to be.

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/rpc/snapshot_stream.h"
#include "tests/server/auth/auth_service_fixture.h"
#include "tests/server/rpc/counting_backend.h"

namespace etcdd::server {
namespace {

// No value is in memory. Most keys are tiny, so the store's average says nothing of the others.
class BoundedReadTest : public AuthServiceTest {
 protected:
  static constexpr int kLargeKeys = 40;
  static constexpr size_t kLargeBytes = 100'000;

  void SetUp() override {
    member_.backend = backend_;
    member_.options.txn_ops_max = 1 << 20;
    member_.options.store.resident_bytes_max = 0;
    member_.options.memory.replies_bytes_max = 8 << 20;
    member_.options.memory.reply_bytes_max = 24 << 20;
    member_.clients.open_bytes_max = 32 << 20;
    member_.clients.reserve_bytes = 4 << 20;
    AuthServiceTest::SetUp();
    PutAll("large", kLargeKeys, kLargeBytes);
    PutAll("tiny", 5000, 1);
  }

  static std::string Key(const std::string& prefix, int number) {
    return absl::StrCat(prefix, 10000 + number);
  }
  void PutAll(const std::string& prefix, int keys, size_t bytes) {
    etcdserverpb::TxnRequest txn;
    for (int i = 0; i < keys; ++i) {
      auto* put = txn.add_success()->mutable_request_put();
      put->set_key(Key(prefix, i));
      put->set_value(std::string(bytes, 'v'));
      if (i + 1 < keys && txn.success_size() * bytes < 500'000) continue;
      ASSERT_TRUE(CallAs("", "KV/Txn", txn).ok());
      txn.Clear();
    }
    backend_->reads = 0;
  }
  static etcdserverpb::RangeRequest Prefix(const std::string& prefix) {
    etcdserverpb::RangeRequest range;
    range.set_key(prefix);
    range.set_range_end(prefix + "~");
    return range;
  }

  void LeaveUnread(int64_t mebibytes) {
    member_.clients.unread_text.Set(static_cast<size_t>(mebibytes << 20));
    member_.clock.AdvanceBy(kAdmissionInterval);
  }
  // The request waits while clients hold all memory, and has read little by then.
  template <typename Reply>
  Reply AnsweredWhenThereIsRoom(const std::string& method,
                                const google::protobuf::MessageLite& request) {
    LeaveUnread(100);
    backend_->reads = 0;
    const auto call = Begin(method, request, {});
    member_.Run();
    EXPECT_FALSE(call->finished);
    EXPECT_LE(backend_->reads, 2);
    LeaveUnread(0);
    Reply reply;
    EXPECT_TRUE(call->finished && call->status.ok()) << call->status;
    EXPECT_TRUE(reply.ParseFromString(call->reply));
    return reply;
  }

  std::shared_ptr<rpc::FakeStream> Backup(bool reads) {
    auto stream = Open("Maintenance/Snapshot", {});
    stream->SetWritable(reads);
    stream->Receive("");
    member_.Run();
    return stream;
  }
  uint64_t BackupBytes() const {
    for (const MemoryPart& part : member_.server->memory().Parts()) {
      if (part.name == "backups") return part.bytes;
    }
    return 0;
  }

  const std::shared_ptr<CountingBackend> backend_ = std::make_shared<CountingBackend>();
};

TEST_F(BoundedReadTest, AListWaits) {
  etcdserverpb::RangeRequest range = Prefix("large");
  range.set_limit(15);
  EXPECT_EQ(AnsweredWhenThereIsRoom<etcdserverpb::RangeResponse>("KV/Range", range).kvs_size(), 15);
  range.set_sort_order(etcdserverpb::RangeRequest::DESCEND);
  const auto sorted = AnsweredWhenThereIsRoom<etcdserverpb::RangeResponse>("KV/Range", range);
  ASSERT_EQ(sorted.kvs_size(), 15);
  EXPECT_EQ(sorted.kvs(0).key(), Key("large", kLargeKeys - 1));
}

TEST_F(BoundedReadTest, AListOfDeletedKeysWaits) {
  etcdserverpb::RangeRequest range = Prefix("large");
  range.set_revision(member_.server->store().revision());
  for (int i = 0; i < kLargeKeys; ++i) ASSERT_TRUE(member_.Delete(Key("large", i)).ok());
  const auto reply = AnsweredWhenThereIsRoom<etcdserverpb::RangeResponse>("KV/Range", range);
  EXPECT_EQ(reply.kvs_size(), kLargeKeys);
  EXPECT_EQ(reply.count(), kLargeKeys);
}

TEST_F(BoundedReadTest, SingleKeysWait) {
  etcdserverpb::RangeRequest get;
  get.set_key(Key("large", 0));
  EXPECT_EQ(AnsweredWhenThereIsRoom<etcdserverpb::RangeResponse>("KV/Range", get).kvs_size(), 1);
  etcdserverpb::TxnRequest txn;
  for (int i = 0; i < kLargeKeys; ++i) {
    txn.add_success()->mutable_request_range()->set_key(Key("large", i));
  }
  EXPECT_EQ(AnsweredWhenThereIsRoom<etcdserverpb::TxnResponse>("KV/Txn", txn).responses_size(),
            kLargeKeys);
}

// The first parts of the reply fit a smaller pass, and must not come twice.
TEST_F(BoundedReadTest, TheReplyOfAChangeIsReadAgainWithALargerPass) {
  etcdserverpb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = Prefix(Key("tiny", 0));
  auto* deletion = txn.add_success()->mutable_request_delete_range();
  deletion->set_key("large");
  deletion->set_range_end("large~");
  deletion->set_prev_kv(true);
  const auto reply = AnsweredWhenThereIsRoom<etcdserverpb::TxnResponse>("KV/Txn", txn);
  ASSERT_EQ(reply.responses_size(), 2);
  EXPECT_EQ(reply.responses(0).response_range().kvs_size(), 1);
  EXPECT_EQ(reply.responses(1).response_delete_range().prev_kvs_size(), kLargeKeys);
}

TEST_F(BoundedReadTest, TheReplyOfAChangeWaitsWithValuesFromMemoryToo) {
  member_.server->store().SetResidentBytesMax(UINT64_MAX);
  PutAll("warm", 100, kLargeBytes);
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("other");
  for (int i = 0; i < 100; ++i) {
    txn.add_success()->mutable_request_range()->set_key(Key("warm", i));
  }
  EXPECT_EQ(AnsweredWhenThereIsRoom<etcdserverpb::TxnResponse>("KV/Txn", txn).responses_size(),
            101);
}

TEST_F(BoundedReadTest, AStreamWaitsAndHasEachKeyOnce) {
  LeaveUnread(100);
  const auto stream = Open("KV/RangeStream", {});
  etcdserverpb::RangeRequest range = Prefix("large");
  range.set_range_end("z");
  stream->Receive(range.SerializeAsString());
  member_.Run();
  EXPECT_TRUE(stream->sent.empty());
  LeaveUnread(0);
  ASSERT_EQ(stream->status, absl::OkStatus());
  etcdserverpb::RangeStreamResponse all;
  for (const std::string& message : stream->sent) ASSERT_TRUE(all.MergeFromString(message));
  EXPECT_EQ(all.range_response().kvs_size(), kLargeKeys + 5000);
  EXPECT_EQ(all.range_response().count(), kLargeKeys + 5000);
}

// Many tiny values let the chunks, and the reads from disk, grow to hundreds of keys.
TEST_F(BoundedReadTest, AChunkEndsAmongLargeValuesBehindTinyOnes) {
  PutAll("tinz", 200, kLargeBytes);
  const auto stream = Open("KV/RangeStream", {});
  stream->Receive(Prefix("tin").SerializeAsString());
  member_.Run();
  ASSERT_EQ(stream->status, absl::OkStatus());
  etcdserverpb::RangeStreamResponse all;
  for (const std::string& message : stream->sent) {
    EXPECT_LE(message.size(), 10u << 20);
    ASSERT_TRUE(all.MergeFromString(message));
  }
  ASSERT_EQ(all.range_response().kvs_size(), 5200);
  for (int i = 0; i < 200; ++i) EXPECT_EQ(all.range_response().kvs(5000 + i).key(), Key("tinz", i));
}

TEST_F(BoundedReadTest, SmallReadsPassAListThatWaits) {
  LeaveUnread(32);
  const auto list = Begin("KV/Range", Prefix("large"), {});
  member_.Run();
  EXPECT_EQ(member_.Get(Key("large", 1)), std::string(kLargeBytes, 'v'));
  EXPECT_TRUE(CallAs("", "KV/Range", Prefix("tiny100")).ok());
  EXPECT_FALSE(list->finished);
}

TEST_F(BoundedReadTest, APageIsReadOnceButForItsBeginning) {
  PutAll("page", 500, 10'000);
  EXPECT_TRUE(CallAs("", "KV/Range", Prefix("page")).ok());
  EXPECT_LE(backend_->reads, 500 + 17);
}

// Eviction passes a few values for each read, and frees nothing among the tiny ones.
TEST_F(BoundedReadTest, ValuesThatAreReadDoNotOutrunEviction) {
  PutAll("large", 200, kLargeBytes);
  PutAll("tiny", 15'000, 1);
  mvcc::Store& store = member_.server->store();
  store.SetResidentBytesMax(2 << 20);
  for (int i = 0; i < 400; ++i) {
    ASSERT_TRUE(member_.Get(Key("large", i % 200)).has_value());
    ASSERT_LT(store.stats().resident_bytes, 7u << 20);
  }
}

TEST_F(BoundedReadTest, BackupsTakeTurns) {
  const std::vector stalled = {Backup(/*reads=*/false), Backup(/*reads=*/false)};
  member_.clock.AdvanceBy(absl::Seconds(2 * rpc::kBackupStallSecondsMax));
  EXPECT_FALSE(stalled[0]->status.has_value());
  backend_->reads = 0;
  const auto third = Backup(/*reads=*/true);
  EXPECT_EQ(backend_->reads, 0);
  EXPECT_EQ(BackupBytes(), 2 * kBackupBytes);

  member_.clock.AdvanceBy(absl::Seconds(rpc::kBackupStallSecondsMax));
  EXPECT_EQ(third->status, absl::OkStatus());
  ASSERT_TRUE(stalled[0]->status.has_value());
  EXPECT_EQ(stalled[0]->status->code(), absl::StatusCode::kResourceExhausted);
  stalled[1]->SetWritable(true);
  member_.Run();
  EXPECT_EQ(stalled[1]->status, absl::OkStatus());
  EXPECT_EQ(BackupBytes(), 0u);
}

}  // namespace
}  // namespace etcdd::server
