#include "server/member/leases/leases.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/failpoint.h"
#include "server/member/leases/lease_backlog.h"
#include "server/member/leases/lease_expiry.h"
#include "server/member/leases/lease_forwarder.h"
#include "server/member/leases/lease_time_transfer.h"
#include "server/member/leases/lease_uptime.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ApiError;
using base::ErrorId;

// The memory that LeaseLeases takes for a lease: in the reply, and for sorting.
constexpr uint64_t kListedLeaseBytes = 13 + sizeof(lease::Lessor::End);
// To sort so many leases takes about a millisecond. Fewer need not wait for a reader thread.
constexpr size_t kSortedOnStrandMax = 8192;

absl::Status NotPrimary() { return absl::UnknownError("not a primary lessor"); }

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

Leases::Leases(const Parts& parts, const Options& options)
    : parts_(parts),
      options_(options),
      backlog_(std::make_unique<LeaseBacklog>(parts_)),
      uptime_(std::make_unique<LeaseUptime>(parts_, options_)),
      forwarder_(std::make_unique<LeaseForwarder>(parts_, options_)),
      time_transfer_(std::make_unique<LeaseTimeTransfer>(parts_, options_)) {}

Leases::~Leases() = default;

void Leases::Stop() {
  parts_.strand->Cancel(tick_timer_);
  expiry_ = nullptr;
  forwarder_->Stop();
  FailWaiting(ApiError(ErrorId::kStopped));
  time_transfer_->Stop();
}

ProposalId Leases::Grant(int64_t id, int64_t ttl_seconds, Done done, const auth::AuthInfo& who) {
  while (id == 0) {
    id = static_cast<int64_t>(parts_.random->Next() >> 1);
    if (parts_.lessor->Exists(id)) id = 0;
  }
  std::string body;
  ttl_seconds = std::max(ttl_seconds, parts_.lessor->min_ttl_seconds());  // LEASE-003
  base::AppendVarintField(1, static_cast<uint64_t>(ttl_seconds), &body);
  base::AppendVarintField(2, static_cast<uint64_t>(id), &body);
  return parts_.member->ProposeWithinQuota(RequestKind::kLeaseGrant, body,
                                           apply::kLeaseGrantCostBytes, std::move(done), who);
}

ProposalId Leases::Revoke(int64_t id, Done done, const auth::AuthInfo& who) {
  std::string body;
  base::AppendVarintField(1, static_cast<uint64_t>(id), &body);
  return parts_.member->Propose(RequestKind::kLeaseRevoke, body, std::move(done), Proposer::kAnyone,
                                who);
}

// --- Long replies --------------------------------------------------------------------------------

void Leases::ListForReply(Done done, base::MemoryOwner* owner) {
  const uint64_t bytes = parts_.lessor->size() * kListedLeaseBytes;
  if (bytes <= kSmallReadBytes) return done(absl::OkStatus(), ListFields(parts_.lessor->Ends()));
  parts_.admission->Ask(
      owner, bytes,
      [this, done = std::move(done)](absl::StatusOr<ReadAdmission::Permit> permit) mutable {
        if (!permit.ok()) return done(permit.status(), {});
        std::vector<lease::Lessor::End> ends = parts_.lessor->Ends();
        base::Executor* const sorter =
            ends.size() > kSortedOnStrandMax ? parts_.readers : parts_.strand;
        base::Offload(
            sorter, [ends = std::move(ends)]() mutable { return ListFields(std::move(ends)); },
            parts_.strand,
            [permit = *std::move(permit), done = std::move(done)](std::string fields) mutable {
              done(absl::OkStatus(), std::move(fields));
            });
      });
}

// A follower goes by its own copy of the lease.
void Leases::WhenInfoFits(int64_t id, bool with_keys, base::MemoryOwner* owner, InfoDone done,
                          absl::AnyInvocable<void(InfoDone)> ask) {
  const uint64_t bytes = with_keys ? KeyFieldsBytes(*parts_.lessor, id) : 0;
  if (bytes <= kSmallReadBytes) return ask(std::move(done));
  parts_.admission->Ask(
      owner, bytes,
      [done = std::move(done),
       ask = std::move(ask)](absl::StatusOr<ReadAdmission::Permit> permit) mutable {
        if (!permit.ok()) return done(permit.status());
        ask([done = std::move(done), permit = *std::move(permit)](
                absl::StatusOr<LeaseInfo> info) mutable { done(std::move(info)); });
      });
}

// --- Changes of leader ---------------------------------------------------------------------------

