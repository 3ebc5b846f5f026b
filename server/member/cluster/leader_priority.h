#pragma once

// --leader-priority. A voter with a higher priority than the leader's asks for a leadership
// transfer, with raft's own message. So leaders of etcd and of older releases follow it too.
// Priorities travel in the members' vitals; a member without vitals has priority 0.
//
// Three rules keep the leader steady:
//   - A voter asks only after it has been healthy under one leader for a while.
//   - That wait doubles with each of its takeovers, until a leader has lasted.
//   - Any other transfer had a reason: an operator, a slow disk or a shutdown. The voters that see
//     it leave the new leader alone for much longer, and the former leader longer each time.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/clock.h"
#include "server/health/facts.h"
#include "server/member/member_core.h"

namespace etcdd::server {

class LeaderPriority {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const base::Clock* clock = nullptr;
    MemberCore* member = nullptr;
    const ClusterFacts* facts = nullptr;  // of the last round
    // It is a voter that serves, and its disk keeps up at this moment.
    std::function<bool()> can_lead;
  };
  struct Options {
    uint64_t member_id = 0;
    uint64_t priority = 0;
    absl::Duration election_timeout;
  };

  LeaderPriority(const Parts& parts, const Options& options) : parts_(parts), options_(options) {}

  void OnTick();
  // Raft follows another leader, or none.
  void OnLeader(uint64_t leader);
  // `candidate` asks for votes in `term`, because the leader has told it to.
  void OnTransfer(uint64_t candidate, uint64_t term);
  // This member shuts down, and asks no more.
  void Stop() { is_stopping_ = true; }

  void AddVitals(v1::Vitals* vitals) const;
  // The priority of a member that says that it is fit to lead; otherwise 0.
  uint64_t RankOf(uint64_t id) const;

 private:
  const MemberFacts& Find(uint64_t id) const { return parts_.facts->Of(id); }
  uint64_t PriorityOf(uint64_t id) const;
  bool IsHealthy() const;
  bool HasBetterRival() const;
  absl::Duration Wait() const;
  bool IsDue() const;
  void Ask();

  const Parts parts_;
  const Options options_;
  std::map<uint64_t, uint64_t> priorities_;  // by member, as last told
  std::map<uint64_t, uint64_t> leaders_;     // by term; the last two
  uint64_t leader_ = raft::kNoNode;
  absl::Duration healthy_since_ = parts_.clock->Monotonic();
  absl::Duration steady_since_ = healthy_since_;  // the last change of leader, or request for one
  std::map<uint64_t, uint32_t> takeovers_;  // by member: its recent transfers from a lower priority
  uint32_t requests_ = 0;                   // this member's recent ones
  uint32_t resignations_ = 0;               // how often it has given the leadership away
  absl::Duration resigned_at_ = -absl::InfiniteDuration();
  uint64_t transfer_term_ = 0;                             // of the last transfer that it has seen
  absl::Duration kept_until_ = -absl::InfiniteDuration();  // for the leader of that term
  bool is_reading_ = false;
  bool is_stopping_ = false;
};

}  // namespace etcdd::server
