#include "server/member/leases.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ApiError;
using base::ErrorId;

// A leader that could not answer is asked again this often (LEASE-008).
constexpr absl::Duration kForwardRetryInterval = absl::Milliseconds(50);

// The memory that LeaseLeases takes for a lease: in the reply, and for sorting.
constexpr uint64_t kListedLeaseBytes = 13 + sizeof(lease::Lessor::End);
// To sort so many leases takes about a millisecond. Fewer need not wait for a reader thread.
constexpr size_t kSortedOnStrandMax = 8192;

absl::Status NotPrimary() { return absl::UnknownError("not a primary lessor"); }

// Whether it is of no use to ask the leader again.
bool IsFinal(const absl::Status& status) {
  return status.ok() || base::IsApiError(status, ErrorId::kStopped) ||
         base::IsApiError(status, ErrorId::kAuthOldRevision);
}

uint64_t KeyFieldsBytes(const lease::Lessor& lessor, int64_t id) {
  const lease::LeaseSize size = lessor.SizeOf(id);
  return LeaseInfo::BytesOf(size.keys, size.key_bytes);
}

LeaseInfo InfoOf(const lease::Lessor& lessor, int64_t id, bool with_keys) {
  const lease::TimeToLive ttl = lessor.GetTimeToLive(id);
  LeaseInfo info{ttl.ttl_seconds, ttl.granted_ttl_seconds, {}};
  if (!with_keys) return info;
  info.Reserve(KeyFieldsBytes(lessor, id));
  lessor.ForEachKey(id, "", [&info](const std::string& key) {
    info.AddKey(key);
    return true;
  });
  return info;
}

std::string ListFields(std::vector<lease::Lessor::End> ends) {
  std::string fields;
  std::string one;
  for (const int64_t id : lease::Lessor::InListOrder(std::move(ends))) {
    one.clear();
    base::AppendVarintField(1, static_cast<uint64_t>(id), &one);
    base::AppendBytesField(2, one, &fields);
  }
  return fields;
}

}  // namespace

ProposalId Leases::Grant(int64_t id, int64_t ttl_seconds, Done done) {
  while (id == 0) {
    id = static_cast<int64_t>(parts_.random->Next() >> 1);
    if (parts_.lessor->Exists(id)) id = 0;
  }
  std::string body;
  ttl_seconds = std::max(ttl_seconds, parts_.lessor->min_ttl_seconds());  // LEASE-003
  base::AppendVarintField(1, static_cast<uint64_t>(ttl_seconds), &body);
  base::AppendVarintField(2, static_cast<uint64_t>(id), &body);
  return parts_.member->ProposeWithinQuota(RequestKind::kLeaseGrant, body,
                                           apply::kLeaseGrantCostBytes, std::move(done));
}

ProposalId Leases::Revoke(int64_t id, Done done, const auth::AuthInfo& who) {
  std::string body;
  base::AppendVarintField(1, static_cast<uint64_t>(id), &body);
  return parts_.member->Propose(RequestKind::kLeaseRevoke, body, std::move(done), Proposer::kAnyone,
                                who);
}

// --- Long replies --------------------------------------------------------------------------------

void Leases::ListForReply(Done done) {
  const uint64_t bytes = parts_.lessor->size() * kListedLeaseBytes;
  if (bytes <= kSmallReadBytes) return done(absl::OkStatus(), ListFields(parts_.lessor->Ends()));
  parts_.gate->Ask(
      bytes, [this, done = std::move(done)](absl::StatusOr<ReadGate::Pass> pass) mutable {
        if (!pass.ok()) return done(pass.status(), {});
        std::vector<lease::Lessor::End> ends = parts_.lessor->Ends();
        const bool is_long = ends.size() > kSortedOnStrandMax && parts_.readers != nullptr;
        base::Executor* const sorter = is_long ? parts_.readers : parts_.strand;
        sorter->Post([strand = parts_.strand, ends = std::move(ends), pass = *std::move(pass),
                      done = std::move(done)]() mutable {
          std::string fields = ListFields(std::move(ends));
          strand->Post(
              [fields = std::move(fields), pass = std::move(pass),
               done = std::move(done)]() mutable { done(absl::OkStatus(), std::move(fields)); });
        });
      });
}

