#pragma once

// Judges callers by the table of methods, in the state that the member has at that moment. A
// verdict is never kept across a wait: request.h and authorized_stream.h ask again after each one.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/auth_info.h"
#include "server/member/etcd_server.h"
#include "server/rpc/auditor.h"
#include "server/rpc/call.h"
#include "server/rpc/call_load.h"
#include "server/rpc/methods.h"
#include "server/rpc/quorum_wait.h"

namespace etcdd::rpc {

// Requests whose token this member may learn in a moment, at one time; the token of any more counts
// as unknown.
inline constexpr size_t kTokensAwaitedMax = 1000;

// An entry names the auth revision at which its caller was judged, and has no effect at a later
// one. It is then proposed again. The last repeat names auth::kAnyRevision, or a steady flow of
// changes would fail it: apply still checks its permissions, but not its password.
inline constexpr uint8_t kRepeatsMax = 3;

// The token a request carries (AUTH-040); empty without one.
std::string_view TokenOf(const CallContext& context);

// A request that goes on, and is judged again after each change of users or roles.
class OpenRequest {
 public:
  virtual ~OpenRequest() = default;
  // Runs before anything that follows the change in the log can be sent.
  virtual void OnAuthChanged() = 0;
};

class Authorizer {
 public:
  // `server` must outlive the judge.
  explicit Authorizer(server::EtcdServer* server);
  Authorizer(const Authorizer&) = delete;
  Authorizer& operator=(const Authorizer&) = delete;

  server::EtcdServer* server() const { return server_; }
  const auth::AuthStore& auth() const { return *auth_; }
  QuorumWait& quorum_wait() { return quorum_wait_; }
  CallLoad& load() { return load_; }
  // Null without an audit log.
  Auditor* auditor() const { return quorum_wait_.auditor(); }
  // Whether a request must wait for room in the audit log.
  bool AwaitsAudit(const CallContext& call, std::string_view request, bool is_refused) const {
    return auditor() != nullptr && !auditor()->HasRoom() &&
           (is_refused || auditor()->Records(call, request));
  }
  // The one way to answer a unary call, so that the auditor hears of it.
  void Answer(Call& call, absl::Status status, base::Reply&& reply = {}) const {
    if (auditor() != nullptr) auditor()->OnAnswer(call, status, reply);
    call.Finish(std::move(status), std::move(reply));
  }

  // By the token, else by the client's certificate (AUTH-047). kNobody while authentication is off
  // (AUTH-003). Errors: AuthStore::Identify.
  absl::StatusOr<auth::AuthInfo> Identify(CallContext& call) const;

  // A call that was refused for what it says has not been asked who sends it.
  void LearnName(CallContext& call) const {
    if (auth_->enabled() && call.admission().who.username.empty()) Identify(call).IgnoreError();
  }

  // Whether the caller may send `request` now. Sets `who` of the call's admission.
  absl::Status Check(CallContext& call, const Method& method, std::string_view request) const;
  // The same for a write: only who it is, since apply checks the rest.
  absl::Status CheckToken(CallContext& call) const;

  // The status with which a refused caller is answered. Logs a token that is not valid.
  static absl::Status Refusal(const CallContext& call, const Method& method, absl::Status status);

  // AUTH-042: whether the call's token is of a login that this member has not applied yet.
  bool IsTokenAhead(const CallContext& call) const;
  // Runs `then` once it has, or after a second.
  void AwaitToken(const CallContext& call, absl::AnyInvocable<void()> then);

  // Whether the call's token was signed at an auth revision that this member has not reached.
  bool IsSignedLater(const CallContext& call) const;

  // Whether other members may have acknowledged what this one has not applied.
  bool MayLag() const;
  bool CanCatchUp() const { return MayLag() && server_->expects_leader(); }
  // OK once all that was committed before this call is applied. Outlasts changes of leader.
  void CatchUp(absl::AnyInvocable<void(absl::Status)> done);

  // Until it is destroyed.
  void Add(std::weak_ptr<OpenRequest> request);

 private:
  struct OpenRequests {
    std::vector<std::weak_ptr<OpenRequest>> all;  // in the order they came
    size_t purge_at = 0;                          // the size at which dead ones are dropped
  };
  absl::Status Record(CallContext& call, absl::StatusOr<auth::AuthInfo> who) const;

  server::EtcdServer* const server_;
  auth::AuthStore* const auth_;
  QuorumWait quorum_wait_{server_};
  CallLoad load_{this};
  // Shared with the server's callbacks, which may outlive the judge.
  const std::shared_ptr<OpenRequests> open_ = std::make_shared<OpenRequests>();
  const std::shared_ptr<size_t> tokens_awaited_ = std::make_shared<size_t>(0);
};

}  // namespace etcdd::rpc
