#pragma once

// Holds requests while this member cannot serve them: it cannot reach a quorum, or it has started
// and is not ready yet (SRV-001). They continue if that ends before the request timeout. Once the
// member knows that there is no quorum, they fail with `no leader` and have had no effect.
//
// Requests also wait here when the audit log is full and must not drop events.
//
// Confined to the loop.

#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/rpc/auditor.h"

namespace etcdd::rpc {

class QuorumWait {
 public:
  enum class Need {
    kOwnLog,    // the member is ready, or has applied its own log and knows its cluster
    kReady,     // the member is ready
    kMajority,  // it has a leader, or reaches enough voters to elect one
    kAuditRoom  // the audit log can accept an event
  };

  // `server` must outlive this object.
  explicit QuorumWait(server::LocalMember* server) : server_(server) {}

  // Initially true. Only a member that accepts clients before it is ready sets it to false.
  bool ready() const { return ready_; }
  void SetReady(bool ready);

  // Null means no audit log. `auditor` must stay alive while it is set.
  void SetAuditor(Auditor* auditor) { auditor_ = auditor; }
  Auditor* auditor() const { return auditor_; }
  // Resumes the requests whose need is met. Also runs at every tick while requests wait.
  void Review();

  bool Has(Need need) const;
  // Whether the member has no leader and has applied all that it can without one.
  bool HasAppliedOwnLog() const;
  // Calls `done` with OK once `need` is met, or with the error for the client. `done` may run
  // before Await returns.
  using Done = absl::AnyInvocable<void(absl::Status)>;
  void Await(Need need, Done done);

 private:
  struct Waiter {
    Need need;
    absl::Duration deadline;
    Done done;
  };

  // Returns nullopt if the request must keep waiting.
  std::optional<absl::Status> Verdict(const Waiter& waiter) const;
  void AnswerOrKeep(Waiter waiter);

  server::LocalMember* const server_;
  Auditor* auditor_ = nullptr;
  bool ready_ = true;
  bool review_due_ = false;
  std::vector<Waiter> waiters_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