void Leases::OnLeader(uint64_t leader) {
  const bool leads = leader == options_.member_id;
  if (term_ != 0 && (!leads || term_ != parts_.member->raft_term())) EndTerm();
  if (leads && term_ == 0) BeginTerm();
  backlog_->Trim();
  time_transfer_->OnLeader(leader);
  forwarder_->OnLeader(leader);
}

void Leases::BeginTerm() {
  term_ = parts_.member->raft_term();
  confirmed_at_ = -absl::InfiniteDuration();
  uptime_->BeginTerm(term_);
  parts_.lessor->Promote(options_.election_timeout);
  time_transfer_->BeginTerm(term_);
  expiry_ = std::make_unique<LeaseExpiry>(parts_, backlog_.get());
  Tick();
  // The clock starts with the answer, so that even a term shorter than a tick counts.
  if (parts_.lessor->size() > 0) WhenCurrent([](const absl::Status&) {});
}

void Leases::EndTerm() {
  term_ = 0;
  parts_.strand->Cancel(tick_timer_);
  expiry_ = nullptr;
  time_transfer_->EndTerm(parts_.lessor->Demote());
  FailWaiting(NotPrimary());
}

void Leases::Tick() {
  backlog_->Trim();
  uptime_->Observe();
  expiry_->OnTick();
  tick_timer_ = parts_.strand->PostAfter(kLeaseTickInterval, lifetime_.Guard([this] { Tick(); }));
}

void Leases::OnHeartbeatAnswer(uint64_t member) { uptime_->OnHeard(member); }

void Leases::OnAppended(uint64_t index, std::string_view data) {
  backlog_->OnAppended(index, data);
}

void Leases::TakeTimes(LeaseTimes page, absl::AnyInvocable<void(bool wanted)> done) {
  if (parts_.member->stopped() || !time_transfer_->Wants(page)) return done(false);
  // This member may not have applied all grants yet.
  WhenCurrent([this, page = std::move(page), done = std::move(done)](const absl::Status&) mutable {
    time_transfer_->Take(std::move(page));
    if (expiry_ != nullptr) expiry_->RevokeSoon();
    done(true);
  });
}

void Leases::WhenTimesAreHandedOver(absl::AnyInvocable<void()> done) {
  time_transfer_->WhenSent(std::move(done));
}

// --- The leader's part ---------------------------------------------------------------------------

// Raft may have stepped down in this turn, and not told of it yet.
bool Leases::Leads() const {
  return parts_.member->is_leader() && term_ == parts_.member->raft_term() &&
         parts_.lessor->primary() && !parts_.member->stopped();
}

// LEASE-009. A leader that was paused or cut off may have been replaced without knowing. Its word
// counts for one heartbeat after a majority has confirmed it. Even an only voter first applies the
// entries of earlier terms, which may revoke leases.
bool Leases::IsConfirmed() const {
  return Leads() && (parts_.clock->Monotonic() - confirmed_at_ <= options_.heartbeat_interval ||
                     (parts_.member->is_only_voter() && parts_.progress().applied_term == term_));
}

void Leases::WhenConfirmed(Ready ready) {
  if (!Leads()) return ready(NotPrimary());
  if (IsConfirmed()) return ready(absl::OkStatus());
  Ready confirmed = WithinTerm([this, asked_at = parts_.clock->Monotonic(),
                                ready = std::move(ready)](absl::Status status) mutable {
    if (status.ok()) {
      confirmed_at_ = std::max(confirmed_at_, asked_at);
      uptime_->OnConfirmed();
    }
    ready(std::move(status));
  });
  if (parts_.progress().applied_term == term_) return parts_.confirm(std::move(confirmed));
  parts_.member->LinearizableRead(std::move(confirmed));
}

void Leases::WhenCurrent(Ready ready) {
  WhenConfirmed([this, ready = std::move(ready)](absl::Status status) mutable {
    if (!status.ok()) return ready(std::move(status));
    parts_.member->CatchUp(WithinTerm(std::move(ready)));
  });
}

// A member whose disk stalls applies nothing, but its callers must move on to the next leader.
Leases::Ready Leases::WithinTerm(Ready ready) {
  waiting_.emplace(++last_waiting_, std::move(ready));
  return [this, number = last_waiting_](absl::Status status) {
    auto waiting = waiting_.extract(number);
    if (!waiting.empty()) waiting.mapped()(Leads() ? std::move(status) : NotPrimary());
  };
}

