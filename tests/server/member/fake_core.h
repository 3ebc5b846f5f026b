#pragma once

// A member as its parts see it (member_core.h), without raft: the test applies what they propose,
// and plays the other members.

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/member/member_core.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

class FakeCore final : public MemberCore {
 public:
  struct Proposal {
    apply::RequestKind kind = apply::RequestKind::kNone;
    std::string body;
    Proposer proposer = Proposer::kAnyone;
    Done done;
  };
  ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done, Proposer proposer,
                     const auth::AuthInfo& /*who*/) override {
    proposals.push_back({kind, std::string(body), proposer, std::move(done)});
    return proposals.size();
  }
  ProposalId ProposeWithinQuota(apply::RequestKind kind, std::string_view body, int64_t /*cost*/,
                                Done done, const auth::AuthInfo& who) override {
    return Propose(kind, body, std::move(done), Proposer::kAnyone, who);
  }
  void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                           Done done) override {
    raft::ConfChange change;
    change.type = type;
    change.node_id = id;
    change.context = base::Bytes::Copy(context);
    member_changes.push_back({std::move(change), std::move(done)});
  }
  // The oldest proposal, which is no longer one.
  Proposal Take() {
    Proposal first = std::move(proposals.at(0));
    proposals.erase(proposals.begin());
    return first;
  }

  void LinearizableRead(LinearizableReader::Ready ready) override {
    if (!holds_reads) return ready(read_status);
    held_reads.push_back(std::move(ready));
  }
  void CatchUp(LinearizableReader::Ready ready) override { ready(read_status); }
  void AskLeader(PeerRequest request, PeerClient::Done done) override {
    asked_of_leader.push_back(std::move(request));
    done(leader_says);
  }
  void AppendHeader(std::string* /*out*/) const override {}
  void TransferLeader(uint64_t target) override { transfers.push_back(target); }
  double LogPartOf(uint64_t /*id*/) const override { return log_part; }
  bool stopped() const override { return is_stopped; }
  bool has_leader() const override { return leader != 0; }
  bool is_leader() const override { return leads; }
  uint64_t raft_term() const override { return term; }
  bool is_only_voter() const override { return only_voter; }

  struct MemberChange {
    raft::ConfChange change;
    Done done;
  };
  std::vector<Proposal> proposals;
  std::vector<MemberChange> member_changes;
  std::vector<uint64_t> transfers;  // of the leadership, to whom
  double log_part = 1;              // that all others have
  absl::Status read_status;
  bool holds_reads = false;  // the majority has not answered yet
  std::vector<LinearizableReader::Ready> held_reads;
  std::vector<PeerRequest> asked_of_leader;
  absl::StatusOr<PeerReply> leader_says = absl::UnavailableError("nothing set");
  bool is_stopped = false;
  uint64_t leader = 1;
  bool leads = true;
  uint64_t term = 1;
  bool only_voter = true;
};

}  // namespace etcdd::server
