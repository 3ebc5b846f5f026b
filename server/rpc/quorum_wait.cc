#include "server/rpc/quorum_wait.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "server/base/api_error.h"
#include "server/base/retry_elsewhere.h"
#include "server/rpc/proxied_connection.h"
#include "server/rpc/request.h"

namespace etcdd::rpc {
namespace {

using server::Obstacle;

constexpr absl::Duration kReviewInterval = absl::Milliseconds(50);
// The Go client opens a stream again without a limit, and with hardly a pause.
constexpr absl::Duration kGoStreamWait = absl::Milliseconds(250);
// A client hears the cause so long before its deadline, and learns that its write had no effect.
constexpr absl::Duration kAnswerAhead = absl::Milliseconds(150);

// Their clients wait for the writes of others.
bool AwaitsEvents(const Method& method) {
  return method.permission == Permission::kReadWatchedRange || method.is_recipe();
}

bool IsKeepAlive(const Method& method) { return method.path.ends_with("/LeaseKeepAlive"); }

// An operator needs these to learn why there is no quorum, and from which member to recover.
bool ShowsMember(const Method& method) {
  return method.path == "/etcdserverpb.Maintenance/Status" ||
         method.path == "/etcdserverpb.Cluster/MemberList" ||
         method.path == "/etcdd.v1.Overview/Get";
}

}  // namespace

bool IsGoClient(const CallContext& call) {
  return call.is_grpc() && call.metadata(base::kClientVersionKey).has_value();
}

bool RequiresLeader(const CallContext& call) { return call.metadata("hasleader") == "true"; }

void QuorumWait::SetReady(bool ready) {
  serving_.SetPreparing(!ready);
  // Not from here: the member becomes ready in the middle of an apply.
  server_->strand().Post(lifetime_.Guard([this] { Review(); }));
}

bool QuorumWait::Has(Need need) const {
  if (need == Need::kAuditRoom) return auditor_ == nullptr || auditor_->HasRoom();
  if (need == Need::kCluster) return serving_.follows_cluster();
  if (serving_.obstacle() != Obstacle::kStarting) return true;
  // A member that joins has an empty log.
  return need == Need::kOwnLog && HasAppliedOwnLog() &&
         server_->cluster().member(server_->identity().member_id) != nullptr;
}

std::optional<QuorumWait::Need> QuorumWait::Lacks(const CallContext& call, const Method& method,
                                                  bool is_token_ahead) const {
  // The proxy may have a member with newer data. If it has none, it returns as an ordinary client.
  // A token may be from a login that this member cannot learn of, so it must not be called invalid.
  if (!serving_.follows_cluster() && call.admission().route->is_stream && !IsKeepAlive(method) &&
      (IsProxy(call) || is_token_ahead)) {
    return Need::kCluster;
  }
  switch (serving_.obstacle()) {
    case Obstacle::kStarting:
      // A survivor's data may be all that is left. Without a version, a member has no data yet, and
      // its snapshot must not replace a good one.
      if (method.path.ends_with("/Snapshot") && !server_->cluster().version().empty()) {
        return Need::kOwnLog;
      }
      return ShowsMember(method) ? Need::kOwnLog : Need::kReady;
    case Obstacle::kNoLeader:
      if (IsKeepAlive(method)) return Need::kCluster;
      break;
    case Obstacle::kDiskFull:  // even a serializable read would get older without a limit
      if (AwaitsEvents(method) || method.path.starts_with("/etcdserverpb.KV/")) {
        return Need::kCluster;
      }
      break;
    default:
      break;
  }
  return std::nullopt;
}

bool QuorumWait::HasAppliedOwnLog() const {
  // Entries that are still to be applied may take a caller's permissions away.
  return !server_->has_leader() && server_->applied_index() >= server_->committed_index();
}

// A watch ends only where etcd would exit. Its client resumes after the last event, and no member
// can promise that another one has not compacted that revision.
bool QuorumWait::MustMove(const CallContext& call, const Method& method) const {
  const Obstacle obstacle = serving_.obstacle();
  if (obstacle == Obstacle::kDiskFull) return AwaitsEvents(method);
  // A caller that requires a leader gets `no leader`, as from etcd.
  return obstacle == Obstacle::kNoLeader && IsKeepAlive(method) && IsGoClient(call) &&
         !RequiresLeader(call);
}

// The Go client logs in anew for each try of a keepalive stream, and pauses for 500 ms after an
// error. If both steps could fail here, its turns among the endpoints could miss the others for
// long. A login that keeps returning has found no better member.
bool QuorumWait::MovesLogin(const CallContext& call) {
  constexpr size_t kMovesMax = 3;
  constexpr absl::Duration kMoveCountsFor = absl::Seconds(10);
  if (!IsGoClient(call) || !call.method().ends_with(".Auth/Authenticate")) return false;
  const absl::Duration now = server_->clock().Monotonic();
  for (; !moves_.empty() && now - moves_.front().first > kMoveCountsFor; moves_.pop_front()) {
    moved_clients_.erase(moved_clients_.find(moves_.front().second));
  }
  if (moved_clients_.count(call.memory_owner()) >= kMovesMax) return false;
  moved_clients_.insert(call.memory_owner());
  moves_.emplace_back(now, call.memory_owner());
  return true;
}

absl::Status QuorumWait::SendAway() {
  sent_away_at_ = server_->clock().Monotonic();
  return base::RetryElsewhere();
}

Dispatcher::Connections QuorumWait::connections() const {
  using enum Dispatcher::Connections;
  if (server_->clock().Monotonic() - sent_away_at_ >= kConnectionDelay || !serving_.is_closed()) {
    return kServe;
  }
  return serving_.obstacle() == Obstacle::kStarting ? kDelay : kRefuse;
}

void QuorumWait::Await(const CallContext& call, Need need, Done done) {
  if (!server_->stopped() && Has(need)) return done(absl::OkStatus());
  Client client = call.is_grpc() ? Client::kGrpc : Client::kGateway;
  if (IsProxy(call) || (IsGoClient(call) && base::IsRepeatedByGoClient(call.method()))) {
    client = Client::kGo;
  }
  if (need == Need::kOwnLog || call.metadata(base::kWantsReasonKey)) client = Client::kOperator;
  const absl::Duration now = server_->clock().Monotonic();
  absl::Duration wait = server_->options().RequestTimeout();
  if (need != Need::kAuditRoom) {
    wait = client == Client::kGo ? WaitOfGoTry(call, now)
                                 : std::min(wait, call.deadline() - now - kAnswerAhead);
  }
  AnswerOrKeep({need, client, now + wait, std::move(done)});
}

absl::Duration QuorumWait::WaitOfGoTry(const CallContext& call, absl::Duration now) {
  // Each try at a closed member needs a new connection, which takes a second.
  if (serving_.is_closed() || IsProxy(call)) return absl::ZeroDuration();
  if (call.admission().route->is_stream) return kGoStreamWait;
  const size_t hash = absl::HashOf(call.memory_owner(), call.metadata(kProxiedConnectionKey),
                                   call.method(), static_cast<const Call&>(call).request());
  // A shorter wait would last until the next review, and so perhaps beyond the deadline.
  return absl::Floor(pacer_.WaitOf(hash, call.deadline(), now), kReviewInterval);
}

std::optional<absl::Status> QuorumWait::Verdict(const Waiter& waiter) {
  if (server_->stopped()) return base::ApiError(base::ErrorId::kStopped);
  if (Has(waiter.need)) return absl::OkStatus();
  bool is_due = server_->clock().Monotonic() >= waiter.deadline;
  if (waiter.need == Need::kAuditRoom) {
    if (!is_due) return std::nullopt;
    return absl::UnavailableError(
        "etcdserver: the audit log cannot be written, so the request was not carried out; look at "
        "the disk of --audit-log-path");
  }
  const Obstacle obstacle = serving_.obstacle();
  switch (waiter.client) {
    case Client::kGo:
      if (is_due) return SendAway();
      break;
    case Client::kGrpc:
      if (serving_.is_closed()) return SendAway();
      break;
    case Client::kGateway:
      if (obstacle == Obstacle::kDiskFull || (obstacle == Obstacle::kStarting && is_due)) {
        return base::RetryElsewhere();
      }
      break;
    case Client::kOperator:
      is_due |= waiter.need != Need::kOwnLog &&
                (obstacle > Obstacle::kNoLeader || server_->leadership().LacksMajority());
      break;
  }
  if (!is_due) return std::nullopt;
  return serving_.Check(obstacle);
}

void QuorumWait::AnswerOrKeep(Waiter waiter) {
  if (std::optional<absl::Status> verdict = Verdict(waiter)) {
    return waiter.done(*std::move(verdict));
  }
  waiters_.push_back(std::move(waiter));
  if (std::exchange(review_due_, true)) return;
  server_->strand().PostAfter(kReviewInterval, lifetime_.Guard([this] {
    review_due_ = false;
    Review();
  }));
}

void QuorumWait::Review() {
  for (Waiter& waiter : std::exchange(waiters_, {})) AnswerOrKeep(std::move(waiter));
}

}  // namespace etcdd::rpc
