#include "server/member/cluster/leadership.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;

// Election timeouts: a member campaigns within two, and the vote may be split.
constexpr int kElectionTimeoutsMax = 3;
// How long there may be no leader before the log complains, and how often it does.
constexpr absl::Duration kVacancyTolerated = absl::Seconds(5);
constexpr absl::Duration kVacancyLineInterval = absl::Seconds(10);
// The new leader may need this member's vote, which leaves only once it is on the disk.
constexpr absl::Duration kFarewell = absl::Milliseconds(300);
// Election timeouts between two attempts of a leader with a stalled disk to hand over.
constexpr int kStallRetryTimeouts = 3;
// For so many election timeouts after apply has waited for it, a storage is no better than others.
constexpr int kStorageSuspectTimeouts = 60;

}  // namespace

void Leadership::Start() {
  vacant_since_ = parts_.clock->Monotonic();
  vacancy_line_due_ = vacant_since_ + kVacancyTolerated;
}

void Leadership::OnTick() {
  FinishMoves();
  WatchWal();
  WatchStorage();
  WarnOfVacancy();
}

void Leadership::OnLeader(uint64_t leader) {
  const uint64_t former = std::exchange(leader_, leader);
  last_answers_.clear();
  const uint64_t term = parts_.member->raft_term();
  const bool is_gone = former != raft::kNoNode && former != parts_.cluster->local_member_id() &&
                       !Reaches(former) && ReachesMajority();
  deposed_ = std::exchange(leader_term_, term) < term || is_gone;
  stall_watch_ = StallWatch(options_.election_timeout / 2);
  FinishMoves();
  const absl::Duration now = parts_.clock->Monotonic();
  vacant_since_ = leader_ == raft::kNoNode ? now : absl::InfiniteDuration();
  vacancy_line_due_ = now + kVacancyTolerated;
  if (leader_ == raft::kNoNode) return;
  parts_.metrics->leader_changes.Add();
  elected_at_ = now;
  base::Log(base::LogLevel::kInfo, "raft", __FILE__, __LINE__,
            absl::StrCat("raft.node: ", base::LogId(parts_.cluster->local_member_id()),
                         " elected leader ", base::LogId(leader_), " at term ",
                         parts_.member->raft_term()));
}

void Leadership::OnHeartbeatAnswer(uint64_t member) {
  last_answers_[member] = {parts_.clock->Monotonic(),
                           parts_.network->ActiveSince(member).has_value()};
}

bool Leadership::Reaches(uint64_t member) const {
  if (parts_.network->ActiveSince(member).has_value()) return true;
  // An answer from before the connection broke proves nothing: the member may have stopped since.
  const auto answer = last_answers_.find(member);
  return answer != last_answers_.end() && !answer->second.was_connected &&
         parts_.clock->Monotonic() - answer->second.at < options_.election_timeout / 2;
}

bool Leadership::AnswersHeartbeats(uint64_t member) const {
  const auto answer = last_answers_.find(member);
  return answer != last_answers_.end() &&
         parts_.clock->Monotonic() - answer->second.at <= options_.election_timeout / 3;
}

bool Leadership::ExpectsLeader() const {
  if (leader_ != raft::kNoNode) return true;
  return deposed_ && parts_.clock->Monotonic() - vacant_since_ < options_.election_timeout;
}

bool Leadership::LacksLeader() const {
  return IsCutOff() || parts_.clock->Monotonic() - vacant_since_ >= options_.election_timeout;
}

bool Leadership::VacancyIsLong() const {
  const absl::Duration vacancy = parts_.clock->Monotonic() - vacant_since_;
  return vacancy >= kElectionTimeoutsMax * options_.election_timeout;
}

bool Leadership::ReachesMajority() const {
  const std::vector<uint64_t> voters = parts_.cluster->Voters();
  const auto reached = std::ranges::count_if(voters, [this](uint64_t id) {
    return id == parts_.cluster->local_member_id() || parts_.network->ActiveSince(id).has_value();
  });
  return static_cast<size_t>(reached) > voters.size() / 2;
}

// Raft's own lines tell what it tries; this one what is missing.
void Leadership::WarnOfVacancy() {
  const absl::Duration now = parts_.clock->Monotonic();
  if (leader_ != raft::kNoNode || now < vacancy_line_due_) return;
  vacancy_line_due_ = now + kVacancyLineInterval;
  const std::vector<uint64_t> voters = parts_.cluster->Voters();
  std::vector<std::string> out_of_reach;
  for (uint64_t id : voters) {
    if (id == parts_.cluster->local_member_id()) continue;
    if (!parts_.network->ActiveSince(id).has_value()) out_of_reach.push_back(base::LogId(id));
  }
  ETCDD_LOG(kWarn, "there is no leader; writes and linearizable reads wait for one",
            {{"voters", voters.size()},
             {"voters-needed", voters.size() / 2 + 1},
             {"voters-out-of-reach", out_of_reach}});
}

