#include "server/lifecycle/failover/revision_bump.h"

#include <optional>
#include <vector>

#include "mvcc/store/record_facts.h"
#include "raft/conf_change.h"
#include "server/apply/applier.h"
#include "server/apply/quota.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/metrics.h"
#include "server/base/status_macros.h"
#include "server/member/cluster/offline_change.h"
#include "server/member/state/applier_parts.h"
#include "server/member/state/replicated_state.h"
#include "server/membership/cluster.h"
#include "server/start/applied_revision.h"
#include "snap/membership_json.h"

namespace etcdd::server {
namespace {

constexpr uint64_t kForcedBatchBytes = 1 << 20;

absl::Status ApplyForcedEntry(const raft::Entry& entry, membership::Cluster& cluster,
                              apply::Applier& applier, mvcc::Batch& batch) {
  if (entry.type != raft::EntryType::kNormal) {
    ETCDD_ASSIGN_OR_RETURN(const raft::ConfChange change,
                           raft::DecodeConfChange(entry.data.view()));
    // The log ends by removing all other members, so the learner limit makes no difference.
    ApplyChangeOffline(change, /*learners_max=*/std::nullopt, cluster, batch);
    batch.Put(mvcc::Bucket::kMeta, kConfStateKey,
              membership::ConfStateToJson(cluster.Voters(), cluster.Learners()));
    return absl::OkStatus();
  }
  if (entry.data.empty()) return absl::OkStatus();
  const auto request = apply::ParseInternalRequest(entry.data.view());
  if (!request) return apply::UnreadableEntry(entry.index, entry.term, "it is no request");
  const absl::Status status = applier.Apply(*request, {entry.index, entry.term}, batch).status;
  return !status.ok() && base::IsRequestError(status) ? absl::OkStatus() : status;
}

}  // namespace

absl::Status CheckDatabaseLoads(Host& host, const EtcdServerOptions& options,
                                const FailoverRecord& record,
                                const std::shared_ptr<mvcc::Backend>& backend) {
  base::Metrics registry;  // nobody reads it
  ServerMetrics metrics(&registry);
  EtcdServerParts process;
  process.clock = &host.clock();
  const apply::Identity identity{.cluster_id = record.cluster_id, .member_id = record.member_id};
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*backend));
  ReplicatedState state(process, options, &metrics, identity);
  const absl::Status loaded = state.Restore({backend, applied, nullptr});
  return absl::IsDataLoss(loaded) ? loaded : absl::OkStatus();
}

absl::StatusOr<int64_t> ApplyWholeLog(Host& host, const EtcdServerOptions& options,
                                      const Bootstrapped& log,
                                      const std::shared_ptr<mvcc::Backend>& backend) {
  base::Metrics registry;  // nobody reads it
  ServerMetrics metrics(&registry);
  EtcdServerParts process;
  process.clock = &host.clock();
  const apply::Identity identity{.cluster_id = log.cluster_id, .member_id = log.member_id};
  ReplicatedState state(process, options, &metrics, identity);
  ETCDD_RETURN_IF_ERROR(state.Restore({backend, log.applied, nullptr}));
  mvcc::Store& store = state.store();
  const apply::Quota quota(*state.backend(), /*limit_bytes=*/-1);  // it only changes replies
  apply::ApplierParts parts = ApplierPartsOf(state);
  parts.metrics = &metrics;
  parts.quota = &quota;
  parts.identity = identity;
  parts.joined_release = options.joined_release;
  apply::Applier applier(parts);

  const std::unique_ptr<mvcc::Batch> batch = state.backend()->NewBatch();
  const uint64_t end = log.storage->LastIndex() + 1;
  for (uint64_t next = log.applied + 1; next < end;) {
    if (!host.Wait(absl::ZeroDuration())) return absl::CancelledError("asked to stop");
    std::vector<raft::Entry> entries;
    ETCDD_RETURN_IF_ERROR(log.storage->Entries(next, end, kForcedBatchBytes, &entries));
    for (const raft::Entry& entry : entries) {
      if (!store.batch_open()) store.BeginBatch(batch.get());
      ETCDD_RETURN_IF_ERROR(ApplyForcedEntry(entry, state.cluster(), applier, *batch));
      next = entry.index + 1;
      if (next < end && batch->bytes() < kForcedBatchBytes) continue;
      batch->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, base::BigEndian64(entry.index));
      batch->Put(mvcc::Bucket::kMeta, kTermKey, base::BigEndian64(entry.term));
      PutAppliedRevision(entry.index, store, batch.get());
      ETCDD_RETURN_IF_ERROR(state.backend()->Write(*batch));
      store.FinishBatch();
      batch->Clear();
    }
  }
  ETCDD_RETURN_IF_ERROR(backend->Flush());
  return store.revision();
}

absl::Status BumpForcedRevision(Host& host, const DataDir& dir, const FailoverRecord& record,
                                const Bootstrapped& log, mvcc::Backend& backend) {
  raft::Snapshot snapshot;
  ETCDD_ASSIGN_OR_RETURN(snapshot.index, ReadConsistentIndex(backend));
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*backend.NewView()));
  if (snapshot.index != log.storage->LastIndex() ||
      cluster.Voters() != std::vector{log.member_id}) {
    return absl::FailedPreconditionError(
        "the database does not show this member as the only voter, so the revision was not bumped. "
        "Fail over to another member, or restore a backup");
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
  if (revision <= record.last_revision) {
    const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
    DropAppliedRevision(batch.get());
    ETCDD_RETURN_IF_ERROR(BumpRevision(*backend.NewView(), record.bump_revisions, *batch));
    ETCDD_RETURN_IF_ERROR(backend.Write(*batch));
  }
  ETCDD_RETURN_IF_ERROR(backend.Flush());
  ETCDD_LOG(kInfo, "bumped the revision, and marked it compacted",
            {{"bump-amount", record.bump_revisions}});
  return absl::OkStatus();
}

}  // namespace etcdd::server