// A follower goes by its own copy of the lease.
void Leases::WhenInfoFits(int64_t id, bool with_keys, InfoDone done,
                          absl::AnyInvocable<void(InfoDone)> ask) {
  const uint64_t bytes = with_keys ? KeyFieldsBytes(*parts_.lessor, id) : 0;
  if (bytes <= kSmallReadBytes) return ask(std::move(done));
  parts_.gate->Ask(bytes, [done = std::move(done),
                           ask = std::move(ask)](absl::StatusOr<ReadGate::Pass> pass) mutable {
    if (!pass.ok()) return done(pass.status());
    ask([done = std::move(done), pass = *std::move(pass)](absl::StatusOr<LeaseInfo> info) mutable {
      done(std::move(info));
    });
  });
}

// --- The leader's part ---------------------------------------------------------------------------

// LEASE-009. A leader that was paused or cut off may have been replaced without knowing. Its word
// counts for one heartbeat after a majority has confirmed it.
void Leases::EnsureLeadership(absl::AnyInvocable<void(bool)> done) {
  if (parts_.member->stopped() || !parts_.member->is_leader()) return done(false);
  if (parts_.member->is_only_voter()) return done(true);
  const absl::Duration asked_at = parts_.clock->Monotonic();
  const uint64_t term = parts_.member->raft_term();
  if (leadership_.term == term && asked_at - leadership_.confirmed_at <= options_.confirmed_for) {
    return done(true);
  }
  parts_.member->LinearizableRead(
      [this, asked_at, term, done = std::move(done)](absl::Status status) mutable {
        const bool leads =
            status.ok() && parts_.member->is_leader() && parts_.member->raft_term() == term;
        if (leads) leadership_ = {term, asked_at};
        done(leads);
      });
}

void Leases::RenewHere(int64_t id, RenewDone done, const auth::AuthInfo& judged) {
  EnsureLeadership([this, id, judged, done = std::move(done)](bool leads) mutable {
    if (!leads || !parts_.lessor->primary()) return done(NotPrimary(), 0);
    // LEASE-010: it may have been granted through another member a moment ago.
    if (parts_.lessor->Exists(id) && options_.fast_keep_alive) {
      return RenewAsLeader(id, judged, std::move(done));
    }
    parts_.member->CatchUp([this, id, judged, done = std::move(done)](absl::Status status) mutable {
      if (!status.ok()) return done(std::move(status), 0);
      if (!parts_.lessor->primary()) return done(NotPrimary(), 0);
      RenewAsLeader(id, judged, std::move(done));
    });
  });
}

// Requires: this member's lessor is the primary one.
void Leases::RenewAsLeader(int64_t id, const auth::AuthInfo& judged, RenewDone done) {
  const apply::Access access(parts_.auth, parts_.lessor, judged);
  if (IsOld(judged.revision) ||
      (!judged.username.empty() && !access.Lease(id, auth::Access::kWrite).ok())) {
    return done(ApiError(ErrorId::kAuthOldRevision), 0);
  }
  const lease::Renewal renewal = parts_.lessor->Renew(id);
  switch (renewal.outcome) {
    case lease::Renewal::Outcome::kRenewed:
      parts_.metrics->leases_renewed.Add();
      return done(absl::OkStatus(), renewal.ttl_seconds);
    case lease::Renewal::Outcome::kNotFound:
      return done(absl::OkStatus(), 0);
    case lease::Renewal::Outcome::kExpired:  // LEASE-011
      parts_.lessor->OnGone(id, [done = std::move(done)](bool gone) mutable {
        done(gone ? absl::OkStatus() : NotPrimary(), 0);
      });
      return;
    case lease::Renewal::Outcome::kNeedsCheckpoint: {
      ETCDD_FAILPOINT(beforeCheckpointInLeaseRenew);
      etcdserverpb::LeaseCheckpointRequest request;
      request.add_checkpoints()->set_id(id);
      parts_.member->Propose(
          RequestKind::kLeaseCheckpoint, request.SerializeAsString(),
          [this, id, done = std::move(done)](absl::Status status, std::string) mutable {
            if (!status.ok()) return done(std::move(status), 0);
            parts_.metrics->leases_renewed.Add();
            done(absl::OkStatus(), parts_.lessor->RenewAfterCheckpoint(id).ttl_seconds);
          },
          Proposer::kLeaderOnly);
      return;
    }
  }
}

