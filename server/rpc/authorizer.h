#pragma once

// Authorizes a request against the member's current users and roles, by the rules in methods.h.
// Check again after every wait, because permissions may have changed; request.h and
// authorized_stream.h do.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "server/auth/auth_info.h"
#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/membership/replaced_etcd.h"
#include "server/rpc/auditor.h"
#include "server/rpc/call.h"
#include "server/rpc/call_load.h"
#include "server/rpc/client_refusals.h"
#include "server/rpc/methods.h"
#include "server/rpc/quorum_wait.h"

namespace etcdd::rpc {

// How many requests may wait at once for this member to apply the login of their token. Beyond
// that, such a token counts as unknown.
inline constexpr size_t kTokensAwaitedMax = 1000;

// A log entry carries the auth revision at which its caller was authorized. At a later revision it
// has no effect and is proposed again. After so many repeats a read, or a caller without a token,
// gets auth::kAnyRevision, so that constant auth changes cannot fail it. The entry of a token never
// does: only its revision keeps it from taking effect behind a change of its password.
inline constexpr uint8_t kRepeatsMax = 3;

inline constexpr std::string_view kLoginPath = "/etcdserverpb.Auth/Authenticate";

inline bool IsRead(Effect effect) {
  return effect == Effect::kLocalRead || effect == Effect::kRead;
}

// Returns the request's token (AUTH-040), or an empty string if it has none.
std::string_view TokenOf(const CallContext& context);

// A long-running request. It is authorized again after each change of users or roles.
class OpenRequest {
 public:
  virtual ~OpenRequest() = default;
  // Runs before the result of any later log entry can be sent.
  virtual void OnAuthChanged() = 0;
  // Ends the request if QuorumWait::MustMove says so.
  virtual void OnOutage() = 0;
};

class Authorizer {
 public:
  // `server` must outlive this object.
  explicit Authorizer(server::LocalMember* server);
  Authorizer(const Authorizer&) = delete;
  Authorizer& operator=(const Authorizer&) = delete;

  server::LocalMember* server() const { return server_; }
  const auth::AuthStore& auth() const { return *auth_; }
  QuorumWait& quorum_wait() { return quorum_wait_; }
  const QuorumWait& quorum_wait() const { return quorum_wait_; }
  CallLoad& load() { return load_; }
  // Null without an audit log.
  Auditor* auditor() const { return quorum_wait_.auditor(); }
  // Whether the request must wait because the audit log's queue is full.
  bool AwaitsAudit(const CallContext& call, std::string_view request, bool is_refused) const {
    return auditor() != nullptr && !auditor()->HasRoom() &&
           (is_refused || auditor()->Records(call, request));
  }
  // Finishes a unary call and tells the auditor. Every unary call must be answered through this.
  void Answer(Call& call, absl::Status status, base::Reply&& reply = {}) const {
    if (auditor() != nullptr) auditor()->OnAnswer(call, status, reply);
    if (!status.ok() || call.method() == kLoginPath) CountAnswer(call, status);
    call.Finish(std::move(status), std::move(reply));
  }

  // Identifies the caller by its token, or else by its client certificate (AUTH-047). Returns
  // kNobody while authentication is off (AUTH-003). Fails like AuthStore::Identify.
  absl::StatusOr<auth::AuthInfo> Identify(CallContext& call) const;

  // Identifies the caller of a request that was rejected for its content before authentication.
  void LearnName(CallContext& call) const {
    if (auth_->enabled() && call.admission().who.username.empty()) Identify(call).IgnoreError();
  }

  // Checks that the caller may send `request` now. Sets `who` in the call's admission.
  absl::Status Check(CallContext& call, const Method& method, std::string_view request) const;
  // Like Check, for a write. It only authenticates the caller, because apply checks the
  // permissions.
  absl::Status CheckToken(CallContext& call) const;

  // Whether anybody may call the method for the sake of an older etcd's clients (AUTH-038).
  bool IsExempt(const Method& method) const;

  // Remembers that the client has a login that works. A sample of the requests is enough.
  void CountLogin(const CallContext& call) const;
  // What the health report says of refused clients, and of those that rely on exempt methods.
  void Report(base::Conditions* out) const;
  std::vector<std::string> Notes() const;

  // Returns the status to send to a rejected caller. Logs an invalid token, and counts the refusal
  // of a stream.
  static absl::Status Refusal(const CallContext& call, const Method& method, absl::Status status);

  // Whether the call's token comes from a login that this member has not applied yet (AUTH-042).
  bool IsTokenAhead(const CallContext& call) const;
  // Runs `then` once the member has applied that login, or after Timeouts::CatchUp.
  void AwaitToken(const CallContext& call, absl::AnyInvocable<void()> then);

  // Whether the call's token was signed at an auth revision that this member has not reached.
  bool IsSignedLater(const CallContext& call) const;

  // Whether other members may have acknowledged writes that this one has not applied.
  bool MayLag() const;
  bool CanCatchUp() const { return MayLag() && server_->expects_leader(); }
  // Calls `done` with OK once all entries committed before this call are applied. Keeps waiting
  // across leader changes.
  void CatchUp(absl::AnyInvocable<void(absl::Status)> done);

  // Runs `then` at the next change of users or roles, before that is answered, or within a tick.
  void AwaitChange(absl::AnyInvocable<void()> then);

  // Notifies `request` of auth changes and outages until it is destroyed.
  void Add(std::weak_ptr<OpenRequest> request);

 private:
  // nullopt: there is none, or it needed a login for all requests.
  const std::optional<membership::ReplacedEtcd>& LenientEtcd() const;
  bool HasEndedExemption() const;
  void CountAnswer(const Call& call, const absl::Status& status) const;
  void CountRefusal(const CallContext& call, const absl::Status& status) const;
  void RunAwaitingChange();
  void TellOpen(void (OpenRequest::*event)());
  absl::Status Record(CallContext& call, absl::StatusOr<auth::AuthInfo> who) const;

  server::LocalMember* const server_;
  auth::AuthStore* const auth_;
  QuorumWait quorum_wait_{server_};
  CallLoad load_{this};
  mutable ClientRefusals refusals_;               // statistics, which decide nothing
  std::vector<std::weak_ptr<OpenRequest>> open_;  // in order of arrival
  size_t purge_at_ = 0;                           // the size at which expired ones are removed
  size_t tokens_awaited_ = 0;
  std::vector<absl::AnyInvocable<void()>> awaiting_change_;
  // The result of LenientEtcd, and the record that it is for. Each keepalive needs it.
  mutable std::optional<membership::ReplacedEtcd> lenient_etcd_;
  mutable std::optional<std::string> read_record_;
  base::Lifetime lifetime_;  // the server's callbacks may outlive this object
};

}  // namespace etcdd::rpc
