#pragma once

// A unary request: one message in, one message or an error out.
//
// Confined to the loop.

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "server/net/http2/grpc_stream.h"

namespace etcdd::net {

class UnaryCall final : public GrpcStream, public rpc::Call {
 public:
  UnaryCall() : GrpcStream(true) {}

  std::string_view method() const override { return head_->path(); }
  bool is_grpc() const override { return true; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return head_->Find(name);
  }
  std::string_view peer() const override { return peer_->address; }
  bool is_tls() const override { return peer_->tls; }
  std::string_view certificate_common_name() const override {
    return peer_->certificate_common_name;
  }
  base::MemoryOwner* memory_owner() const override { return peer_->owner.get(); }
  absl::Duration deadline() const override { return deadline_; }
  std::string_view request() const override { return request_; }
  bool cancelled() const override { return cancelled_; }
  void OnCancel(absl::AnyInvocable<void()> callback) override;
  void SetWaitsForOthers() override;
  void Finish(absl::Status status, base::Reply reply) override;

  void OnHeadDone() override {}
  void OnData(std::string_view piece) override;
  void OnInputGoesOn() override;
  void OnEndOfInput() override;
  void Take(size_t count, OutputBuffer* out) override;

 private:
  bool OnMessage(std::string_view message) override;
  void TellHandler() override;
  void OnClosing() override;
  // Changes what this call counts for at its session.
  void SetHeld(size_t request_bytes, size_t reply_bytes);
  void SetLongReply(size_t bytes);

  std::string request_;
  bool has_request_ = false;
  size_t held_request_bytes_ = 0;  // until Finish
  size_t held_reply_bytes_ = 0;    // of a short reply, until the stream closes
  size_t long_reply_bytes_ = 0;    // of a long one, those that are not taken
  absl::Duration window_wait_;     // how long that reply has waited for its own window in all
  std::optional<absl::Duration> out_of_window_since_;
  absl::AnyInvocable<void()> on_cancel_;
};

}  // namespace etcdd::net
