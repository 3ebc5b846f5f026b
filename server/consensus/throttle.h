#pragma once

// Makes writes wait in front of raft, where other clients can pass them. Clients get fair shares of
// two limits:
//
// 1. The window (write_window.h). A client's write waits for it on the member that has received it.
// 2. What the disk can take. On a leader, its own puts and those of other members wait for that,
//    and all other proposals pass them. On a follower, the leader's appends wait in their order, as
//    on a slow network. Heartbeats pass them, so the follower falls behind and starts no election.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/raw_node.h"
#include "server/base/bytes.h"
#include "server/base/clock.h"
#include "server/consensus/fair_queue.h"
#include "server/consensus/proposal_queue.h"
#include "server/consensus/write_window.h"
#include "server/consensus/writer_id.h"

namespace etcdd::consensus {

class Throttle {
 public:
  // All pointers are borrowed and outlive the throttle.
  struct Parts {
    const raft::RawNode* node = nullptr;
    const base::Clock* clock = nullptr;
    ProposalQueue* proposals = nullptr;
    ProposalQueue::Owner* owner = nullptr;
    std::function<void(raft::Message)> step;
    std::function<bool(std::string_view entry)> has_puts;
  };
  struct Options {
    absl::Duration tick_interval;
    absl::Duration request_timeout;
    // Messages from other members are dropped while this many bytes of them are queued.
    uint64_t peer_bytes_max = 0;
    uint64_t window_bytes = 0;
    bool has_window = true;
  };

  Throttle(Parts parts, const Options& options);

  // Puts pass at this rate, until `allowed_bytes` have passed. UINT64_MAX is no limit.
  void SetLimits(uint64_t bytes_per_second, uint64_t allowed_bytes);
  // As WriteWindow::Narrow. It also holds for a member that has no window otherwise.
  void NarrowWindow(uint64_t bytes) { window_.Narrow(bytes); }
  // What is left of `allowed_bytes`.
  uint64_t allowed_bytes() const { return allowed_bytes_; }

  // Without a `writer`, the proposal does not wait for the window.
  void Propose(uint64_t id, base::Bytes data, std::optional<WriterId> writer);
  // Takes any message of another member.
  void Step(raft::Message message);
  // Passes on the proposals that are due.
  void Flush();
  // As in WriteWindow.
  void OnApplied(absl::Span<const uint64_t> write_ids) { window_.OnApplied(write_ids); }
  // Drops what nobody waits for.
  void OnTick();
  // Removes this member's waiting puts, and returns their ids. They have no effect: raft has never
  // had them, since a proposal that is sent again does not come back here.
  std::vector<uint64_t> TakeOwn();

  // Whether this proposal of this member, or an earlier one, still waits here.
  bool HoldsAnyUpTo(uint64_t id) const;
  // The bytes of puts in the first proposal or append that waits for the disk; 0: none does.
  uint64_t next_bytes() const;
  // The rate for which a put has had to wait since the last call, or 0.
  uint64_t TakeEnforcedRate() { return std::exchange(enforced_rate_, 0); }
  uint64_t MemoryBytes() const;
  uint64_t bytes_in_window() const { return window_.bytes(); }
  // For how long at least one write has waited for the window. Only grows.
  absl::Duration held_time() const { return held_time_; }

 private:
  struct Write {
    WriterId writer;
    uint64_t id = 0;  // 0: another member has sent it
    base::Bytes data;

    uint64_t bytes() const { return data.size(); }
  };
  struct Put : Write {
    // Both only if another member has sent it.
    raft::Message message = {};  // has one entry
    absl::Duration deadline = absl::InfiniteDuration();
  };

  bool leads() const { return parts_.node->state() == raft::StateType::kLeader; }
  // A follower that can store no put could not answer one. It holds its own, for TakeOwn.
  bool forwards_puts() const { return !leads() && allowed_bytes_ > 0; }
  // Both charge the bytes if they return true. The first needs no clock and no parsing.
  bool PassFreely(uint64_t bytes);
  bool Pass(uint64_t put_bytes);
  bool HasPuts(const raft::Entry& entry) const;
  uint64_t NewPutBytes(const raft::Message& append) const;
  // False: its client has given up. Flush then tells the owner.
  bool CheckWanted(const Write& write);
  void AddOwn(Write write);
  void FlushWrites();
  void FlushPuts();
  void AddForwarded(raft::Message message);
  void AddAppend(raft::Message append);
  void FlushAppends();
  void DropAppendsBefore(uint64_t term);

  const Parts parts_;
  const Options options_;
  uint64_t bytes_per_second_ = UINT64_MAX;
  uint64_t allowed_bytes_ = UINT64_MAX;
  double credit_bytes_ = 0;      // of the rate; negative after a large put
  uint64_t last_put_bytes_ = 0;  // of the last put that found credit
  absl::Duration credited_at_;
  uint64_t enforced_rate_ = 0;

  WriteWindow window_;
  FairQueue<Write> writes_;  // wait for the window
  absl::Duration held_time_;
  absl::Duration held_counted_at_;  // valid while writes_ has any
  std::vector<uint64_t> unwanted_;
  FairQueue<Put> puts_;                // wait for the disk
  uint64_t own_put_bytes_ = 0;         // of puts_
  std::deque<raft::Message> appends_;  // all of one term
  uint64_t peer_bytes_ = 0;            // the memory of other members' messages that wait
};

}  // namespace etcdd::consensus
