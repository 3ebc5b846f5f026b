// What the log says of slow requests, and what it must not say.

#include "server/rpc/request_stats.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "proto/rpc.pb.h"

namespace etcdd::rpc {
namespace {

constexpr char kSecret[] = "hunter2";

TEST(RequestStats, ValuesAreLeftOut) {
  etcdserverpb::PutRequest put;
  put.set_key("k");
  put.set_value(kSecret);
  EXPECT_EQ(LoggableRequest("/etcdserverpb.KV/Put", put.SerializeAsString()),
            "key: \"k\" value_size:7");

  etcdserverpb::TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_target(etcdserverpb::Compare::VALUE);
  compare->set_key("c");
  compare->set_value(kSecret);
  // The server asks the target, not which field is set.
  *txn.add_compare() = *compare;
  txn.mutable_compare(1)->set_target(etcdserverpb::Compare::MOD);
  *txn.add_success()->mutable_request_put() = put;
  *txn.add_failure()->mutable_request_txn()->add_success()->mutable_request_put() = put;
  const std::string text = LoggableRequest("/etcdserverpb.KV/Txn", txn.SerializeAsString());
  EXPECT_NE(text.find("key: \"k\""), std::string::npos) << text;
  EXPECT_EQ(text.find(kSecret), std::string::npos) << text;
}

TEST(RequestStats, OfOtherRequestsNothingIsSaid) {
  etcdserverpb::RangeRequest range;
  range.set_key("k");
  EXPECT_EQ(LoggableRequest("/etcdserverpb.KV/Range", range.SerializeAsString()), "key: \"k\"");
  etcdserverpb::AuthenticateRequest login;
  login.set_password(kSecret);
  EXPECT_EQ(LoggableRequest("/etcdserverpb.Auth/Authenticate", login.SerializeAsString()), "");
  EXPECT_EQ(LoggableRequest("/etcdserverpb.KV/Range", "\xff"), "");
}

TEST(RequestStats, OfLongRequestsTheLength) {
  etcdserverpb::RangeRequest range;
  range.set_key(std::string(100'000, 'k'));
  EXPECT_EQ(LoggableRequest("/etcdserverpb.KV/Range", range.SerializeAsString()), "(100004 bytes)");
}

TEST(RequestStats, Counts) {
  const auto counts = [](std::string_view method, const google::protobuf::Message& request,
                         const google::protobuf::Message& reply) {
    const RequestCounts c =
        CountRequest(method, request.SerializeAsString(), reply.SerializeAsString());
    return std::vector<int64_t>{c.request, c.response};
  };
  etcdserverpb::RangeResponse range;
  range.set_count(7);
  EXPECT_EQ(counts("/etcdserverpb.KV/Range", etcdserverpb::RangeRequest(), range),
            std::vector<int64_t>({0, 7}));
  etcdserverpb::TxnRequest txn;
  txn.add_success();
  txn.add_success();
  txn.add_failure();
  etcdserverpb::TxnResponse answer;
  EXPECT_EQ(counts("/etcdserverpb.KV/Txn", txn, answer), std::vector<int64_t>({1, 0}));
  answer.set_succeeded(true);
  EXPECT_EQ(counts("/etcdserverpb.KV/Txn", txn, answer), std::vector<int64_t>({2, 0}));
  EXPECT_EQ(counts("/etcdserverpb.Lease/LeaseGrant", txn, answer), std::vector<int64_t>({-1, -1}));
}

TEST(RequestStats, CountsStandBehindLongRecords) {
  base::Reply reply;
  for (int i = 0; i < 3; ++i) reply.AppendField(2, base::Bytes::Copy(std::string(10'000, ' ')));
  reply.AppendField(2, base::Bytes::Copy("short"));
  base::AppendVarintField(4, 1234, &reply.text());
  EXPECT_EQ(CountRequest("/etcdserverpb.KV/Range", "", reply).response, 1234);
}

}  // namespace
}  // namespace etcdd::rpc
