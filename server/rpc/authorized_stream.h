#pragma once

// Wraps a stream and authorizes it for its handler. Each client message is checked against the
// method's rules (methods.h) before the handler gets it. The last message is checked again after
// each change of users or roles. A failed check ends the stream, and nothing is sent afterwards.
//
// Messages are buffered while the member waits to apply the login of the client's token, and while
// it catches up with the leader before it rejects one.
//
// Confined to the loop.

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/client_memory.h"
#include "server/rpc/authorizer.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

// The limit of buffered messages. A client that sends more loses its stream.
inline constexpr size_t kHeldBytesMax = 16 << 20;

class AuthorizedStream final : public OpenRequest,
                               public std::enable_shared_from_this<AuthorizedStream> {
 public:
  using Handler = std::function<void(std::shared_ptr<AuthorizedStream>)>;
  // `authorizer` and `method` must outlive the stream.
  static void Serve(Authorizer* authorizer, const Method* method, std::shared_ptr<Stream> inner,
                    const Handler& handler);
  AuthorizedStream(Authorizer* authorizer, const Method* method, std::shared_ptr<Stream> inner);

  // --- As in Stream ---

  void SetEvents(Stream::Events events) { events_ = std::move(events); }
  bool Send(std::string head, const base::Bytes& tail = {}) {
    return CountSent({.pieces = {head, tail.view()}}) && inner_->Send(std::move(head), tail);
  }
  bool Push(std::string_view head, const base::Bytes& tail) {
    return CountSent({.pieces = {head, tail.view()}}) && inner_->Push(head, tail);
  }
  bool SendReply(base::Reply message) {
    return CountSent({.reply = &message}) && inner_->SendReply(std::move(message));
  }
  bool PushReply(base::Reply message) {
    return CountSent({.reply = &message}) && inner_->PushReply(std::move(message));
  }
  size_t copies() const { return inner_->copies(); }
  size_t unsent_bytes() const { return inner_->unsent_bytes(); }
  bool writable() const { return inner_->writable(); }
  void Finish(absl::Status status);
  const CallContext& context() const { return *inner_; }

  // For a stream of many requests, which has no last message to check again. Calls `handler` after
  // a change of users that ends a login which the stream has used.
  void OnLoginLost(std::function<void(const absl::Status&)> handler) {
    on_login_lost_ = std::move(handler);
  }

  // --- For a stream whose requests the leader authorizes ---

  // `on_message` replaces the event of that name. It also gets rejected messages, and no message
  // waits for this member to catch up.
  using OnVerdict = std::function<void(std::string_view message, const absl::Status& verdict)>;
  void DeliverWithVerdicts(OnVerdict on_message) { on_verdict_ = std::move(on_message); }
  // Authorizes a message against the current users and roles.
  absl::Status Check(std::string_view message);
  // The caller, as identified by the last check.
  const auth::AuthInfo& who() const { return inner_->admission().who; }
  // Ends the stream with `verdict` once the audit log can accept the event.
  void Refuse(std::string message, absl::Status verdict);
  // Delivers no message and no half-close until Resume.
  void Pause() { paused_ = true; }
  void Resume();
  bool over() const { return over_; }
  Authorizer& authorizer() const { return *authorizer_; }

  // --- For a stream whose parts, such as watches, end separately ---

  struct Parts {
    std::function<void(const absl::Status&)> refuse;  // rejects the last message
    // Ends the parts that `who` may no longer access. Runs only while authentication is on.
    std::function<void(const absl::StatusOr<auth::AuthInfo>& who)> reauthorize;
  };
  // A failed check then calls `parts` instead of ending the stream.
  void AuthorizeInParts(Parts parts) { parts_ = std::move(parts); }

  void OnAuthChanged() override;
  void OnOutage() override;

 private:
  struct StreamOwner;
  // Counts a message to the client in the load statistics. Returns false if the stream has ended.
  bool CountSent(CallLoad::Sample&& sample);
  void CountReceived(std::string_view message);
  void AwaitLogin();
  void OnMessage(std::string_view message);
  void OnDone();
  void Deliver(std::string_view message);
  void RunHandler(std::string_view message, const absl::Status& verdict);
  void DeliverHeld();
  void CatchUpAndDeliver(std::string message);
  void AwaitAuditAndDeliver(std::string message);
  void TellAuditor(std::string_view message, const absl::Status& verdict) const;
  // Keeps `message` for later checks. If memory is short, ends the stream and returns false.
  bool Remember(std::string_view message);

  // Each watch event reads the first five, so they lie together.
  Authorizer* const authorizer_;
  const std::shared_ptr<Stream> inner_;
  int64_t awaited_since_ns_ = 0;  // the next message to the client; 0: none is due
  bool over_ = false;
  std::optional<std::string> last_message_;  // unused with on_verdict_ or parts_
  const Method* const method_;
  base::ClientMemory* const memory_;
  Stream::Events events_;  // the handler's
  std::function<void(const absl::Status&)> on_login_lost_;
  OnVerdict on_verdict_;
  std::optional<Parts> parts_;
  base::MemoryAccount last_message_bytes_;
  std::list<std::string> held_;
  base::MemoryAccount held_bytes_;
  size_t caught_up_for_ = 0;  // this many next messages need no further catch-up
  bool paused_ = false;
  bool delivering_ = false;
  bool half_close_held_ = false;
};

}  // namespace etcdd::rpc
