#include "server/lifecycle/failover/revision_bump.h"

#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "mvcc/store/record_facts.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/health/advice.h"
#include "server/member/state/offline_applier.h"
#include "server/membership/cluster.h"
#include "server/start/applied_revision.h"
#include "snap/membership_json.h"

namespace etcdd::server {

absl::Status CheckDatabaseLoads(Host& host, const EtcdServerOptions& options,
                                const FailoverRecord& record,
                                const std::shared_ptr<mvcc::Backend>& backend) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*backend));
  OfflineApplier applier(&host.clock(), options,
                         {.cluster_id = record.cluster_id, .member_id = record.member_id});
  const absl::Status loaded = applier.Open(backend, applied);
  return absl::IsDataLoss(loaded) ? loaded : absl::OkStatus();
}

absl::StatusOr<int64_t> ApplyWholeLog(Host& host, const DataDir& dir,
                                      const EtcdServerOptions& options, const Bootstrapped& log,
                                      const std::shared_ptr<mvcc::Backend>& backend) {
  const auto check_stop = [&host](uint64_t /*records*/, uint64_t /*bytes*/) {
    return host.Wait(absl::ZeroDuration()) ? absl::OkStatus()
                                           : absl::CancelledError("asked to stop");
  };
  OfflineApplier applier(&host.clock(), options,
                         {.cluster_id = log.cluster_id, .member_id = log.member_id},
                         {nullptr, check_stop});
  ETCDD_RETURN_IF_ERROR(applier.Open(backend, log.applied));
  // The log ends by removing all other members, so the learner limit makes no difference.
  const OfflineApplier::Rules rules{options.joined_release, /*learners_max=*/std::nullopt};
  const auto apply = [&](const raft::Entry& entry) { return applier.Apply(entry, rules); };
  ETCDD_RETURN_IF_ERROR(ReplayLog(host.fs(), dir, log.applied, apply));
  ETCDD_RETURN_IF_ERROR(applier.WriteBatch());
  const membership::Cluster& cluster = applier.state().cluster();
  const std::unique_ptr<mvcc::Batch> batch = backend->NewBatch();
  batch->Put(mvcc::Bucket::kMeta, kConfStateKey,
             membership::ConfStateToJson(cluster.Voters(), cluster.Learners()));
  ETCDD_RETURN_IF_ERROR(backend->Write(*batch));
  ETCDD_RETURN_IF_ERROR(backend->Flush());
  return applier.state().store().revision();
}

absl::Status BumpForcedRevision(Host& host, const DataDir& dir, const FailoverRecord& record,
                                const Bootstrapped& log, mvcc::Backend& backend) {
  raft::Snapshot snapshot;
  ETCDD_ASSIGN_OR_RETURN(snapshot.index, ReadConsistentIndex(backend));
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*backend.NewView()));
  if (snapshot.index != log.storage->LastIndex() ||
      cluster.Voters() != std::vector{log.member_id}) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the database does not show this member as the only voter, so the revision was not bumped. "
        "See ",
        kPageOnDamage));
  }
  const membership::Member& self = *cluster.member(log.member_id);
  ETCDD_ASSIGN_OR_RETURN(snapshot.term, log.storage->Term(snapshot.index));
  snapshot.conf_state.voters = {self.id};
  snapshot.data = base::Bytes::Copy(
      snap::MembershipJson({{{self.id, self.peer_urls, false, self.name, self.client_urls}},
                            cluster.removed_ids(),
                            cluster.version()}));
  ETCDD_RETURN_IF_ERROR(ContinueLogBehind(host.fs(), host.clock(), dir, snapshot));
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, mvcc::LastRevision(*backend.NewView()));
  const uint64_t target = static_cast<uint64_t>(record.last_revision) + record.bump_revisions;
  ETCDD_CHECK(target > static_cast<uint64_t>(record.highest_revision));
  if (static_cast<uint64_t>(revision) < target) {
    const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
    DropAppliedRevision(batch.get());
    ETCDD_RETURN_IF_ERROR(
        BumpRevision(*backend.NewView(), target - static_cast<uint64_t>(revision), *batch));
    ETCDD_RETURN_IF_ERROR(backend.Write(*batch));
  }
  ETCDD_RETURN_IF_ERROR(backend.Flush());
  ETCDD_LOG(kInfo, "bumped the revision, and marked it compacted",
            {{"bump-amount", record.bump_revisions}});
  return absl::OkStatus();
}

}  // namespace etcdd::server
