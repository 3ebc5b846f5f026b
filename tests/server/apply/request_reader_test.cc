// Whatever bytes a client sends: what is proposed is read by apply, and means what the client said.

#include "server/apply/request_reader.h"

#include <string>

#include "gtest/gtest.h"
#include "proto/parse.h"
#include "server/base/random.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::TxnRequest;

std::string SomeTxn() {
  TxnRequest inner;
  auto* const compare = inner.add_compare();
  compare->set_key("c");
  compare->set_range_end("d");
  compare->set_mod_revision(-1);
  auto* const put = inner.add_success()->mutable_request_put();
  put->set_key("k");
  put->set_lease(300);
  put->set_prev_kv(true);
  inner.add_failure()->mutable_request_range()->set_sort_order(etcdserverpb::RangeRequest::DESCEND);
  TxnRequest outer;
  *outer.add_success()->mutable_request_txn() = inner;
  outer.add_success()->mutable_request_delete_range()->set_key("e");
  return outer.SerializeAsString();
}

std::string KnownPart(google::protobuf::Message& message) {
  message.DiscardUnknownFields();
  return message.SerializeAsString();
}

TEST(RequestReaderTest, ApplyReadsEveryTxnThatIsProposed) {
  const auto random = base::NewSeededRandom(27);
  const std::string whole = SomeTxn();
  int plain = 0;
  int rewritten = 0;
  for (int round = 0; round < 50000; ++round) {
    std::string sent = whole;
    for (uint64_t i = 1 + random->Uniform(2); i > 0; --i) {
      sent[random->Uniform(sent.size())] = static_cast<char>(random->Next());
    }
    const auto for_log = BodyForLog(RequestKind::kTxn, sent);
    if (!for_log.ok()) continue;
    ++(for_log->rewritten ? rewritten : plain);
    const std::string logged = for_log->rewritten.value_or(sent);
    const auto read = ReadRequest(RequestKind::kTxn, logged);
    ASSERT_TRUE(read.has_value()) << round;
    const std::string meaning = read->message->SerializeAsString();
    TxnRequest other;
    ASSERT_TRUE(proto::ParseKnownFields(logged, &other)) << round;
    ASSERT_EQ(other.SerializeAsString(), meaning) << round;
    if (!proto::Parse(sent, &other)) continue;  // a member refuses it before it proposes
    ASSERT_EQ(KnownPart(other), meaning) << round;
  }
  EXPECT_GT(plain, 1000);
  EXPECT_GT(rewritten, 1000);
}

TEST(RequestReaderTest, AnExplicitEmptyRangeEndStaysOutOfTheLog) {
  const std::string key = "\x0a\x01k";
  EXPECT_EQ(BodyForLog(RequestKind::kDeleteRange, key)->rewritten, std::nullopt);
  const std::string sent = key + std::string("\x12\x00", 2);
  EXPECT_EQ(BodyForLog(RequestKind::kDeleteRange, sent)->rewritten, key);
  EXPECT_EQ(BodyForLog(RequestKind::kTxn, "\x12\x07\x1a\x05" + sent)->rewritten,
            "\x12\x05\x1a\x03" + key);
}

}  // namespace
}  // namespace etcdd::apply
