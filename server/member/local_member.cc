#include "server/member/local_member.h"

#include <string>
#include <utility>

#include "server/base/api_error.h"
#include "server/member/entry_proposer.h"
#include "server/member/space_check.h"
#include "server/member/status/serving.h"

namespace etcdd::server {

ProposalId LocalMember::Propose(apply::RequestKind kind, std::string_view body, Done done,
                                Proposer proposer, const auth::AuthInfo& who) {
  return own_.proposer->Propose(kind, body, std::move(done), proposer, who);
}

ProposalId LocalMember::ProposeWithinQuota(apply::RequestKind kind, std::string_view body,
                                           int64_t cost, Done done, const auth::AuthInfo& who) {
  return own_.space_check->Propose(kind, body, cost, std::move(done), who);
}

void LocalMember::ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                                      Done done) {
  own_.proposer->ProposeMemberChange(type, id, std::move(context), std::move(done));
}

bool LocalMember::refuses_as_learner() const {
  return is_learner() && (!own_.options.standby || serving().Has(Obstacle::kCorrupt));
}

void LocalMember::WhenApplied(uint64_t index, LinearizableReader::Ready done) {
  own_.reader->WhenApplied(index, own_.options.timeouts().CatchUp(), std::move(done));
}

void LocalMember::AskLeader(PeerRequest request, PeerClient::Done done) {
  const membership::Member* leading = cluster().member(leader());
  if (leading == nullptr || own_.network.peers == nullptr)
    return done(base::ApiError(base::ErrorId::kNoLeader));
  own_.network.peers->AskMember(*leading, std::move(request), own_.options.RequestTimeout(),
                                [done = std::move(done)](absl::StatusOr<PeerReply> reply) mutable {
                                  // Whatever kept the leader from answering, the client may try
                                  // again.
                                  if (!reply.ok())
                                    return done(base::ApiError(base::ErrorId::kTimeout));
                                  done(std::move(reply));
                                });
}

double LocalMember::LogPartOf(uint64_t id) const {
  uint64_t own = 0;
  uint64_t theirs = 0;
  for (const raft::PeerStatus& peer : own_.raft->node().Status().peers) {
    if (peer.id == own_.identity.member_id) own = peer.match;
    if (peer.id == id) theirs = peer.match;
  }
  return own == 0 ? 0 : static_cast<double>(theirs) / static_cast<double>(own);
}

}  // namespace etcdd::server
