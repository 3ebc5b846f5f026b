// Requests that need values which are only on disk, while the threads that read them are busy: the
// loop does not wait, and the answers are the same.

#include <string>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

std::string Value(char c) { return std::string(200, c); }

class ColdReadTest : public ::testing::Test {
 protected:
  void SetUp() override {
    member_.options.store.resident_bytes_max = 0;
    ASSERT_TRUE(member_.Start().ok());
    for (const char key : {'a', 'b', 'c'}) {
      ASSERT_TRUE(member_.Put(std::string(1, key), Value(key)).ok());
    }
    ASSERT_EQ(member_.server->store().stats().evicted_values, 3u);
    member_.reader.held = true;
  }

  // Not answered while the readers are busy, others are; then it is.
  template <typename Reply>
  Reply AnsweredLater(const OutcomePointer& answer) {
    member_.Run();
    EXPECT_FALSE(answer->done);
    EXPECT_TRUE(member_.Put("other", "small").ok());
    EXPECT_EQ(member_.Get("other"), "small");
    EXPECT_FALSE(answer->done);
    member_.reader.Release();
    member_.Run();
    Reply reply;
    EXPECT_TRUE(answer->ok() && reply.ParseFromString(answer->reply)) << answer->status;
    return reply;
  }

  OutcomePointer Range(const etcdserverpb::RangeRequest& request) {
    auto outcome = std::make_shared<Outcome>();
    request_ = request.SerializeAsString();
    member_.server->reads().Range(*apply::ParseRange(request_), Record(outcome));
    return outcome;
  }
  OutcomePointer DeleteRange(const etcdserverpb::DeleteRangeRequest& request) {
    auto outcome = std::make_shared<Outcome>();
    member_.server->writes().DeleteRange(request.SerializeAsString(), Record(outcome));
    return outcome;
  }
  static Done Record(OutcomePointer outcome) {
    return [outcome](absl::Status status, std::string reply) {
      *outcome = {true, std::move(status), std::move(reply)};
    };
  }

  MemberFixture member_;
  std::string request_;
};

TEST_F(ColdReadTest, Get) {
  const auto reply = AnsweredLater<etcdserverpb::RangeResponse>(member_.RangeLater("b"));
  ASSERT_EQ(reply.kvs_size(), 1);
  EXPECT_EQ(reply.kvs(0).value(), Value('b'));
}

