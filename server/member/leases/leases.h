#pragma once

// Leases of one member: granted and revoked through the log, kept alive and ended by the leader
// alone. Any member takes a client's request and asks the leader.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

class LeaseBacklog;
class LeaseExpiry;
class LeaseForwarder;
class LeaseTimeTransfer;
class LeaseUptime;

class Leases {
 public:
  using Parts = LeaseParts;
  using Options = LeaseOptions;

  Leases(const Parts& parts, const Options& options);
  ~Leases();

  // Raft has a new leader, this member or another, or none (0).
  void OnLeader(uint64_t leader);
  // A member has answered a heartbeat of this term.
  void OnHeartbeatAnswer(uint64_t member);
  // This leader has put an entry with this data into the log, at `index` or before it.
  void OnAppended(uint64_t index, std::string_view data);
  // Answers all who wait.
  void Stop();

  // A page from the leader before this member. `done(true)` once it is dealt with: the sender then
  // tells its client that the handover is over. Its times hold by then, if a majority has confirmed
  // this leader. False: it is of no use here, nor are the others.
  void TakeTimes(LeaseTimes page, absl::AnyInvocable<void(bool wanted)> done);
  // `done` once the next leader has the remaining times of the leases, or cannot get them; at once
  // when nothing is to send. A member that has given its leadership away waits for it to stop.
  void WhenTimesAreHandedOver(absl::AnyInvocable<void()> done);

  // `id` 0 asks for an automatic one (LEASE-001).
  ProposalId Grant(int64_t id, int64_t ttl_seconds, Done done,
                   const auth::AuthInfo& who = auth::kNobody);
  ProposalId Revoke(int64_t id, Done done, const auth::AuthInfo& who = auth::kNobody);
  std::vector<int64_t> List() const { return parts_.lessor->List(); }
  // Answers with LeaseLeasesResponse.leases. A long list waits for memory, and a reader sorts it.
  void ListForReply(Done done, base::MemoryOwner* owner = nullptr);

  // The leader extends the lease when the keepalive arrives, and answers once a quorum has
  // confirmed its leadership. `done(status, ttl)`: ttl 0 = the lease is gone (LEASE-007).
  // kAuthOldRevision: the leader does not accept the caller.
  using RenewDone = absl::AnyInvocable<void(absl::Status, int64_t ttl_seconds)>;
  void Renew(int64_t id, RenewDone done,
             const std::shared_ptr<const LeaseCaller>& caller = std::make_shared<LeaseCaller>());
  using InfoDone = LeaseInfoDone;
  // `authorized` is the caller and the auth revision at which it was let in. kAuthOldRevision: the
  // leader knows a later one.
  // With many keys it waits for memory, as a long read does (read_admission.h).
  void TimeToLive(int64_t id, bool with_keys, InfoDone done,
                  const auth::AuthInfo& authorized = kUncheckedCaller,
                  base::MemoryOwner* owner = nullptr);
  // The same two for another member that asks this one as the leader: not passed on.
  void RenewHere(KeepAlive keepalive, RenewDone done);
  void TimeToLiveHere(int64_t id, bool with_keys, InfoDone done,
                      const auth::AuthInfo& authorized = kUncheckedCaller);
  // `done` gets a result for each (lease_exchange.h). The keepalives are of many clients, so those
  // that wait for apply delay the others by half an election timeout at most. Requires: not empty.
  using BatchDone = absl::AnyInvocable<void(const std::vector<int64_t>& results)>;
  void RenewBatchHere(std::vector<KeepAlive> keepalives, BatchDone done);

 private:
  bool IsOld(uint64_t auth_revision) const {
    return parts_.auth->enabled() && auth_revision < parts_.auth->revision();
  }
  bool MayRenew(int64_t id, const LeaseCaller& caller) const;
  // Whether entries that wait for apply could change the answer to a keepalive.
  bool NeedsApply(int64_t id, const LeaseCaller& caller) const;
  void BeginTerm();
  void EndTerm();
  void Tick();
  bool Leads() const;
  bool IsConfirmed() const;
  using Ready = LinearizableReader::Ready;
  // OK once this member is known to lead, and has applied the entries of earlier terms.
  void WhenConfirmed(Ready ready);
  // The same, and it has applied what is committed.
  void WhenCurrent(Ready ready);
  // The same callback, which gets an error as soon as this member's term ends.
  Ready WithinTerm(Ready ready);
  void FailWaiting(const absl::Status& status);
  void RenewAsLeader(int64_t id, RenewDone done);
  void AnswerRenewal(int64_t id, const lease::Renewal& renewal, RenewDone done);
  // Calls `ask(done)` once there is memory for the answer, or `done` with the refusal.
  void WhenInfoFits(int64_t id, bool with_keys, base::MemoryOwner* owner, InfoDone done,
                    absl::AnyInvocable<void(InfoDone)> ask);
  void AskForInfo(const LeaseInfoQuestion& question, InfoDone done);
  void InfoAsLeader(const LeaseInfoQuestion& question, InfoDone done);

  const Parts parts_;
  const Options options_;
  const std::unique_ptr<LeaseBacklog> backlog_;
  const std::unique_ptr<LeaseUptime> uptime_;
  const std::unique_ptr<LeaseForwarder> forwarder_;
  const std::unique_ptr<LeaseTimeTransfer> time_transfer_;

  // While this member leads.
  uint64_t term_ = 0;
  absl::Duration confirmed_at_;  // when it was last known to be the leader
  std::unique_ptr<LeaseExpiry> expiry_;
  base::TimerId tick_timer_ = 0;
  std::map<uint64_t, Ready> waiting_;  // by their numbers
  uint64_t last_waiting_ = 0;

  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