void Leases::TimeToLiveHere(int64_t id, bool with_keys, InfoDone done,
                            const auth::AuthInfo& judged) {
  const LeaseInfoQuestion question{id, with_keys, judged.revision};
  WhenInfoFits(id, with_keys, std::move(done),
               [this, question](InfoDone then) { InfoAsLeader(question, std::move(then)); });
}

// A new leader does not know yet how far the others have committed: only once its leadership is
// confirmed has it all leases that were granted before.
void Leases::InfoAsLeader(const LeaseInfoQuestion& question, InfoDone done) {
  EnsureLeadership([this, question, done = std::move(done)](bool leads) mutable {
    if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped));
    if (!leads) return done(NotPrimary());
    parts_.member->CatchUp([this, question, done = std::move(done)](absl::Status status) mutable {
      if (!status.ok()) return done(std::move(status));
      if (!parts_.lessor->primary()) return done(NotPrimary());
      if (IsOld(question.auth_revision)) return done(ApiError(ErrorId::kAuthOldRevision));
      done(InfoOf(*parts_.lessor, question.id, question.with_keys));
    });
  });
}

void Leases::Start() {
  scan_timer_ = parts_.strand->PostAfter(lease::kExpiryScanInterval, [this, alive = alive_] {
    if (!*alive || parts_.member->stopped()) return;
    if (parts_.lessor->primary() && parts_.lessor->HasDue()) {
      // LEASE-014.
      EnsureLeadership([this](bool leads) {
        if (leads && parts_.lessor->primary()) return RevokeExpired();
        ETCDD_LOG(kWarn, "Ignore the lease revoking request because current member isn't a leader",
                  {{"local-member-id", base::LogId(options_.member_id)}});
      });
    }
    Start();
  });
}

void Leases::WhenTimesAreHandedOver(absl::AnyInvocable<void()> done) { done(); }

void Leases::RevokeExpired() {
  for (int64_t id :
       parts_.lessor->TakeExpired(lease::kExpiredPerScanMax, options_.request_timeout)) {
    parts_.metrics->leases_expired.Add();
    RevokeAsRoot(id);
  }
  const std::vector<lease::Checkpoint> checkpoints = parts_.lessor->TakeCheckpoints();
  if (checkpoints.empty()) return;
  etcdserverpb::LeaseCheckpointRequest request;
  for (const auto& checkpoint : checkpoints) {
    auto* out = request.add_checkpoints();
    out->set_id(checkpoint.id);
    out->set_remaining_ttl(checkpoint.remaining_ttl_seconds);
  }
  parts_.member->Propose(
      RequestKind::kLeaseCheckpoint, request.SerializeAsString(), [](absl::Status, std::string) {},
      Proposer::kLeaderOnly);
}

// AUTH-061. Users and roles may have changed on the way, and root's word with them.
void Leases::RevokeAsRoot(int64_t id) {
  std::string body;
  base::AppendVarintField(1, static_cast<uint64_t>(id), &body);
  parts_.member->Propose(
      RequestKind::kLeaseRevoke, body,
      [this, id](absl::Status status, std::string) {
        if (status.ok() || base::IsApiError(status, ErrorId::kLeaseNotFound)) return;
        if (base::IsApiError(status, ErrorId::kAuthOldRevision)) return RevokeAsRoot(id);
        ETCDD_LOG(kWarn, "failed to revoke lease",
                  {{"lease-id", base::LogId(static_cast<uint64_t>(id))}, base::LogField(status)});
      },
      Proposer::kLeaderOnly, parts_.auth->RootInfo());
}

