#pragma once

// Holds requests while this member cannot serve them (member/status/serving.h), or sends their
// clients to another member (ADR 0038). A request that fails here has had no effect.
//
// Where etcd takes no connection, at a start and with a full disk, all gRPC clients are sent away.
// Where etcd lets requests wait, only its Go client is: that one repeats them for long enough even
// if it has no other endpoint (retry_pacer.h).
//
// Requests also wait here when the audit log is full and must not drop events.
//
// Confined to the loop.

#include <deque>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/member/status/serving.h"
#include "server/rpc/auditor.h"
#include "server/rpc/call.h"
#include "server/rpc/methods.h"
#include "server/rpc/retry_pacer.h"

namespace etcdd::rpc {

bool IsGoClient(const CallContext& call);
bool RequiresLeader(const CallContext& call);

class QuorumWait {
 public:
  enum class Need {
    kOwnLog,    // the member is ready, or has applied its own log and knows its cluster
    kReady,     // the member is ready
    kCluster,   // it follows the cluster
    kAuditRoom  // the audit log can accept an event
  };

  // `server` must outlive this object.
  explicit QuorumWait(server::LocalMember* server)
      : server_(server), serving_(server->serving()), pacer_(server->options().RequestTimeout()) {}

  // Initially true. Only a member that accepts clients before it is ready sets it to false.
  void SetReady(bool ready);

  // Null means no audit log. `auditor` must stay alive while it is set.
  void SetAuditor(Auditor* auditor) { auditor_ = auditor; }
  Auditor* auditor() const { return auditor_; }
  // Resumes the requests whose need is met. Also runs regularly while requests wait.
  void Review();

  bool Has(Need need) const;
  // What a new request must wait for before its handler sees it.
  std::optional<Need> Lacks(const CallContext& call, const Method& method,
                            bool is_token_ahead = false) const;
  // Whether the member has no leader and has applied all that it can without one.
  bool HasAppliedOwnLog() const;
  // Calls `done` with OK once `need` is met, or with the error for the client. `done` may run
  // before Await returns.
  using Done = absl::AnyInvocable<void(absl::Status)>;
  void Await(const CallContext& call, Need need, Done done);

  // Whether this open request should end, because only another member can go on with it.
  bool MustMove(const CallContext& call, const Method& method) const;
  // Whether a call that requires a leader should try another member before it gets `no leader`.
  bool MovesLogin(const CallContext& call);
  // Returns the answer for a client that is sent to another member.
  absl::Status SendAway();
  Dispatcher::Connections connections() const;

 private:
  enum class Client { kGo, kGrpc, kGateway, kOperator };
  struct Waiter {
    Need need;
    Client client;
    absl::Duration deadline;
    Done done;
  };

  absl::Duration WaitOfGoTry(const CallContext& call, absl::Duration now);
  // Returns nullopt if the request must keep waiting.
  std::optional<absl::Status> Verdict(const Waiter& waiter);
  void AnswerOrKeep(Waiter waiter);

  server::LocalMember* const server_;
  server::Serving& serving_;
  RetryPacer pacer_;
  Auditor* auditor_ = nullptr;
  bool review_due_ = false;
  std::vector<Waiter> waiters_;
  absl::Duration sent_away_at_ = -absl::InfiniteDuration();
  // The recent moves of logins, by client and by time.
  std::multiset<const base::MemoryOwner*> moved_clients_;
  std::deque<std::pair<absl::Duration, const base::MemoryOwner*>> moves_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
