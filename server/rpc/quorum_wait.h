#pragma once

// Where requests wait while this member cannot serve them: it is cut off from a majority, or it has
// started and is not ready yet (SRV-001). They go on if that ends soon. Once it is known that there
// is no majority they get `no leader`, and have had no effect.
// They also wait here for an audit log that must drop nothing.
//
// Confined to the loop.

#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/etcd_server.h"
#include "server/rpc/auditor.h"

namespace etcdd::rpc {

class QuorumWait {
 public:
  enum class Need {
    kOwnLog,    // the member is ready, or has applied its own log and knows its cluster
    kReady,     // the member is ready
    kMajority,  // it has a leader, or reaches enough voters to elect one
    kAuditRoom  // the audit log keeps up
  };

  // `server` must outlive the gate.
  explicit QuorumWait(server::EtcdServer* server) : server_(server) {}

  // True at first: only a member that lets clients in before it is ready says otherwise.
  bool ready() const { return ready_; }
  void SetReady(bool ready);

  // Null: none. It outlives its use here.
  void SetAuditor(Auditor* auditor) { auditor_ = auditor; }
  Auditor* auditor() const { return auditor_; }
  // Lets those go on who have what they need. It also happens at every tick.
  void Review();

  bool Has(Need need) const;
  // Whether it has applied all that it can without a leader.
  bool HasAppliedOwnLog() const;
  // OK once the member has what is needed. `done` may run within Await.
  using Done = absl::AnyInvocable<void(absl::Status)>;
  void Await(Need need, Done done);

 private:
  struct Waiter {
    Need need;
    absl::Duration deadline;
    Done done;
  };

  // Nothing: it waits on.
  std::optional<absl::Status> Verdict(const Waiter& waiter) const;
  void AnswerOrKeep(Waiter waiter);

  server::EtcdServer* const server_;
  Auditor* auditor_ = nullptr;
  bool ready_ = true;
  bool review_due_ = false;
  std::vector<Waiter> waiters_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