void Leases::FailWaiting(const absl::Status& status) {
  for (auto& [number, ready] : std::exchange(waiting_, {})) ready(status);
}

bool Leases::MayRenew(int64_t id, const LeaseCaller& caller) const {
  auth::AuthStore* const auth = parts_.auth;
  if (!auth->enabled()) return true;
  const auto may_write = [&](const auth::AuthInfo& who) {
    return apply::Access(auth, parts_.lessor, who).Lease(id, auth::Access::kWrite).ok();
  };
  const auth::AuthInfo& authorized = caller.authorized;
  if (authorized.revision == auth::kAnyRevision && authorized.password_stamp != 0 &&
      authorized.password_stamp != auth->PasswordStamp(authorized.username)) {
    return false;
  }
  if (!IsOld(authorized.revision)) return authorized.username.empty() || may_write(authorized);
  if (caller.token.empty()) {
    return authorized.password_stamp != 0 &&
           authorized.password_stamp == auth->PasswordStamp(authorized.username) &&
           may_write(auth->AsOfNow(authorized));
  }
  std::optional<auth::AuthInfo> login;
  const absl::StatusOr<auth::AuthInfo> who = auth->Identify(caller.token, &login);
  return who.ok() && auth->CheckUser(*who).ok() && may_write(*who);
}

// LEASE-010. Another member may have applied such an entry already, and answered its client.
bool Leases::NeedsApply(int64_t id, const LeaseCaller& caller) const {
  if (!options_.fast_keep_alive || caller.refused_by_member || !MayRenew(id, caller)) return true;
  if (!backlog_->Affects(id)) return false;
  // A learner may be a standby, which answers clients too.
  const bool is_alone = parts_.member->is_only_voter() && parts_.cluster->Learners().empty();
  return !is_alone || !parts_.lessor->Exists(id);
}

void Leases::RenewHere(KeepAlive keepalive, RenewDone done) {
  // The renewal has come in time: the wait for the majority must not cost the lease.
  if (Leads() && MayRenew(keepalive.id, *keepalive.caller)) parts_.lessor->Prolong(keepalive.id);
  WhenConfirmed([this, id = keepalive.id, caller = std::move(keepalive.caller),
                 done = std::move(done)](absl::Status confirmed) mutable {
    if (!confirmed.ok()) return done(std::move(confirmed), 0);
    if (!NeedsApply(id, *caller)) return RenewAsLeader(id, std::move(done));
    parts_.member->CatchUp(
        WithinTerm([this, id, caller, done = std::move(done)](absl::Status applied) mutable {
          if (!applied.ok()) return done(std::move(applied), 0);
          if (!MayRenew(id, *caller)) return done(ApiError(ErrorId::kAuthOldRevision), 0);
          RenewAsLeader(id, std::move(done));
        }));
  });
}

void Leases::RenewBatchHere(std::vector<KeepAlive> keepalives, BatchDone done) {
  struct Batch {
    std::vector<int64_t> results;
    size_t undecided = 0;
    BatchDone done;
    base::TimerId timer = 0;
    void Answer() {
      if (done != nullptr) std::exchange(done, nullptr)(results);
    }
  };
  const size_t count = keepalives.size();
  const auto batch = std::make_shared<Batch>(
      Batch{std::vector<int64_t>(count, kKeepAliveUndecided), count, std::move(done)});
  for (size_t i = 0; i < count; ++i) {
    RenewHere(std::move(keepalives[i]), [this, batch, i](const absl::Status& status, int64_t ttl) {
      const bool is_refused = base::IsApiError(status, ErrorId::kAuthOldRevision);
      batch->results[i] = status.ok() ? ttl : is_refused ? kKeepAliveRefused : kKeepAliveFailed;
      if (--batch->undecided > 0) return;
      parts_.strand->Cancel(batch->timer);
      batch->Answer();
    });
  }
  if (count == 1 || batch->undecided == 0) return;
  WhenConfirmed([this, batch](const absl::Status&) {
    if (batch->undecided == 0) return;
    batch->timer = parts_.strand->PostAfter(options_.election_timeout / 2,
                                            lifetime_.Guard([batch] { batch->Answer(); }));
  });
}

