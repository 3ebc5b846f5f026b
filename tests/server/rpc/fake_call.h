#pragma once

// Calls and streams whose client is a test.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/rpc/call.h"

namespace etcdd::rpc {

// What a request says besides its message.
struct FakeHeaders {
  std::map<std::string, std::string, std::less<>> metadata;
  std::string common_name;
  bool is_tls = false;

  std::optional<std::string_view> Find(std::string_view name) const {
    const auto found = metadata.find(name);
    if (found == metadata.end()) return std::nullopt;
    return found->second;
  }
};

class FakeCall final : public Call {
 public:
  FakeCall(std::string method, std::string request)
      : method_(std::move(method)), request_(std::move(request)) {}

  std::string_view method() const override { return method_; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return headers.Find(name);
  }
  bool is_tls() const override { return headers.is_tls; }
  std::string_view certificate_common_name() const override { return headers.common_name; }
  std::string_view peer() const override { return "test"; }
  absl::Duration deadline() const override { return absl::InfiniteDuration(); }
  std::string_view request() const override { return request_; }
  bool cancelled() const override { return cancelled_; }
  void OnCancel(absl::AnyInvocable<void()> callback) override {
    if (!finished) on_cancel_ = std::move(callback);
  }
  void Finish(absl::Status finish_status, base::Reply finish_reply) override {
    if (std::exchange(finished, true)) return;
    if (cancelled_) {
      dropped = std::move(finish_status);
      return;
    }
    CountEnd(finish_status.code(), finish_reply);
    status = std::move(finish_status);
    reply = std::move(finish_reply);
    on_cancel_ = nullptr;
  }

  // The client goes away.
  void Cancel() {
    cancelled_ = true;
    CountAbandoned(absl::StatusCode::kCancelled);
    auto on_cancel = std::exchange(on_cancel_, nullptr);
    if (on_cancel) on_cancel();
  }

  FakeHeaders headers;
  bool finished = false;
  absl::Status status = absl::UnknownError("not answered");
  std::string reply;
  std::optional<absl::Status> dropped;  // the answer that came after Cancel

 private:
  const std::string method_;
  const std::string request_;
  bool cancelled_ = false;
  absl::AnyInvocable<void()> on_cancel_;
};

class FakeStream final : public Stream {
 public:
  explicit FakeStream(std::string method) : method_(std::move(method)) {}

  std::string_view method() const override { return method_; }
  std::optional<std::string_view> metadata(std::string_view name) const override {
    return headers.Find(name);
  }
  bool is_tls() const override { return headers.is_tls; }
  std::string_view certificate_common_name() const override { return headers.common_name; }
  std::string_view peer() const override { return "test"; }
  absl::Duration deadline() const override { return absl::InfiniteDuration(); }
  void SetEvents(Events events) override { events_ = std::move(events); }
  using Stream::Send;
  bool Send(std::string head, const base::Bytes& tail) override {
    head.append(tail.view());
    sent.push_back(std::move(head));
    return writable_;
  }
  bool Push(std::string_view head, const base::Bytes& tail) override {
    ++pushes;
    return Send(std::string(head), tail);
  }
  bool PushReply(base::Reply message) override {
    ++pushes;
    return SendReply(std::move(message));
  }
  size_t copies() const override { return copies_to_send; }
  bool writable() const override { return writable_; }
  void Finish(absl::Status finish_status) override {
    CountEnd(finish_status.code());
    status = std::move(finish_status);
    End();
  }

  // What the client does.
  void Receive(std::string_view message) { events_.on_message(message); }
  void HalfClose() { events_.on_half_close(); }
  void SetWritable(bool writable) {
    writable_ = writable;
    if (writable) events_.on_writable();
  }
  void End() {
    CountAbandoned(absl::StatusCode::kCancelled);
    auto on_done = std::exchange(events_.on_done, nullptr);
    if (on_done) on_done();
  }
  // As the front end does once none of the events can run any more.
  void Close() {
    End();
    events_ = Events();
  }

  FakeHeaders headers;
  std::vector<std::string> sent;
  int pushes = 0;  // among those
  size_t copies_to_send = 1;
  std::optional<absl::Status> status;

 private:
  const std::string method_;
  Events events_;
  bool writable_ = true;
};

}  // namespace etcdd::rpc
