#include "server/membership/peer_members.h"

namespace etcdd::membership {

server::PeerRequest MembersQuestion(uint64_t cluster_id) {
  server::PeerRequest question{"GET", "/members", {}, {}, {}};
  question.cluster_id = cluster_id;
  return question;
}

server::PeerRequest DowngradeQuestion(uint64_t cluster_id, uint64_t member_id) {
  server::PeerRequest question{"GET", "/downgrade/enabled", {}, {}, {}};
  question.cluster_id = cluster_id;
  question.member_id = member_id;
  return question;
}

std::optional<bool> ParseDowngrade(const absl::StatusOr<server::PeerReply>& reply) {
  if (!reply.ok() || reply->status != 200) return std::nullopt;
  if (reply->body != "true" && reply->body != "false") return std::nullopt;
  return reply->body == "true";
}

}  // namespace etcdd::membership
