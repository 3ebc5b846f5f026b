#include "server/lifecycle/revision_bump.h"

#include <memory>

#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/lifecycle/repair/member_log.h"
#include "server/membership/cluster.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"
#include "snap/membership_json.h"

namespace etcdd::server {

absl::Status BumpForcedRevision(Host& host, const Config& config, ForcedEntry applied,
                                mvcc::Backend& backend) {
  raft::Snapshot snapshot;
  ETCDD_ASSIGN_OR_RETURN(snapshot.index, ReadConsistentIndex(backend));
  if (snapshot.index < applied.index) {
    return absl::InternalError(
        "the database was not saved, so the revision was not bumped. Check the disk, and start the "
        "member again with the same flags");
  }
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*backend.NewView()));
  ETCDD_CHECK(cluster.members().size() == 1);
  const membership::Member self = cluster.members().front();
  snapshot.term = applied.term;
  snapshot.conf_state.voters = {self.id};
  snapshot.data = base::Bytes::Copy(
      snap::MembershipJson({{{self.id, self.peer_urls, false, self.name, self.client_urls}},
                            cluster.removed_ids(),
                            cluster.version()}));
  const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
  DropAppliedRevision(batch.get());
  ETCDD_RETURN_IF_ERROR(BumpRevision(*backend.NewView(), config.force_bump_revisions, *batch));
  ETCDD_RETURN_IF_ERROR(backend.Flush());
  const DataDir dir(config.data_dir, config.wal_dir);
  ETCDD_RETURN_IF_ERROR(repair::ContinueLogBehind(host.fs(), host.clock(), dir, snapshot));
  ETCDD_RETURN_IF_ERROR(backend.Write(*batch));
  ETCDD_RETURN_IF_ERROR(backend.Flush());
  ETCDD_LOG(kInfo, "bumped the revision, and marked it compacted",
            {{"bump-amount", config.force_bump_revisions}});
  return absl::OkStatus();
}

}  // namespace etcdd::server
