#pragma once

// Where requests wait while this member cannot serve them: it is cut off from a majority, or it has
// started and is not ready yet (SRV-001). They go on if that ends soon. Once it is known that there
// is no majority they get `no leader`, and have had no effect.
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

namespace etcdd::rpc {

class MajorityGate {
 public:
  enum class Need {
    kOwnLog,   // the member is ready, or has applied its own log and knows its cluster
    kReady,    // the member is ready
    kMajority  // it has a leader, or reaches enough voters to elect one
  };

  // `server` must outlive the gate.
  explicit MajorityGate(server::EtcdServer* server) : server_(server) {}

  // True at first: only a member that lets clients in before it is ready says otherwise.
  bool ready() const { return ready_; }
  void SetReady(bool ready);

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
  void Review();

  server::EtcdServer* const server_;
  bool ready_ = true;
  bool review_due_ = false;
  std::vector<Waiter> waiters_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