// What the store takes on disk for a key is then many times its value.
TEST(ColdReadOfManyRevisionsTest, GetsAreReadTogether) {
  MemberFixture member;
  member.options.store.resident_bytes_max = 0;
  member.options.memory.replies_bytes_max = 4 << 20;
  ASSERT_TRUE(member.Start().ok());
  for (int i = 0; i < 30; ++i) {
    for (const char* key : {"a", "b"}) {
      ASSERT_TRUE(member.Put(key, std::string(500'000, 'v')).ok());
    }
  }
  member.reader.held = true;
  const OutcomePointer a = member.RangeLater("a");
  const OutcomePointer b = member.RangeLater("b");
  member.Run();
  EXPECT_EQ(member.reader.waiting.size(), 2u);
  member.reader.Release();
  member.Run();
  EXPECT_TRUE(a->ok() && b->ok());
}

TEST_F(ColdReadTest, Page) {
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  request.set_range_end("z");
  request.set_limit(2);
  const auto reply = AnsweredLater<etcdserverpb::RangeResponse>(Range(request));
  ASSERT_EQ(reply.kvs_size(), 2);
  EXPECT_EQ(reply.kvs(0).value(), Value('a'));
  EXPECT_EQ(reply.kvs(1).value(), Value('b'));
  EXPECT_TRUE(reply.more());
  EXPECT_EQ(reply.count(), 4);  // with `other`: it is read when it is answered
}

TEST_F(ColdReadTest, KeysNeedNoDisk) {
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  request.set_range_end("z");
  request.set_keys_only(true);
  const OutcomePointer answer = Range(request);
  member_.Run();
  EXPECT_TRUE(answer->ok());
}

TEST_F(ColdReadTest, ReadOnlyTxn) {
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("a");
  txn.mutable_compare(0)->set_target(etcdserverpb::Compare::VALUE);
  txn.mutable_compare(0)->set_value(Value('a'));
  txn.add_success()->mutable_request_range()->set_key("c");
  auto outcome = std::make_shared<Outcome>();
  member_.server->reads().ReadOnlyTxn({&txn, false, nullptr}, Record(outcome));
  const auto reply = AnsweredLater<etcdserverpb::TxnResponse>(outcome);
  EXPECT_TRUE(reply.succeeded());
  EXPECT_EQ(reply.responses(0).response_range().kvs(0).value(), Value('c'));
}

// A put that failed its compare reads what is there, and sees no later change.
TEST_F(ColdReadTest, RangeOfAWriteTxn) {
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("a");
  txn.mutable_compare(0)->set_target(etcdserverpb::Compare::MOD);
  txn.mutable_compare(0)->set_mod_revision(77);
  txn.add_success()->mutable_request_put()->set_key("a");
  txn.add_failure()->mutable_request_range()->set_key("a");
  const OutcomePointer answer = member_.TxnLater(txn);
  member_.Run();
  ASSERT_TRUE(member_.Put("a", "new").ok());
  const auto reply = AnsweredLater<etcdserverpb::TxnResponse>(answer);
  EXPECT_FALSE(reply.succeeded());
  EXPECT_EQ(reply.responses(0).response_range().kvs(0).value(), Value('a'));
}

TEST_F(ColdReadTest, OldPairsOfATxn) {
  etcdserverpb::TxnRequest txn;
  auto* put = txn.add_success()->mutable_request_put();
  put->set_key("a");
  put->set_value(Value('x'));
  put->set_prev_kv(true);
  auto* deletion = txn.add_success()->mutable_request_delete_range();
  deletion->set_key("a");
  deletion->set_range_end("c");
  deletion->set_prev_kv(true);
  const auto reply = AnsweredLater<etcdserverpb::TxnResponse>(member_.TxnLater(txn));
  EXPECT_EQ(reply.responses(0).response_put().prev_kv().value(), Value('a'));
  const auto& deleted = reply.responses(1).response_delete_range();
  ASSERT_EQ(deleted.prev_kvs_size(), 2);
  EXPECT_EQ(deleted.deleted(), 2);
  EXPECT_EQ(deleted.prev_kvs(0).value(), Value('x'));
  EXPECT_EQ(deleted.prev_kvs(1).value(), Value('b'));
}

TEST_F(ColdReadTest, OldPairsOfADeletion) {
  etcdserverpb::DeleteRangeRequest request;
  request.set_key("b");
  request.set_range_end("z");
  request.set_prev_kv(true);
  const auto reply = AnsweredLater<etcdserverpb::DeleteRangeResponse>(DeleteRange(request));
  EXPECT_EQ(reply.deleted(), 2);
  ASSERT_EQ(reply.prev_kvs_size(), 2);
  EXPECT_EQ(reply.prev_kvs(1).value(), Value('c'));
  EXPECT_FALSE(member_.Get("b").has_value());
}

TEST_F(ColdReadTest, OldPairOfAPut) {
  etcdserverpb::PutRequest request;
  request.set_key("b");
  request.set_value("new");
  request.set_prev_kv(true);
  request_ = request.SerializeAsString();
  auto outcome = std::make_shared<Outcome>();
  member_.server->writes().Put(*apply::ParsePut(request_), request_, Record(outcome));
  const auto reply = AnsweredLater<etcdserverpb::PutResponse>(outcome);
  EXPECT_EQ(reply.prev_kv().value(), Value('b'));
  EXPECT_EQ(member_.Get("b"), "new");
}

// A reply that grows beyond what one may have ends, and the next is answered.
TEST(LongReplyTest, IsRefused) {
  MemberFixture member;
  member.options.memory.reply_bytes_max = 1000;
  ASSERT_TRUE(member.Start().ok());
  for (const char* key : {"a", "b", "c"}) ASSERT_TRUE(member.Put(key, std::string(900, 'v')).ok());
  for (const char* end : {"z", "b"}) {
    apply::RangeView range;
    range.key = "a";
    range.range_end = end;
    absl::Status answer = absl::UnknownError("not answered");
    member.server->reads().Range(range,
                                 [&answer](absl::Status status, std::string) { answer = status; });
    member.Run();
    const bool is_short = std::string_view(end) == "b";
    EXPECT_EQ(answer.code(),
              is_short ? absl::StatusCode::kOk : absl::StatusCode::kResourceExhausted);
  }
}

}  // namespace
}  // namespace etcdd::server
