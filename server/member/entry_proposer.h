#pragma once

// Makes a raft entry of a request, and proposes it. It first refuses a request that is too large,
// that comes while too many wait, or that members of another release would apply differently.
// Proposals (proposals.h) answers the others.
//
// Confined to the loop.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/apply/request_reader.h"
#include "server/consensus/raft_loop.h"
#include "server/member/admission/index_guard.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server_options.h"
#include "server/member/member_core.h"
#include "server/member/proposals.h"
#include "server/member/state/apply_loop.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {

class EntryProposer {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const MemberCore* member = nullptr;
    const EtcdServerOptions* options = nullptr;
    const MemoryBudget* memory = nullptr;
    const IndexGuard* index_guard = nullptr;
    ReplicatedState* state = nullptr;
    const Versions* versions = nullptr;
    const ApplyLoop* apply = nullptr;
    consensus::RaftLoop* raft = nullptr;
    Proposals* proposals = nullptr;
  };
  explicit EntryProposer(const Parts& parts) : parts_(parts) {}

  // As in MemberCore.
  ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done, Proposer proposer,
                     const auth::AuthInfo& who);
  void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context, Done done);

 private:
  bool IsOverloaded(size_t body_bytes) const;
  // OK if all members would apply the request as this one does.
  absl::Status CheckOtherReleases(apply::RequestKind kind, std::string_view body,
                                  const auth::AuthInfo& who) const;

  const Parts parts_;
};

}  // namespace etcdd::server
