#include "server/member/cluster/offline_change.h"

#include "server/member/cluster/removal_context.h"

namespace etcdd::server {

void ApplyChangeOffline(const raft::ConfChange& change, std::optional<uint64_t> learners_max,
                        membership::Cluster& cluster, mvcc::Batch& batch) {
  using enum raft::ConfChangeType;
  const uint64_t id = change.node_id;
  if (change.type == kRemoveNode) {
    cluster.TakeRefusedLearner(id, batch);
    if (cluster.CheckRemove(id).ok())
      cluster.Remove(id, batch, change.context.view() == kRemovalKeepsOut);
    return;
  }
  auto context = membership::MemberChangeFromJson(change.context.view());
  if (!context.ok() || context->member.id != id) return;
  membership::Member& member = context->member;
  member.is_learner = change.type == kAddLearnerNode;
  const uint64_t limit = learners_max ? context->learners_max.value_or(*learners_max) : UINT64_MAX;
  if (change.type == kUpdateNode) {
    if (cluster.CheckUpdate(member).ok()) cluster.UpdatePeerUrls(id, member.peer_urls, batch);
  } else if (context->is_promote) {
    if (cluster.CheckPromote(id).ok()) cluster.Promote(id, batch);
  } else if (cluster.CheckAdd(member, limit).ok()) {
    cluster.Add(member, batch);
  }
}

}  // namespace etcdd::server