// --- Timeouts ------------------------------------------------------------------------------------

absl::Status Leadership::TimeoutStatus(absl::Duration started) const {
  if (started >= elected_at_ - 2 * options_.election_timeout && started < elected_at_) {
    return ApiError(ErrorId::kTimeoutDueToLeaderFail);
  }
  const bool lost_connection = leader_ != raft::kNoNode && LostConnectionSince(started);
  return ApiError(lost_connection ? ErrorId::kTimeoutDueToConnectionLost : ErrorId::kTimeout);
}

// Whether the connections this member needs to have its proposals committed have not been there
// since `started`.
bool Leadership::LostConnectionSince(absl::Duration started) const {
  if (parts_.network->transport == nullptr) return false;
  const auto connected = [&](uint64_t id) {
    const auto since = parts_.network->ActiveSince(id);
    return since.has_value() && *since < started;
  };
  if (!parts_.member->is_leader()) return !connected(leader_);
  const std::vector<uint64_t> voters = parts_.cluster->Voters();
  const auto count = std::count_if(voters.begin(), voters.end(), [&](uint64_t id) {
    return id == parts_.cluster->local_member_id() || connected(id);
  });
  return static_cast<size_t>(count) < voters.size() / 2 + 1;
}

// --- Another leader ------------------------------------------------------------------------------

void Leadership::Move(uint64_t target, Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (!parts_.member->is_leader()) return done(ApiError(ErrorId::kNotLeader), {});
  const membership::Member* member = parts_.cluster->member(target);
  if (member == nullptr || member->is_learner) {
    return done(ApiError(ErrorId::kBadLeaderTransferee), {});
  }
  // The caller may stop this member next.
  Done moved = [this, done = std::move(done)](absl::Status status, const base::Reply&) mutable {
    if (!status.ok()) return done(std::move(status), {});
    parts_.await_leases([done = std::move(done)]() mutable { done(absl::OkStatus(), {}); });
  };
  BeginMove(
      {target, parts_.clock->Monotonic() + options_.request_timeout, false, std::move(moved)});
}

void Leadership::BeginMove(Moving move) {
  ETCDD_LOG(kInfo, "leadership transfer starting",
            {{"local-member-id", base::LogId(parts_.cluster->local_member_id())},
             {"current-leader-member-id", base::LogId(leader_)},
             {"transferee-member-id", base::LogId(move.target)}});
  move.awaited_index = parts_.raft_status().hard_state.commit;
  moves_.push_back(std::move(move));
  FinishMoves();
}

void Leadership::TransferIfCaughtUp(Moving& move) {
  if (!move.awaited_index.has_value() || !Reaches(move.target)) return;
  const raft::NodeStatus status = parts_.raft_status();
  const auto target = std::ranges::find(status.peers, move.target, &raft::PeerStatus::id);
  if (target == status.peers.end() || target->match < *move.awaited_index) return;
  move.awaited_index.reset();
  parts_.member->TransferLeader(move.target);
}

void Leadership::FinishMoves() {
  if (moves_.empty()) return;
  const absl::Duration now = parts_.clock->Monotonic();
  std::vector<Moving> moves;
  moves.swap(moves_);
  for (Moving& move : moves) {
    if (leader_ == move.target) {
      const std::string self = base::LogId(parts_.cluster->local_member_id());
      ETCDD_LOG(kInfo, "leadership transfer finished",
                {{"local-member-id", self},
                 {"old-leader-member-id", self},
                 {"new-leader-member-id", base::LogId(move.target)}});
      move.done(absl::OkStatus(), {});
    } else if (parts_.member->stopped() || move.deadline <= now ||
               (move.while_connected && !Reaches(move.target))) {
      move.done(absl::UnknownError("etcdserver: request timed out, leader transfer took too long"),
                {});
    } else {
      TransferIfCaughtUp(move);
      moves_.push_back(std::move(move));
    }
  }
}

uint64_t Leadership::Successor(uint64_t failed) const {
  const raft::NodeStatus status = parts_.raft_status();
  uint64_t best = 0;
  // A failing storage leaves one try, and the preferred site may share it.
  const bool uses_priorities = !parts_.member->stopped() && StorageKeepsUp();
  std::tuple<bool, Serves, uint64_t, uint64_t, absl::Duration> best_rank;
  for (const raft::PeerStatus& peer : status.peers) {
    if (peer.id == status.id || peer.learner || !Reaches(peer.id)) continue;
    const absl::Duration since =
        parts_.network->ActiveSince(peer.id).value_or(absl::InfiniteDuration());
    const std::tuple rank(AnswersHeartbeats(peer.id), parts_.serves(peer.id),
                          uses_priorities && peer.id != failed ? parts_.rank(peer.id) : 0,
                          std::min(peer.match, status.hard_state.commit), -since);
    if (best != 0 && rank <= best_rank) continue;
    best = peer.id;
    best_rank = rank;
  }
  return best;
}

