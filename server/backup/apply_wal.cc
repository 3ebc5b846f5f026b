#include "server/backup/apply_wal.h"

#include <optional>
#include <string>

#include "mvcc/index/inventory.h"
#include "server/base/log/quiet_thread.h"
#include "server/base/status_macros.h"
#include "server/datadir/member_log.h"
#include "server/member/state/offline_applier.h"
#include "server/membership/cluster_version.h"
#include "server/membership/etcd_release.h"
#include "server/start/bootstrap.h"

namespace etcdd::backup {
namespace {

constexpr uint64_t kAppliedValueBytesMax = 16 << 20;

// Without a readable file, the applier takes the newest rules of the cluster's version.
std::optional<membership::Release> JoinedRelease(base::FileSystem& fs, const server::DataDir& dir) {
  const std::string text = server::ClusterRelease(fs, dir).value_or("");
  const auto level = membership::ParseVersion(text);
  if (!level.has_value()) return std::nullopt;
  return membership::ParseRelease(text).value_or(membership::NewestRelease(*level));
}

// A member writes these two records beside what the entries say.
absl::Status WriteDerivedRecords(const membership::Cluster& cluster, bool has_changed_members,
                                 mvcc::Backend& backend) {
  const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
  if (has_changed_members) {
    batch->Put(mvcc::Bucket::kMeta, server::kConfStateKey,
               membership::ConfStateToJson(cluster.Voters(), cluster.Learners()));
  }
  if (membership::ParseVersion(cluster.version()) >= membership::kEtcd36) {
    batch->Put(mvcc::Bucket::kMeta, "storageVersion", membership::StorageVersion(cluster));
  }
  return backend.Write(*batch);
}

}  // namespace

absl::StatusOr<AppliedWal> ApplyWal(const Offline& offline, const server::DataDir& dir,
                                    const std::shared_ptr<mvcc::Backend>& copy, WalPart part,
                                    const AfterEntry& after_entry) {
  ETCDD_ASSIGN_OR_RETURN(const server::LogFacts log, server::ReadLogFacts(*offline.fs, dir));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t stored, server::ReadConsistentIndex(*copy));
  const base::QuietThread quiet;
  server::EtcdServerOptions options;
  options.store.resident_bytes_max = kAppliedValueBytesMax;
  // Without its member id, the data of a removed member loads too.
  server::OfflineApplier applier(offline.clock, options, {.cluster_id = log.cluster_id});
  ETCDD_RETURN_IF_ERROR(applier.Open(copy, stored));
  const server::OfflineApplier::Rules rules{JoinedRelease(*offline.fs, dir), UINT64_MAX};
  const mvcc::Store& store = applier.state().store();
  AppliedWal applied{.committed_revision = store.latest_revision()};
  bool has_changed_members = false;
  const auto take = [&](const raft::Entry& entry) -> absl::Status {
    const bool is_committed = entry.index <= log.commit_index;
    if (!is_committed && part == WalPart::kCommitted) return absl::OkStatus();
    const bool is_request = entry.type == raft::EntryType::kNormal;
    const raft::Entry empty{raft::EntryType::kNormal, entry.term, entry.index, {}};
    ETCDD_RETURN_IF_ERROR(applier.Apply(is_committed || is_request ? entry : empty, rules));
    has_changed_members |= !is_request;
    if (is_committed) applied.committed_revision = store.latest_revision();
    return after_entry ? after_entry(entry, store.latest_revision()) : absl::OkStatus();
  };
  ETCDD_RETURN_IF_ERROR(server::ReplayLog(*offline.fs, dir, stored, take));
  ETCDD_RETURN_IF_ERROR(applier.WriteBatch());
  ETCDD_RETURN_IF_ERROR(WriteDerivedRecords(applier.state().cluster(), has_changed_members, *copy));
  applied.index = applier.index();
  applied.revision = store.revision();
  applied.records = store.ProgressAt(applied.index).inventory.records;
  return applied;
}

}  // namespace etcdd::backup
