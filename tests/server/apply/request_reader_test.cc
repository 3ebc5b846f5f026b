// Whatever bytes a client sends: what is proposed is read by apply, and means what the client said.

#include "server/apply/request_reader.h"

#include <memory>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "proto/parse.h"
#include "proto/parse_request.h"
#include "server/base/coding.h"
#include "server/base/random.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::TxnRequest;
using std::string_literals::operator""s;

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

// An unknown field that makes a request long.
std::string Padding() {
  std::string field;
  base::AppendBytesField(15, std::string(proto::kShortRequestBytesMax, 'x'), &field);
  return field;
}

// Returns whether the library accepts the bytes.
bool ExpectReadAsByTheLibrary(const std::string& sent, const google::protobuf::Message& type) {
  const std::unique_ptr<google::protobuf::Message> wanted(type.New());
  const std::unique_ptr<google::protobuf::Message> got(type.New());
  const bool is_valid = proto::Parse(sent, wanted.get());
  EXPECT_EQ(proto::ParseRequest(sent, got.get()), is_valid);
  if (is_valid) {
    EXPECT_TRUE(got->SerializeAsString() == KnownPart(*wanted));
  }
  return is_valid;
}

TEST(RequestReaderTest, ALongRequestLosesItsUnknownFieldsAndNothingElse) {
  // Of each wire type; nested groups; field 1 as a number; the longest tag, length and number.
  const std::string unknown =
      "\x78\x01\x79"
      "12345678\x7a\x01u\x7d"
      "1234\x7b\x73\x78\x01\x74\x7c\x08\x01"
      "\xf8\x80\x80\x80\x10\x01\x7a\x81\x80\x80\x80\x00u"
      "\x78\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f"s;
  const auto inside = [&](uint32_t field, const std::string& content) {
    std::string message = unknown;
    base::AppendBytesField(field, content, &message);
    return message;
  };
  const TxnRequest txn;
  const etcdserverpb::WatchRequest watch;
  const std::pair<const google::protobuf::Message*, std::string> samples[] = {
      {&txn, SomeTxn() + inside(2, inside(2, inside(1, "key")))},
      {&watch, inside(1, inside(5, "\x01\x00"s) + "\x28\x01")}};  // filters, packed and not
  const auto random = base::NewSeededRandom(28);
  const std::string padding = Padding();
  for (const auto& [type, whole] : samples) {
    ASSERT_TRUE(ExpectReadAsByTheLibrary(padding + whole, *type));
    int valid = 0;
    constexpr int kRounds = 10000;
    for (int round = 0; round < kRounds && !HasFailure(); ++round) {
      SCOPED_TRACE(round);
      std::string sent = whole;
      for (uint64_t i = 1 + random->Uniform(2); i > 0; --i) {
        sent[random->Uniform(sent.size())] = static_cast<char>(random->Next());
      }
      valid += ExpectReadAsByTheLibrary(padding + sent, *type);
    }
    EXPECT_GT(valid, kRounds / 10);
    EXPECT_LT(valid, kRounds - kRounds / 10);
  }
}

TEST(RequestReaderTest, UnknownGroupsMayBeAsDeepAsForTheLibrary) {
  for (const size_t depth : {proto::kDepthMax, proto::kDepthMax + 1}) {
    const std::string groups = std::string(depth, '\x7b') + std::string(depth, '\x7c');
    EXPECT_EQ(ExpectReadAsByTheLibrary(Padding() + groups, TxnRequest()),
              depth == proto::kDepthMax);
  }
}

TEST(RequestReaderTest, UnknownFieldsStayOutOfTheLog) {
  for (const std::string& unknown : {"\x78\x01"s, Padding()}) {
    EXPECT_EQ(BodyForLog(RequestKind::kCompaction, unknown + "\x08\x05")->rewritten, "\x08\x05");
    // Only the library takes this tag for that of the revision.
    EXPECT_FALSE(BodyForLog(RequestKind::kCompaction, unknown + "\x88\x80\x80\x80\x10\x05").ok());
  }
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