void Leadership::WatchWal() {
  if (!parts_.member->is_leader()) return;
  const raft::NodeStatus status = parts_.raft_status();
  const auto own = std::ranges::find(status.peers, status.id, &raft::PeerStatus::id);
  if (own == status.peers.end()) return;
  const std::vector<uint64_t> voters = parts_.cluster->Voters();
  const auto answering =
      std::ranges::count_if(voters, [this](uint64_t id) { return AnswersHeartbeats(id); });
  const StallWatch::Log log{
      .last = status.last_index,
      .committed = status.hard_state.commit,
      .synced = own->match,
      .others_have_quorum = static_cast<size_t>(answering) > voters.size() / 2};
  const auto stalled = stall_watch_.Check(log, parts_.clock->Monotonic());
  if (!stalled.has_value() || status.transfer_target != raft::kNoNode) return;
  ETCDD_LOG(kWarn, "the leader's disk stalls while the others commit; transferring leadership",
            {{"stalled-for", base::LogDuration(*stalled)}});
  // If the transfer fails, writes go on for a while before the next one.
  stall_watch_ = StallWatch(options_.election_timeout * kStallRetryTimeouts);
  HandOver([] {});
}

// Raft does not show how far others have applied, so the successor is asked. Under more writes than
// any storage takes, it has had to wait as well, and the leadership stays.
void Leadership::WatchStorage() {
  const absl::Duration timeout = options_.election_timeout;
  const absl::Duration wait = parts_.storage_wait();
  if (wait < timeout / 10) return;
  const absl::Duration now = parts_.clock->Monotonic();
  storage_suspect_until_ = now + kStorageSuspectTimeouts * timeout;
  if (wait < timeout / 2 || now < next_storage_question_ || !parts_.member->is_leader()) return;
  const membership::Member* const successor = parts_.cluster->member(Successor());
  if (successor == nullptr) return;
  next_storage_question_ = now + kStallRetryTimeouts * timeout;
  PeerRequest question;
  question.path = kStorageHealthPath;
  parts_.network->peers->AskMember(
      *successor, std::move(question), timeout,
      lifetime_.Guard([this, id = successor->id](const absl::StatusOr<PeerReply>& reply) {
        if (!reply.ok() || reply->status != 200) return;
        if (parts_.storage_wait() == absl::ZeroDuration()) return;
        ETCDD_LOG(kWarn, "the leader's storage stalls; transferring leadership",
                  {{"stalled-for", base::LogDuration(parts_.storage_wait())}});
        Move(id, [](const absl::Status&, const base::Reply&) {});
      }));
}

void Leadership::HandOver(uint64_t failed, absl::AnyInvocable<void()> done) {
  if (parts_.member->stopped() || !parts_.member->is_leader()) return done();
  const uint64_t target = Successor(failed);
  if (target == 0 || target == failed) return done();
  Done moved = [this, target, failed, done = std::move(done)](const absl::Status& status,
                                                              const base::Reply&) mutable {
    if (!status.ok()) ETCDD_LOG(kWarn, "leadership transfer failed", {base::LogField(status)});
    const bool again = !status.ok() && failed == raft::kNoNode && parts_.member->is_leader();
    again ? HandOver(target, std::move(done)) : FinishHandOver(std::move(done));
  };
  BeginMove(
      {target, parts_.clock->Monotonic() + options_.election_timeout, true, std::move(moved)});
}

// In a later turn: this one passes on the proposals of others that waited for the new leader.
void Leadership::FinishHandOver(absl::AnyInvocable<void()> done) {
  if (parts_.member->stopped()) return done();
  parts_.strand->Post(lifetime_.Guard(
      [this, done = std::move(done)]() mutable { parts_.await_leases(std::move(done)); }));
}

void Leadership::GiveUp(absl::AnyInvocable<void()> done) {
  given_up_ = std::move(done);
  const uint64_t target = Successor();
  if (target == 0) return FinishGivingUp();
  ETCDD_LOG(kInfo, "transferring leadership before the storage is repaired",
            {{"transferee-member-id", base::LogId(target)}});
  parts_.member->TransferLeader(target);
  parts_.strand->PostAfter(options_.election_timeout,
                           lifetime_.Guard([this] { FinishGivingUp(); }));
}

void Leadership::OnSuccessor() {
  parts_.strand->PostAfter(kFarewell, lifetime_.Guard([this] { FinishGivingUp(); }));
}

void Leadership::FinishGivingUp() {
  if (given_up_ != nullptr) std::exchange(given_up_, nullptr)();
}

}  // namespace etcdd::server
