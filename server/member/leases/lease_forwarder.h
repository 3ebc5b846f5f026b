#pragma once

// Takes a question about a lease to whoever leads, this member or another (LEASE-008). A question
// waits while there is no leader, and goes to a new one at once, without waiting for the old one's
// answer. Renewals and questions for the time may be asked twice; the first answer counts.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/lease_batcher.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

// A leader that could not answer is asked again this often.
inline constexpr absl::Duration kForwardRetryInterval = absl::Milliseconds(50);

class LeaseForwarder {
 public:
  using Done = LeaseInfoDone;
  // Makes one attempt: at this member if it leads (`here`), else at the leader.
  using Question = std::function<void(bool here, Done)>;

  // Both outlive this.
  LeaseForwarder(const LeaseParts& parts, const LeaseOptions& options)
      : parts_(parts), options_(options) {}

  // Errors: kAuthOldRevision; kStopped; kTimeout or kNoLeader after a request timeout, or two if
  // the leader changes.
  void Ask(Question question, Done done);
  // 0: there is none.
  void OnLeader(uint64_t leader);
  void Stop();
  // For keepalives to the present leader. Requires: there is one.
  LeaseBatcher& batcher() { return *batcher_; }

 private:
  struct Pending {
    Question question;
    Done done;
    absl::Duration asked_at;
    absl::Duration deadline;
    uint64_t attempts = 0;
    bool on_its_way = false;  // the last attempt, to the present leader
  };

  void Send(uint64_t number);
  void OnAnswer(uint64_t number, uint64_t attempt, absl::StatusOr<LeaseInfo> answer);
  void Finish(uint64_t number, absl::StatusOr<LeaseInfo> answer);
  void SweepAfter(absl::Duration delay);
  // Sends what is not on its way, and fails what is late.
  void Sweep();

  const LeaseParts& parts_;
  const LeaseOptions& options_;

  // Shared, because a question may be answered while it is being sent.
  std::map<uint64_t, std::shared_ptr<Pending>> pending_;  // by their numbers
  uint64_t last_number_ = 0;
  uint64_t leader_ = 0;
  std::optional<LeaseBatcher> batcher_;
  base::TimerId sweep_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
