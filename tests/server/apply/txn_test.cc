// A Txn that writes, on members where somebody waits for its answer and where nobody does.

#include "server/apply/txn.h"

#include <memory>
#include <string>

#include <google/protobuf/text_format.h>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/store/store.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/lease/lessor.h"
#include "tests/server/rpc/counting_backend.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

class WriteTxnTest : public ::testing::Test {
 protected:
  absl::Status Run(const std::string& text, base::Reply* body) {
    apply::TxnAnswer answer;
    const etcdserverpb::TxnRequest request = Parse(text);
    const absl::Status status = Run(request, body != nullptr ? &answer : nullptr);
    if (status.ok() && body != nullptr) answer.AppendTo(body);
    return status;
  }
  static etcdserverpb::TxnRequest Parse(const std::string& text) {
    etcdserverpb::TxnRequest request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    return request;
  }
  absl::Status Run(const etcdserverpb::TxnRequest& request, apply::TxnAnswer* answer) {
    const auto batch = backend_->NewBatch();
    store_->BeginBatch(batch.get());
    mvcc::WriteTxn txn = store_->NewWriteTxn();
    const absl::Status status =
        apply::RunTxn(request, txn, *apply::DecidePath(request, txn), lessor_, answer);
    txn.End();
    EXPECT_TRUE(backend_->Write(*batch).ok());
    store_->FinishBatch();
    return status;
  }

  std::shared_ptr<CountingBackend> backend_ = std::make_shared<CountingBackend>();
  testing::FakeClock clock_;
  lease::Lessor lessor_{clock_, {}};
  std::unique_ptr<mvcc::Store> store_ = *mvcc::Store::Open(backend_, &lessor_);
  base::Reply body_;
};

TEST_F(WriteTxnTest, RangesAreReadForWhoeverWaits) {
  const std::string put = "success { request_put { key: 'k' value: 'v' } }";
  ASSERT_TRUE(Run(put, &body_).ok());
  ASSERT_TRUE(Run(put, &body_).ok());
  // A store just opened has its values in the backend alone.
  store_ = *mvcc::Store::Open(backend_, &lessor_);
  const std::string both = put + " success { request_range { key: 'k' revision: 2 } }";
  backend_->reads = 0;
  EXPECT_TRUE(Run(both, &body_).ok());
  EXPECT_GT(backend_->reads, 0);
  backend_->reads = 0;
  EXPECT_TRUE(Run(both, nullptr).ok());
  EXPECT_EQ(backend_->reads, 0);
  EXPECT_EQ(store_->revision(), 5);
}

// Otherwise members would hold different data.
TEST_F(WriteTxnTest, WhatIsRefusedIsRefusedEverywhere) {
  const std::string text = "success { request_put { key: 'k' value: 'v' } } "
                           "success { request_range { key: 'k' revision: 100 } }";
  for (base::Reply* body : {&body_, static_cast<base::Reply*>(nullptr)}) {
    EXPECT_TRUE(base::IsApiError(Run(text, body), base::ErrorId::kFutureRev));
    EXPECT_EQ(store_->revision(), 1);
  }
}

// Each long range is read in the state at its place in the Txn, whatever has changed since.
TEST_F(WriteTxnTest, RangesLeftForLaterAnswerTheSame) {
  const std::string all =
      "success { request_range { key: 'k' range_end: 'l' sort_order: DESCEND } }";
  const std::string one = "success { request_range { key: 'k1' } }";
  const etcdserverpb::TxnRequest request = Parse(
      all + one +
      "success { request_put { key: 'k1' value: 'v' } } success { request_txn { " + all +
      "success { request_delete_range { key: 'k2' } }" + all + "} }" + one);
  base::Reply bodies[2];
  constexpr int64_t kKeysMax = 10;
  for (const bool may_leave : {false, true}) {
    backend_ = std::make_shared<CountingBackend>();
    store_ = *mvcc::Store::Open(backend_, &lessor_);
    etcdserverpb::TxnRequest fill;
    for (int i = 0; i <= kKeysMax; ++i) {
      fill.add_success()->mutable_request_put()->set_key("k" + std::to_string(i));
    }
    ASSERT_TRUE(Run(fill, nullptr).ok());
    apply::TxnAnswer answer(
        apply::PairsOfChange(may_leave ? std::optional(kKeysMax) : std::nullopt));
    ASSERT_TRUE(Run(request, &answer).ok());
    EXPECT_EQ(answer.complete(), !may_leave);
    ASSERT_TRUE(Run("success { request_delete_range { key: 'k' range_end: 'l' } }", nullptr).ok());
    mvcc::ReadBudget plenty;
    ASSERT_TRUE(answer.Complete(&plenty).ok());
    answer.AppendTo(&bodies[may_leave ? 1 : 0]);
  }
  EXPECT_EQ(bodies[0].ToString(), bodies[1].ToString());
}

}  // namespace
}  // namespace etcdd::server
