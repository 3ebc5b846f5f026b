#pragma once

// The proposals of this member that wait for their entries. It answers each once: with the result
// of its entry, a timeout, or the stop of the member. Every answer but the result comes from
// base::AnswerForWrite.
//
// Confined to the loop.

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/member/request_id.h"
#include "server/member/requests/reads.h"

namespace etcdd::server {

class CompactionRunner;
class NoSpaceAlarm;

class Proposals {
 public:
  // Borrowed, outliving this.
  struct Parts {
    LocalMember* member = nullptr;
    RequestIdGenerator* ids = nullptr;
    consensus::ProgressObserver* progress = nullptr;  // may be null
    const Leadership* leadership = nullptr;           // names the cause of a timeout
    // A reply may have to wait for one of these.
    ApplyLoop* apply = nullptr;
    Reads* reads = nullptr;
    NoSpaceAlarm* no_space = nullptr;
    const std::unique_ptr<CompactionRunner>* compactions = nullptr;  // a snapshot replaces it
  };
  Proposals(const Parts& parts, absl::Duration timeout) : parts_(parts), timeout_(timeout) {}

  // Call one of these before raft gets the entry.
  void Add(ProposalId id, apply::RequestKind kind, size_t bytes, const auth::AuthInfo& who,
           Done done);
  void AddMemberChange(const raft::ConfChange& change, Done done);
  // The client has given up: its write is answered at once, and not made if it still waits for a
  // leader (SRV-023). One that was sent may happen all the same.
  void Withdraw(ProposalId id);
  // The same, but the write is answered as usual: it is only not sent to another leader.
  void DoNotRepeat(ProposalId id) { waiter_.MarkUnwanted(id); }
  // Who holds the memory of a long reply. It must live until the write is answered.
  void SetOwner(ProposalId id, base::MemoryOwner* owner) { waiter_.SetOwner(id, owner); }
  // `tell` hears of each entry that is proposed in somebody's name. It may be null.
  using Proposed = std::function<void(const auth::AuthInfo&, ProposalId)>;
  void OnProposed(Proposed tell) { on_proposed_ = std::move(tell); }

  void Finish(uint64_t id, apply::ApplyResult result, absl::Duration now);
  bool MarkSent(uint64_t proposal_id) { return waiter_.MarkSent(proposal_id); }
  void OnLost(uint64_t proposal_id, consensus::ProposalQueue::Loss loss);
  // False: nobody has asked this member to remove itself.
  bool AnswerOwnRemoval();
  void FailExpired(absl::Duration deadline);
  void FailLateReplies(const absl::Status& status);
  void FailAll(const absl::Status& status);

  RequestIdGenerator& ids() { return *parts_.ids; }
  const RequestWaiter& waiter() const { return waiter_; }

 private:
  void ReadLateReply(ProposalId id, base::MemoryOwner* owner, Reads::Attempt attempt, Done done);

  const Parts parts_;
  LocalMember& member_ = *parts_.member;
  const absl::Duration timeout_;
  RequestWaiter waiter_;
  Proposed on_proposed_;
  // Writes that are applied, while a reader makes their replies.
  struct LateReply {
    Done done;
    std::shared_ptr<std::atomic<bool>> cancelled;
  };
  absl::flat_hash_map<ProposalId, LateReply> late_replies_;
  ProposalId own_removal_ = 0;  // the last proposal to remove this member
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
