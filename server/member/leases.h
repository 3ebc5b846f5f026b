#pragma once

// Leases of one member: granted and revoked through the log, kept alive and ended by the leader
// alone. Any member takes a client's request and asks the leader.
//
// Confined to the server strand.

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/auth/auth_store.h"
#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/lease/lessor.h"
#include "server/member/lease_exchange.h"
#include "server/member/member_core.h"
#include "server/member/read_gate.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

class Leases {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    base::Random* random = nullptr;
    ServerMetrics* metrics = nullptr;
    lease::Lessor* lessor = nullptr;
    auth::AuthStore* auth = nullptr;
    MemberCore* member = nullptr;
    ReadGate* gate = nullptr;
    base::Executor* readers = nullptr;  // for long lists; null: the strand
  };
  struct Options {
    uint64_t member_id = 0;
    // A leader's word counts for so long after a majority has confirmed it.
    absl::Duration confirmed_for;
    absl::Duration request_timeout;
    bool fast_keep_alive = true;
  };

  Leases(const Parts& parts, const Options& options) : parts_(parts), options_(options) {}
  ~Leases() { *alive_ = false; }

  // The leader ends those whose time is over, from here on until Stop.
  void Start();
  void Stop() { parts_.strand->Cancel(scan_timer_); }

  // `done` once the next leader has the remaining times of the leases, or cannot get them; at once
  // when nothing is to send. A member that has given its leadership away waits for it to stop.
  void WhenTimesAreHandedOver(absl::AnyInvocable<void()> done);

  // `id` 0 asks for an automatic one (LEASE-001).
  ProposalId Grant(int64_t id, int64_t ttl_seconds, Done done);
  ProposalId Revoke(int64_t id, Done done, const auth::AuthInfo& who = auth::kNobody);
  std::vector<int64_t> List() const { return parts_.lessor->List(); }
  // Answers with LeaseLeasesResponse.leases. A long list waits for memory, and a reader sorts it.
  void ListForReply(Done done);

  // Below, `judged` is the caller and the auth revision at which it was let in. kAuthOldRevision:
  // the leader knows a later one, or keys of the lease that the caller may not renew, and has done
  // nothing.

  // `done(status, ttl)`: ttl 0 = the lease is gone (LEASE-007).
  using RenewDone = absl::AnyInvocable<void(absl::Status, int64_t ttl_seconds)>;
  void Renew(int64_t id, RenewDone done, const auth::AuthInfo& judged = kUnjudged);
  using InfoDone = absl::AnyInvocable<void(absl::StatusOr<LeaseInfo>)>;
  // With many keys it waits for memory, as a long read does (read_gate.h).
  void TimeToLive(int64_t id, bool with_keys, InfoDone done,
                  const auth::AuthInfo& judged = kUnjudged);
  // The same two for another member that asks this one as the leader: not passed on.
  void RenewHere(int64_t id, RenewDone done, const auth::AuthInfo& judged = kUnjudged);
  void TimeToLiveHere(int64_t id, bool with_keys, InfoDone done,
                      const auth::AuthInfo& judged = kUnjudged);

 private:
  bool IsOld(uint64_t auth_revision) const {
    return parts_.auth->enabled() && auth_revision < parts_.auth->revision();
  }
  void EnsureLeadership(absl::AnyInvocable<void(bool leads)> done);
  void RenewAsLeader(int64_t id, const auth::AuthInfo& judged, RenewDone done);
  // Calls `ask(done)` once there is memory for the answer, or `done` with the refusal.
  void WhenInfoFits(int64_t id, bool with_keys, InfoDone done,
                    absl::AnyInvocable<void(InfoDone)> ask);
  void AskForInfo(const LeaseInfoQuestion& question, InfoDone done);
  void InfoAsLeader(const LeaseInfoQuestion& question, InfoDone done);
  void RevokeExpired();
  void RevokeAsRoot(int64_t id);
  // Called instead of an answer: this member turned out not to lead.
  using Refused = absl::AnyInvocable<void()>;
  using AskHere = std::function<void(Refused)>;
  void Forward(PeerRequest request, const auth::AuthInfo& judged, absl::Duration deadline,
               AskHere here, PeerClient::Done there);

  const Parts parts_;
  const Options options_;
  // When this member, leading, was last known to be the leader.
  struct Leadership {
    uint64_t term = 0;
    absl::Duration confirmed_at = -absl::InfiniteDuration();
  };
  Leadership leadership_;
  base::TimerId scan_timer_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace etcdd::server
