#pragma once

// A stream whose handler may not see it yet: what the client sends meanwhile waits here. Everything
// else goes straight to the stream below.
//
//   auto held = std::make_shared<HeldStream>(stream);
//   held->Hold();
//   ... later, unless held->over(): handler(held); held->Release();
//
// Confined as Stream.

#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/rpc/call.h"

namespace etcdd::rpc {

// A client that sends more before it was let in is refused.
inline constexpr size_t kHeldMessagesMax = 1000;

class HeldStream final : public Stream, public std::enable_shared_from_this<HeldStream> {
 public:
  explicit HeldStream(std::shared_ptr<Stream> inner) : inner_(std::move(inner)) {}

  // Begins to hold what comes.
  void Hold();
  // Gives it to the handler, which has set its events.
  void Release();
  // The client has gone.
  bool over() const { return over_; }

  std::string_view method() const override { return inner_->method(); }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return inner_->metadata(name);
  }
  std::string_view peer() const override { return inner_->peer(); }
  std::string_view certificate_common_name() const override {
    return inner_->certificate_common_name();
  }
  absl::Duration deadline() const override { return inner_->deadline(); }
  void SetEvents(Events events) override { events_ = std::move(events); }
  using Stream::Send;
  bool Send(std::string head, const base::Bytes& tail) override {
    return inner_->Send(std::move(head), tail);
  }
  bool SendReply(base::Reply message) override { return inner_->SendReply(std::move(message)); }
  bool Push(std::string head, const base::Bytes& tail) override {
    return inner_->Push(std::move(head), tail);
  }
  bool PushReply(base::Reply message) override { return inner_->PushReply(std::move(message)); }
  size_t copies() const override { return inner_->copies(); }
  bool writable() const override { return inner_->writable(); }
  void Finish(absl::Status status) override { inner_->Finish(std::move(status)); }

 private:
  struct Leash;
  void OnMessage(std::string_view message);
  void OnHalfClose();
  void OnWritable();
  void OnDone();

  const std::shared_ptr<Stream> inner_;
  Events events_;  // the handler's
  bool released_ = false;
  std::deque<std::string> messages_;
  bool half_closed_ = false;
  bool over_ = false;
};

}  // namespace etcdd::rpc
