#pragma once

// What the parts of a member (leases.h, members.h and others) ask of it: entries for the log, reads
// that are up to date, and the leader's word. LocalMember answers; a test can do it instead.
//
// Confined to the loop.

#include <cstdint>
#include <string>
#include <string_view>

#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/auth/auth_info.h"
#include "server/member/linearizable_reader.h"
#include "server/member/request_waiter.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

// What Proposals::Withdraw takes; 0: there is nothing to withdraw.
using ProposalId = uint64_t;

enum class Proposer {
  kAnyone,
  // What only the leader may decide must not reach the next leader as this member's wish. Its
  // entry comes before all other kinds of proposals that are not in the log yet.
  kLeaderOnly,
  // As kAnyone, and the entry is marked: no client has asked for it.
  kMemberItself,
};

class MemberCore {
 public:
  virtual ~MemberCore() = default;

  // `body` is the serialized request; it must stay valid until this returns.
  virtual ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done,
                             Proposer proposer = Proposer::kAnyone,
                             const auth::AuthInfo& who = auth::kNobody) = 0;
  // As Propose; first refuses what the quota does not let in (KV-080, KV-081).
  virtual ProposalId ProposeWithinQuota(apply::RequestKind kind, std::string_view body,
                                        int64_t cost, Done done,
                                        const auth::AuthInfo& who = auth::kNobody) = 0;

  // `context` is etcd's JSON of the member, or what takes its place (membership/member.h).
  virtual void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                                   Done done) = 0;
  // Asks raft to make this voter the leader.
  virtual void TransferLeader(uint64_t target) = 0;

  // OK once a read of local state is linearizable.
  virtual void LinearizableRead(LinearizableReader::Ready ready) = 0;
  // OK once all that this member knows to be committed is applied.
  virtual void CatchUp(LinearizableReader::Ready ready) = 0;
  // Asks the leader over its peer URLs; `done` with its answer. kNoLeader at once without one.
  virtual void AskLeader(PeerRequest request, PeerClient::Done done) = 0;

  // Appends a reply's header field with the newest visible revision.
  virtual void AppendHeader(std::string* out) const = 0;

  virtual bool stopped() const = 0;
  virtual bool has_leader() const = 0;
  virtual bool is_leader() const = 0;
  virtual uint64_t raft_term() const = 0;
  virtual bool is_only_voter() const = 0;
  // How much of this member's log another one has, from 0 to 1, as far as a leader knows.
  virtual double LogPartOf(uint64_t id) const = 0;
};

}  // namespace etcdd::server
