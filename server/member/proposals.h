#pragma once

// Proposes entries, and answers each proposer once: with the result of its entry, a timeout, or
// the stop of the member. Every answer but the result comes from base::AnswerForWrite.
//
// Confined to the loop.

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/member/request_id.h"
#include "server/member/requests/reads.h"

namespace etcdd::server {

class Proposals {
 public:
  Proposals(LocalMember* member, Components* own)
      : member_(*member), own_(*own), ids_(own->identity.member_id, own->host.clock->Wall()) {}

  // As in MemberCore.
  ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done, Proposer proposer,
                     const auth::AuthInfo& who);
  ProposalId ProposeWithinQuota(apply::RequestKind kind, std::string_view body, int64_t cost,
                                Done done, const auth::AuthInfo& who);
  void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context, Done done);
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

  RequestIdGenerator& ids() { return ids_; }
  const RequestWaiter& waiter() const { return waiter_; }

 private:
  void ReadLateReply(ProposalId id, base::MemoryOwner* owner, Reads::Attempt attempt, Done done);

  LocalMember& member_;
  Components& own_;
  RequestIdGenerator ids_;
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