// Requires: Leads().
void Leases::RenewAsLeader(int64_t id, RenewDone done) {
  const lease::Renewal renewal = parts_.lessor->Renew(id);
  if (renewal.outcome != lease::Renewal::Outcome::kNeedsCheckpoint) {
    return AnswerRenewal(id, renewal, std::move(done));
  }
  ETCDD_FAILPOINT(beforeCheckpointInLeaseRenew);
  etcdserverpb::LeaseCheckpointRequest request;
  request.add_checkpoints()->set_id(id);
  Ready renew = WithinTerm([this, id, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), 0);
    AnswerRenewal(id, parts_.lessor->Prolong(id), std::move(done));
  });
  parts_.member->Propose(
      RequestKind::kLeaseCheckpoint, request.SerializeAsString(),
      [renew = std::move(renew)](absl::Status status, const base::Reply&) mutable {
        renew(std::move(status));
      },
      Proposer::kLeaderOnly);
}

void Leases::AnswerRenewal(int64_t id, const lease::Renewal& renewal, RenewDone done) {
  if (renewal.outcome == lease::Renewal::Outcome::kExpired) {  // LEASE-011
    return parts_.lessor->OnGone(id, [done = std::move(done)](bool gone) mutable {
      done(gone ? absl::OkStatus() : NotPrimary(), 0);
    });
  }
  if (renewal.outcome == lease::Renewal::Outcome::kRenewed) parts_.metrics->leases_renewed.Add();
  done(absl::OkStatus(), renewal.ttl_seconds);
}

void Leases::TimeToLiveHere(int64_t id, bool with_keys, InfoDone done,
                            const auth::AuthInfo& authorized) {
  const LeaseInfoQuestion question{id, with_keys, authorized.revision};
  WhenInfoFits(id, with_keys, /*owner=*/nullptr, std::move(done),
               [this, question](InfoDone then) { InfoAsLeader(question, std::move(then)); });
}

// A new leader does not know yet how far the others have committed: only once its leadership is
// confirmed has it all leases that were granted before.
void Leases::InfoAsLeader(const LeaseInfoQuestion& question, InfoDone done) {
  WhenCurrent([this, question, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    if (IsOld(question.auth_revision)) return done(ApiError(ErrorId::kAuthOldRevision));
    done(InfoOf(*parts_.lessor, question.id, question.with_keys));
  });
}

// --- Requests of clients, which go to the leader -------------------------------------------------

void Leases::Renew(int64_t id, RenewDone done, const std::shared_ptr<const LeaseCaller>& caller) {
  if (IsConfirmed() && !NeedsApply(id, *caller)) {
    const lease::Renewal renewal = parts_.lessor->Renew(id);
    if (renewal.outcome == lease::Renewal::Outcome::kRenewed) {
      return AnswerRenewal(id, renewal, std::move(done));
    }
  }
  auto ask = [this, keepalive = KeepAlive{id, caller}](bool here, InfoDone then) {
    if (!here) return forwarder_->batcher().Send(keepalive, std::move(then));
    auto answer = [then = std::move(then)](absl::Status status, int64_t ttl) mutable {
      if (!status.ok()) return then(std::move(status));
      then(LeaseInfo{ttl, 0, {}});
    };
    RenewHere(keepalive, std::move(answer));
  };
  forwarder_->Ask(std::move(ask), [done = std::move(done)](absl::StatusOr<LeaseInfo> info) mutable {
    done(info.status(), info.ok() ? info->ttl_seconds : 0);
  });
}

void Leases::TimeToLive(int64_t id, bool with_keys, InfoDone done, const auth::AuthInfo& authorized,
                        base::MemoryOwner* owner) {
  const LeaseInfoQuestion question{id, with_keys, authorized.revision};
  WhenInfoFits(id, with_keys, owner, std::move(done),
               [this, question](InfoDone then) { AskForInfo(question, std::move(then)); });
}

void Leases::AskForInfo(const LeaseInfoQuestion& question, InfoDone done) {
  const auto ask = [this, question](bool here, InfoDone then) {
    if (here) {
      ETCDD_FAILPOINT(beforeLookupWhenLeaseTimeToLive);
      return InfoAsLeader(question, std::move(then));
    }
    PeerRequest request = LeaseInfoRequest(question);
    request.headers.emplace_back(kCallerHeader, EncodeCaller({{}, question.auth_revision}));
    auto parse = [then = std::move(then)](const absl::StatusOr<PeerReply>& reply) mutable {
      absl::Status status = LeaseReplyStatus(reply);
      if (!status.ok()) return then(std::move(status));
      then(ParseLeaseInfoReply(*reply));
    };
    parts_.member->AskLeader(std::move(request), std::move(parse));
  };
  forwarder_->Ask(ask, std::move(done));
}

}  // namespace etcdd::server
