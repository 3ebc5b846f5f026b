// What is booked for a Txn covers what the library allocates for it.

#include "server/rpc/txn_cost.h"

#include <functional>
#include <string>
#include <vector>

#include <google/protobuf/arena.h>

#include "gtest/gtest.h"
#include "proto/rpc.pb.h"
#include "server/rpc/validation.h"

namespace etcdd::rpc {
namespace {

using etcdserverpb::TxnRequest;

TEST(TxnCostTest, IsCloseToTheParsedRequestOfEachShape) {
  struct Shape {
    std::function<void(TxnRequest&)> add;
    bool reads;
  };
  const std::vector<Shape> shapes = {
      {[](auto& txn) { txn.add_compare()->set_key("k"); }, false},
      {[](auto& txn) { txn.add_success()->mutable_request_txn(); }, false},
      {[](auto& txn) { txn.add_failure()->mutable_request_range()->set_key("k"); }, true},
      {[](auto& txn) { txn.add_success()->mutable_request_put()->set_key("k"); }, false},
      {[](auto& txn) { txn.add_success()->mutable_request_put()->set_prev_kv(true); }, true},
      {[](auto& txn) { txn.add_success()->mutable_request_delete_range()->set_key("k"); }, false},
      {[](auto& txn) {
         auto* const nested = txn.add_success()->mutable_request_txn();
         nested->add_failure()->mutable_request_delete_range()->set_prev_kv(true);
       },
       true}};
  for (const Shape& shape : shapes) {
    TxnRequest txn;
    for (int i = 0; i < 5000; ++i) shape.add(txn);
    const std::string body = txn.SerializeAsString();
    google::protobuf::Arena arena;
    ASSERT_TRUE(google::protobuf::Arena::CreateMessage<TxnRequest>(&arena)->ParseFromString(body));
    const TxnCost cost = CostOfTxn(body);
    SCOPED_TRACE(&shape - shapes.data());
    EXPECT_GE(cost.parsed_bytes, arena.SpaceUsed());
    EXPECT_LE(cost.parsed_bytes, 2 * arena.SpaceUsed());
    EXPECT_GE(cost.peak_bytes, cost.parsed_bytes);
    EXPECT_EQ(cost.writes, !IsReadOnlyTxn(txn));
    EXPECT_EQ(cost.reads, shape.reads);
  }
}

TEST(TxnCostTest, CountsWhatComesBeforeAMalformedField) {
  TxnRequest txn;
  for (int i = 0; i < 100; ++i) txn.add_compare()->set_key("k");
  const std::string body = txn.SerializeAsString();
  EXPECT_EQ(CostOfTxn(body + "\x12\x7f").parsed_bytes, CostOfTxn(body).parsed_bytes);
}

}  // namespace
}  // namespace etcdd::rpc