// --- What other members pass on to it ------------------------------------------------------------

void Leases::Renew(int64_t id, RenewDone done, const auth::AuthInfo& judged) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), 0);
  auto shared = std::make_shared<RenewDone>(std::move(done));
  Forward(
      RenewalRequest(id), judged, parts_.clock->Monotonic() + options_.request_timeout,
      // What the leader itself does with it; this member may lead by then.
      [this, id, judged, shared](Refused refused) {
        auto answer = [shared, refused = std::move(refused)](absl::Status status,
                                                             int64_t ttl) mutable {
          if (!IsFinal(status)) return refused();
          (*shared)(std::move(status), ttl);
        };
        RenewHere(id, std::move(answer), judged);
      },
      [shared](absl::StatusOr<PeerReply> reply) {
        if (!reply.ok()) return (*shared)(reply.status(), 0);
        (*shared)(absl::OkStatus(), ParseRenewalReply(*reply));
      });
}

void Leases::TimeToLive(int64_t id, bool with_keys, InfoDone done, const auth::AuthInfo& judged) {
  const LeaseInfoQuestion question{id, with_keys, judged.revision};
  WhenInfoFits(id, with_keys, std::move(done),
               [this, question](InfoDone then) { AskForInfo(question, std::move(then)); });
}

void Leases::AskForInfo(const LeaseInfoQuestion& question, InfoDone done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped));
  auto shared = std::make_shared<InfoDone>(std::move(done));
  Forward(
      LeaseInfoRequest(question), {{}, question.auth_revision},
      parts_.clock->Monotonic() + options_.request_timeout,
      [this, question, shared](Refused refused) {
        ETCDD_FAILPOINT(beforeLookupWhenLeaseTimeToLive);
        InfoAsLeader(question, [this, shared, refused = std::move(refused)](
                                   absl::StatusOr<LeaseInfo> info) mutable {
          if (!IsFinal(info.status()) && !parts_.member->stopped()) return refused();
          (*shared)(std::move(info));
        });
      },
      [shared](absl::StatusOr<PeerReply> reply) {
        if (!reply.ok()) return (*shared)(reply.status());
        (*shared)(ParseLeaseInfoReply(*reply));
      });
}

// Until `deadline` the leader of the moment is asked: with `here` if that is this member, else over
// its peer URLs. `there` gets an answer that counts (OK or not found), or the error to report.
void Leases::Forward(PeerRequest request, const auth::AuthInfo& judged, absl::Duration deadline,
                     AskHere here, PeerClient::Done there) {
  if (parts_.member->stopped()) return there(ApiError(ErrorId::kStopped));
  if (!parts_.member->has_leader()) return there(ApiError(ErrorId::kNoLeader));
  if (parts_.clock->Monotonic() >= deadline) return there(ApiError(ErrorId::kTimeout));
  auto shared_there = std::make_shared<PeerClient::Done>(std::move(there));
  auto retry = [this, alive = alive_, request, judged, deadline, here, shared_there] {
    if (!*alive) return;
    Forward(request, judged, deadline, here,
            [shared_there](absl::StatusOr<PeerReply> reply) { (*shared_there)(std::move(reply)); });
  };
  auto again = [this, retry = std::move(retry)] {
    parts_.strand->PostAfter(kForwardRetryInterval, retry);
  };
  if (parts_.member->is_leader()) return here(std::move(again));
  request.headers.emplace_back(kCallerHeader, EncodeCaller(judged));
  parts_.member->AskLeader(std::move(request),
                           [shared_there, again](absl::StatusOr<PeerReply> reply) {
                             if (reply.ok() && reply->status == kHttpOldAuthRevision) {
                               return (*shared_there)(ApiError(ErrorId::kAuthOldRevision));
                             }
                             if (!reply.ok() || !IsLeaseAnswer(*reply)) return again();
                             (*shared_there)(std::move(reply));
                           });
}

}  // namespace etcdd::server
