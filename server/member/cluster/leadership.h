#pragma once

// Who leads, as this member sees it: what is missing while nobody does, and how this member gives
// the leadership away.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "raft/raw_node.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/cluster/stall_watch.h"
#include "server/member/member_core.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

// Members ask each other here whether their storage keeps up; 200: it does.
inline constexpr char kStorageHealthPath[] = "/etcdd/storage-health";

class Leadership {
 public:
  // Borrowed, outliving this.
  // The worst comes first.
  enum class Serves { kNothing, kDeletes, kAll };
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    const membership::Cluster* cluster = nullptr;
    const Network* network = nullptr;
    ServerMetrics* metrics = nullptr;
    MemberCore* member = nullptr;
    // Calls back once the next leader has the times of the leases.
    std::function<void(absl::AnyInvocable<void()>)> await_leases;
    std::function<raft::NodeStatus()> raft_status;
    // How long apply has waited for the storage.
    std::function<absl::Duration()> storage_wait;
    // As LeaderPriority::RankOf.
    std::function<uint64_t(uint64_t id)> rank = [](uint64_t) { return 0U; };
    // As the member last reported.
    std::function<Serves(uint64_t id)> serves = [](uint64_t) { return Serves::kAll; };
  };
  struct Options {
    absl::Duration election_timeout;
    absl::Duration request_timeout;
  };

  Leadership(const Parts& parts, const Options& options) : parts_(parts), options_(options) {}

  void Start();
  // Called now and then.
  void OnTick();
  // The member has stopped: answers whoever waits for another leader.
  void OnStop() { FinishMoves(); }

  uint64_t leader() const { return leader_; }  // raft::kNoNode: there is none
  // There is a leader, or its successor is being elected: the term has risen under it, as in a
  // transfer, or its process has ended, less than an election timeout ago.
  bool ExpectsLeader() const;
  // There has been no leader for longer than an election takes.
  bool VacancyIsLong() const;
  // There is no leader, and too few voters are connected to elect one.
  bool IsCutOff() const { return leader_ == raft::kNoNode && !ReachesMajority(); }
  // It is cut off, or the first try of an election has brought no leader.
  bool LacksLeader() const;
  // No leader is to be expected.
  bool LacksMajority() const { return VacancyIsLong() && !ReachesMajority(); }
  // Raft follows another leader, or none.
  void OnLeader(uint64_t leader);
  void OnHeartbeatAnswer(uint64_t member);

  // To this voter, for a client.
  void Move(uint64_t target, Done done);
  // To the best successor, if this member leads. `done` when that has the leadership and the times
  // of the leases, when it has gone (all members may stop at once), or after an election timeout,
  // when raft gives the transfer up. Then it tries once more, if another voter has become the best.
  void HandOver(absl::AnyInvocable<void()> done) { HandOver(raft::kNoNode, std::move(done)); }
  // For a leader that has ended its service while raft goes on. `done` once the next one has its
  // vote, or after an election timeout.
  void GiveUp(absl::AnyInvocable<void()> done);
  bool giving_up() const { return given_up_ != nullptr; }
  // Raft says that this member, which gives up, leads no more.
  void OnSuccessor();

  // Whether apply has not had to wait long for the storage lately.
  bool StorageKeepsUp() const { return parts_.clock->Monotonic() >= storage_suspect_until_; }

  // Why a request that began then was not answered in time (SRV-021).
  absl::Status TimeoutStatus(absl::Duration started) const;

 private:
  struct Moving {
    uint64_t target;
    absl::Duration deadline;
    bool while_connected;  // given up when the target cannot be reached any more
    Done done;
    // Raft takes no proposals during a transfer. So it begins only once the target is reachable and
    // has the entries up to here; nullopt: it has begun.
    std::optional<uint64_t> awaited_index = std::nullopt;
  };
  struct HeartbeatAnswer {
    absl::Duration at;
    bool was_connected = false;  // as the transport saw the member at that time
  };
  // Whether raft's messages get to this follower and back. They do while it is connected, and also
  // while only the follower can open connections: it then answers heartbeats all the same.
  bool Reaches(uint64_t member) const;
  bool AnswersHeartbeats(uint64_t member) const;
  void BeginMove(Moving move);
  void TransferIfCaughtUp(Moving& move);
  void FinishMoves();
  void HandOver(uint64_t failed, absl::AnyInvocable<void()> done);
  void FinishHandOver(absl::AnyInvocable<void()> done);
  void FinishGivingUp();
  // Another voter that is reachable; 0: there is none. Best is one that answers heartbeats, then
  // one that serves more, then one with a higher priority, then one with all committed entries,
  // then the one that has been connected longest. The priority of `failed` does not count.
  uint64_t Successor(uint64_t failed = raft::kNoNode) const;
  void WatchWal();
  void WatchStorage();
  void WarnOfVacancy();
  bool ReachesMajority() const;
  bool LostConnectionSince(absl::Duration started) const;

  const Parts parts_;
  const Options options_;
  uint64_t leader_ = raft::kNoNode;
  uint64_t leader_term_ = 0;  // of the last leader
  bool deposed_ = false;      // a later term or its exit has ended its leadership
  absl::Duration elected_at_ = -absl::InfiniteDuration();
  absl::Duration vacant_since_ = absl::InfiniteDuration();  // infinite: there is a leader
  absl::Duration vacancy_line_due_;                         // while there is no leader
  StallWatch stall_watch_{options_.election_timeout / 2};
  absl::Duration storage_suspect_until_ = -absl::InfiniteDuration();
  absl::Duration next_storage_question_ = -absl::InfiniteDuration();
  std::map<uint64_t, HeartbeatAnswer> last_answers_;  // by member, in this leadership
  std::vector<Moving> moves_;
  absl::AnyInvocable<void()> given_up_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
