// Reads whose client goes away before they begin cost nothing.

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/apply/txn.h"
#include "server/rpc/snapshot_stream.h"
#include "tests/server/auth/auth_service_fixture.h"
#include "tests/server/rpc/counting_backend.h"

namespace etcdd::server {
namespace {

class CancelledReadTest : public AuthServiceTest {
 protected:
  void SetUp() override {
    member_.backend = backend_;
    member_.options.txn_ops_max = 1 << 20;
    member_.clients.open_bytes_max = int64_t{1} << 50;  // no reply is read on trial
    AuthServiceTest::SetUp();
    etcdserverpb::TxnRequest request;
    for (int i = 0; i <= member_.options.short_range_keys_max; ++i) {
      request.add_success()->mutable_request_put()->set_key("k" + std::to_string(i));
    }
    ASSERT_TRUE(CallAs("", "KV/Txn", request).ok());
    all_.set_key(std::string(kToTheEnd, 1));
    all_.set_range_end(std::string(kToTheEnd, 1));
    backend_->reads = 0;
  }

  // A client that goes ends its request; one that stays is answered.
  void ExpectGivenUp(const std::string& method, const google::protobuf::Message& request) {
    const auto call = Begin(method, request, {});
    ASSERT_FALSE(call->finished);
    call->Cancel();
    member_.Run();
    ASSERT_TRUE(call->dropped.has_value());
    EXPECT_EQ(call->dropped->code(), absl::StatusCode::kCancelled);
    EXPECT_TRUE(CallAs("", method, request).ok());
  }

  const std::shared_ptr<CountingBackend> backend_ = std::make_shared<CountingBackend>();
  etcdserverpb::RangeRequest all_;
};

TEST_F(CancelledReadTest, Range) {
  for (const bool serializable : {false, true}) {  // the latter is with the reader already
    all_.set_serializable(serializable);
    ExpectGivenUp("KV/Range", all_);
  }
}

TEST_F(CancelledReadTest, Txn) {
  etcdserverpb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = all_;
  ExpectGivenUp("KV/Txn", txn);
}

// Its changes are made and stay; the client goes while the answer is read.
TEST_F(CancelledReadTest, AnswerOfATxnThatWrites) {
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("k0");
  auto* before = txn.add_success()->mutable_request_range();
  *before = all_;
  before->set_revision(member_.server->store().revision());
  before->set_limit(1 << 20);
  const auto call = Begin("KV/Txn", txn, {});
  backend_->on_get = [&] { call->Cancel(); };  // the value that k0 had
  member_.Run();
  EXPECT_EQ(backend_->reads, 1);
  ASSERT_TRUE(call->dropped.has_value());
  EXPECT_EQ(call->dropped->message(), "etcdserver: request timed out");
  EXPECT_EQ(member_.server->store().revision(), before->revision() + 1);

  backend_->on_get = nullptr;
  before->set_revision(before->revision() + 1);
  etcdserverpb::TxnResponse reply;
  ASSERT_TRUE(CallAs("", "KV/Txn", txn, &reply).ok());
  EXPECT_EQ(reply.responses(1).response_range().kvs_size(),
            member_.options.short_range_keys_max + 1);
}

TEST_F(CancelledReadTest, RangeStreamAsOneMessage) {
  all_.set_limit(-1);
  const auto stream = Open("KV/RangeStream", {});
  stream->Receive(all_.SerializeAsString());
  stream->End();
  member_.Run();
  EXPECT_TRUE(stream->sent.empty());
  const auto wanted = Open("KV/RangeStream", {});
  wanted->Receive(all_.SerializeAsString());
  EXPECT_TRUE(wanted->sent.empty()) << "a long range is read elsewhere";
  member_.Run();
  ASSERT_EQ(wanted->sent.size(), 1u);
  EXPECT_EQ(wanted->status, absl::OkStatus());
}

TEST_F(CancelledReadTest, RangeStream) {
  const auto stream = Open("KV/RangeStream", {});
  stream->Receive(all_.SerializeAsString());
  stream->End();
  member_.Run();
  EXPECT_TRUE(stream->sent.empty());
}

TEST_F(CancelledReadTest, Snapshot) {
  const auto stream = Open("Maintenance/Snapshot", {});
  stream->Receive("");
  stream->End();
  member_.Run();
  EXPECT_EQ(backend_->reads, 0);

  const auto wanted = Open("Maintenance/Snapshot", {});
  wanted->Receive("");
  member_.Run();
  EXPECT_GT(backend_->reads, 0);
  EXPECT_EQ(wanted->status, absl::OkStatus());
}

}  // namespace
}  // namespace etcdd::server
