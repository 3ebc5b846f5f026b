#include "server/membership/peer_members.h"

#include <algorithm>

namespace etcdd::membership {

const Member* PeerMembers::Find(uint64_t id) const {
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

server::PeerRequest MembersQuestion(uint64_t cluster_id) {
  server::PeerRequest question{"GET", "/members", {}, {}, {}};
  question.cluster_id = cluster_id;
  return question;
}

PeerMembers ParsePeerMembers(const absl::StatusOr<server::PeerReply>& reply) {
  if (!reply.ok() || reply->status != 200) return {};
  return {MemberIdFromText(reply->cluster_id),
          MembersFromJson(reply->body).value_or(std::vector<Member>()), reply->sender.bootstrap};
}

}  // namespace etcdd::membership
