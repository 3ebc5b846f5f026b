#include "server/backup/new_members.h"

#include <string_view>

#include "server/membership/cluster.h"
#include "server/start/bootstrap.h"

namespace etcdd::backup {
namespace {

using mvcc::Bucket;

absl::Status ClearBucket(const mvcc::View& view, Bucket bucket, mvcc::Batch& batch) {
  return view.Scan(bucket, {}, {}, [&](std::string_view key, std::string_view) {
    batch.Delete(bucket, key);
    return true;
  });
}

}  // namespace

raft::ConfState ConfStateOf(const std::vector<membership::Member>& members) {
  raft::ConfState state;
  for (const membership::Member& member : members) {
    (member.is_learner ? state.learners : state.voters).push_back(member.id);
  }
  return state;
}

absl::Status ReplaceMembers(const mvcc::View& view, const std::vector<membership::Member>& members,
                            mvcc::Batch& batch) {
  absl::Status status = ClearBucket(view, Bucket::kMembers, batch);
  status.Update(ClearBucket(view, Bucket::kMembersRemoved, batch));
  if (!status.ok()) return status;
  membership::Cluster cluster(0, 0);
  for (const membership::Member& member : members) cluster.Add(member, batch);
  status = view.Get(Bucket::kCluster, "downgrade").status();
  if (status.ok()) cluster.SetDowngrade({}, batch);
  if (!status.ok() && !absl::IsNotFound(status)) return status;
  const raft::ConfState state = ConfStateOf(members);
  batch.Put(Bucket::kMeta, server::kConfStateKey,
            membership::ConfStateToJson(state.voters, state.learners));
  return absl::OkStatus();
}

}  // namespace etcdd::backup
