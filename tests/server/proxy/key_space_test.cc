#include "server/proxy/key_space.h"

#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "proto/rpc.pb.h"

namespace etcdd::proxy {
namespace {

const std::string kAll(1, '\0');

std::pair<std::string, std::string> Entered(const KeySpace& space, std::string key,
                                            std::string range_end) {
  space.Enter(&key, &range_end);
  return {key, range_end};
}

TEST(KeySpace, Ranges) {
  const KeySpace space("ns/");
  EXPECT_EQ(Entered(space, "a", ""), std::pair(std::string("ns/a"), std::string()));
  EXPECT_EQ(Entered(space, "a", "b"), std::pair(std::string("ns/a"), std::string("ns/b")));
  EXPECT_EQ(Entered(space, "a", kAll), std::pair(std::string("ns/a"), std::string("ns0")));
  const KeySpace last("\xff\xff");
  EXPECT_EQ(Entered(last, "a", kAll), std::pair(std::string("\xff\xff") + "a", kAll));
  const KeySpace nearly_last("a\xff");
  EXPECT_EQ(Entered(nearly_last, "a", kAll).second, "b");
}

TEST(KeySpace, AMissingKeyStaysMissing) {
  const KeySpace space("ns/");
  etcdserverpb::PutRequest put;
  put.set_value("x");
  std::string body = put.SerializeAsString();
  ASSERT_TRUE(space.EnterRequest("/etcdserverpb.KV/Put", &body));
  ASSERT_TRUE(put.ParseFromString(body));
  EXPECT_EQ(put.key(), "");
}

TEST(KeySpace, TransactionsWithinTransactions) {
  const KeySpace space("ns/");
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("c");
  auto* const inner = txn.add_failure()->mutable_request_txn();
  inner->add_success()->mutable_request_delete_range()->set_key("d");
  std::string body = txn.SerializeAsString();
  ASSERT_TRUE(space.EnterRequest("/etcdserverpb.KV/Txn", &body));
  ASSERT_TRUE(txn.ParseFromString(body));
  EXPECT_EQ(txn.compare(0).key(), "ns/c");
  EXPECT_EQ(txn.failure(0).request_txn().success(0).request_delete_range().key(), "ns/d");

  etcdserverpb::TxnResponse reply;
  auto* const nested = reply.add_responses()->mutable_response_txn();
  nested->add_responses()->mutable_response_range()->add_kvs()->set_key("ns/e");
  body = reply.SerializeAsString();
  ASSERT_TRUE(space.LeaveReply("/etcdserverpb.KV/Txn", &body));
  ASSERT_TRUE(reply.ParseFromString(body));
  EXPECT_EQ(reply.responses(0).response_txn().responses(0).response_range().kvs(0).key(), "e");
}

TEST(KeySpace, WhatIsNoMessageIsRefused) {
  std::string body = "\xff\xff";
  EXPECT_FALSE(KeySpace("ns/").EnterRequest("/etcdserverpb.KV/Put", &body));
  EXPECT_TRUE(KeySpace("").EnterRequest("/etcdserverpb.KV/Put", &body));
}

}  // namespace
}  // namespace etcdd::proxy
