#pragma once

// Takes proposals into raft, and through changes of leader, so that each takes effect at most once.
//
// A proposal waits here while raft would drop it: without a leader, during a transfer, and behind
// another change of members. Once it is sent it can enter the log only in the term in which it was
// sent (raft::Config::proposals_carry_term). If this member then applies an entry of a later term
// and has not met the proposal, no leader will ever commit it, and it is sent again. Later
// proposals wait for that verdict, so that the entries of a member keep their order.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "raft/raw_node.h"
#include "server/base/bytes.h"
#include "server/base/clock.h"

namespace etcdd::consensus {

// Proposals of other members that wait; more are dropped, as a network might drop them.
inline constexpr size_t kHeldMessagesMax = 4096;

class ProposalQueue {
 public:
  enum class Loss {
    kNotLeader,  // it needed this member as the leader, and has no effect
    kUnknown,    // its leader is gone, and an image hides whether it was committed
    kUnwanted,   // its client gave up before it was sent, and it has no effect
  };
  class Owner {
   public:
    // Whether anybody waits for this proposal. False from the moment its entry is applied.
    virtual bool IsAwaited(uint64_t proposal_id) const = 0;
    // Whether it is awaited, and its client has not given up.
    virtual bool IsWanted(uint64_t proposal_id) const = 0;
    // Comes right before raft gets the proposal, which may then take effect at any time. False: it
    // must not be sent, because its proposer has been told that it has no effect.
    virtual bool MarkSent(uint64_t /*proposal_id*/) { return true; }
    // This member will never apply the proposal's entry.
    virtual void OnLost(uint64_t proposal_id, Loss loss) = 0;
    // This leader is to be removed. The removal waits for another leader: one that removes itself
    // leaves the others without a leader, and a last voter may never learn of the commit.
    virtual void OnRemovalProposed() = 0;
    // This leader has given raft a proposal. Its entry, if any, is at `index` or before it.
    virtual void OnAppended(uint64_t /*index*/, std::string_view /*data*/) {}

   protected:
    ~Owner() = default;
  };
  // Of the proposals that other members send here.
  struct Limits {
    absl::Duration held_for_max;
    uint64_t held_bytes_max = 0;
  };

  // All three outlive the queue.
  ProposalQueue(raft::RawNode* node, Owner* owner, const base::Clock* clock, const Limits& limits)
      : node_(node), owner_(owner), clock_(clock), limits_(limits) {}

  // A proposal that nobody wants any more is not sent (SRV-023). `as_leader`: it holds only for
  // the present leadership of this member. It was decided from the log as it is, so it enters the
  // log before all other kinds of proposals.
  void Add(uint64_t id, base::Bytes data, bool as_leader);
  void Add(const raft::ConfChange& change);
  // A MsgProp of another member.
  void AddForwarded(raft::Message message);
  // Gives raft what it takes. Returns whether anything happened.
  bool Flush();

  // The owner has applied all entries up to one of this term.
  void OnApplied(uint64_t term);
  // An image has taken the place of all entries up to one of this term.
  void OnImage(uint64_t term);
  // Lets go of what nobody waits for.
  void OnTick();

  // Payload that only this queue holds.
  uint64_t MemoryBytes() const;

 private:
  struct Proposal {
    uint64_t id = 0;
    base::Bytes data;
    uint64_t term = 0;  // the only one in which it can enter the log; 0: not decided
    bool as_leader = false;
    bool changes_members = false;  // `data` is a raft::ConfChange
    bool may_be_in_image = false;
    uint64_t removal_told_in = 0;  // a term
  };
  struct Forwarded {
    raft::Message message;
    absl::Duration held_until;
    uint64_t removal_told_in = 0;  // a term
  };

  bool leads() const { return node_->state() == raft::StateType::kLeader; }
  bool RaftTakesProposals() const;
  // Whether raft would carry this change out. Tells the owner of this leader's removal once a term.
  bool AdmitChange(const raft::ConfChangeV2& change, uint64_t* removal_told_in);
  bool FlushOwn();
  bool FlushForwarded();
  // False: it has to wait.
  bool Step(Forwarded& forwarded);
  void DropUnwanted();

  raft::RawNode* const node_;
  Owner* const owner_;
  const base::Clock* const clock_;
  const Limits limits_;

  std::vector<Proposal> unsent_;
  bool unsent_have_waited_ = false;
  bool has_unsent_as_leader_ = false;
  std::deque<Proposal> sent_;  // terms never fall
  std::vector<Forwarded> held_;
  uint64_t held_bytes_ = 0;
  uint64_t applied_term_ = 0;
  uint64_t applied_term_at_tick_ = 0;
  uint64_t settled_term_ = 0;      // applied for a whole tick
  bool removal_proposed_ = false;  // the owner is yet to hear of it
};

}  // namespace etcdd::consensus
