#include "server/start/bootstrap.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "proto/wal_metadata.pb.h"
#include "raft/conf_change.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/membership/cluster.h"
#include "server/start/damage.h"
#include "server/start/force_new_cluster.h"

namespace etcdd::server {
namespace {

uint64_t ClusterIdOf(absl::Span<const membership::Member> members) {
  std::vector<uint64_t> ids;
  for (const membership::Member& member : members) ids.push_back(member.id);
  return membership::MakeClusterId(std::move(ids));
}

raft::ConfChange AddChange(const membership::Member& member) {
  raft::ConfChange change;
  change.type = raft::ConfChangeType::kAddNode;
  change.node_id = member.id;
  change.context = base::Bytes::Copy(membership::MemberToJson(member));
  return change;
}

// The log as a start finds it.
struct FoundLog {
  std::unique_ptr<wal::Wal> wal;
  wal::Summary summary;
  std::unique_ptr<consensus::LogStorage> storage;
};

// What was there before is closed first.
absl::Status OpenLog(base::FileSystem& fs, const BootstrapOptions& options,
                     const wal::SnapshotRecord& start, FoundLog* found) {
  *found = {};
  found->storage = std::make_unique<consensus::LogStorage>(fs, options.wal_dir, options.log);
  raft::Snapshot snapshot;
  snapshot.index = start.index;
  snapshot.term = start.term;
  ETCDD_RETURN_IF_ERROR(
      found->storage->ApplySnapshot(std::make_shared<const raft::Snapshot>(std::move(snapshot))));
  const auto visit = [&](const wal::EntryView& entry, const wal::Place& place) {
    found->storage->AddSaved(entry, place);
  };
  ETCDD_ASSIGN_OR_RETURN(auto opened,
                         wal::Wal::Open(fs, options.wal, options.wal_dir, start, visit));
  found->wal = std::move(opened.wal);
  found->summary = std::move(opened.summary);
  found->storage->CutBehind(found->summary.last_index);
  return absl::OkStatus();
}

// Who votes, as raft had it last. The list of members may say otherwise: some members of etcd list
// a learner as a voter (membership/etcd_release.h). Etcd up to 3.4 has the list alone, and leaves
// what a newer one wrote.
absl::StatusOr<raft::ConfState> AppliedConfState(const mvcc::Backend& backend,
                                                 const membership::Cluster& cluster) {
  raft::ConfState listed;
  listed.voters = cluster.Voters();
  listed.learners = cluster.Learners();
  const auto record = backend.Get(mvcc::Bucket::kMeta, kConfStateKey);
  if (absl::IsNotFound(record.status())) return listed;
  ETCDD_RETURN_IF_ERROR(record.status());
  ETCDD_ASSIGN_OR_RETURN(membership::ConfStateIds ids, membership::ConfStateFromJson(*record));
  std::set<uint64_t> recorded(ids.voters.begin(), ids.voters.end());
  recorded.insert(ids.learners.begin(), ids.learners.end());
  std::set<uint64_t> known(listed.voters.begin(), listed.voters.end());
  known.insert(listed.learners.begin(), listed.learners.end());
  if (recorded != known) return listed;
  raft::ConfState state;
  state.voters = std::move(ids.voters);
  state.learners = std::move(ids.learners);
  return state;
}

// Why a backend that does not reach the log's snapshot cannot be used (BOOT-035).
absl::Status BackendBehind(const BootstrapOptions& options, uint64_t consistent_index,
                           uint64_t snapshot_index) {
  if (!options.backend_existed) {
    return absl::FailedPreconditionError(absl::StrCat(
        "failed to recover v3 backend from snapshot: database file (", options.backend_path,
        ") of the backend is missing, and the WAL begins only behind its snapshot at index ",
        snapshot_index));
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "failed to recover v3 backend from snapshot: database file (", options.backend_path,
      " index ", consistent_index, ") does not match with snapshot (index ", snapshot_index, ")"));
}

}  // namespace

std::vector<membership::Member> InitialMembers(const BootstrapOptions& options) {
  membership::Member self;
  self.peer_urls = options.peer_urls;
  self.name = options.name;
  self.id = options.member_id;
  std::vector<membership::Member> members = options.others;
  members.push_back(std::move(self));
  for (membership::Member& member : members) {
    if (options.member_id != 0) break;
    member.id = membership::MakeMemberId(member.peer_urls, options.cluster_token);
  }
  std::sort(members.begin(), members.end(),
            [](const auto& a, const auto& b) { return a.id < b.id; });
  return members;
}

absl::Status CreateFirstLog(base::FileSystem& fs, const BootstrapOptions& options) {
  const std::vector<membership::Member> members = InitialMembers(options);
  etcdserverpb::Metadata metadata;
  if (options.join.has_value()) {
    metadata.set_nodeid(options.join->member_id);
    metadata.set_clusterid(options.join->cluster_id);
  } else if (options.member_id != 0) {
    metadata.set_nodeid(options.member_id);
    const uint64_t founded = ClusterIdOf(members);
    metadata.set_clusterid(options.is_restored ? membership::RestoredClusterId(founded) : founded);
  } else {
    metadata.set_nodeid(membership::MakeMemberId(options.peer_urls, options.cluster_token));
    metadata.set_clusterid(ClusterIdOf(members));
  }
  // A new cluster begins with one committed conf change for each member. They are durable before
  // the WAL has its name, so a WAL without entries is always that of a member that joins.
  std::vector<base::Bytes> changes;
  if (!options.join.has_value()) {
    for (const membership::Member& one : members) changes.push_back(raft::Encode(AddChange(one)));
  }
  std::vector<wal::EntryView> entries;
  for (const base::Bytes& bytes : changes) {
    entries.push_back(
        {static_cast<int32_t>(raft::EntryType::kConfChange), 1, entries.size() + 1, bytes.view()});
  }
  const wal::HardState state =
      entries.empty() ? wal::HardState() : wal::HardState{1, 0, entries.size()};
  ETCDD_ASSIGN_OR_RETURN(auto wal, wal::Wal::Create(fs, options.wal, options.wal_dir,
                                                    metadata.SerializeAsString(), state, entries));
  return wal->Close();
}

absl::StatusOr<uint64_t> ReadConsistentIndex(const mvcc::Backend& backend) {
  auto bytes = backend.Get(mvcc::Bucket::kMeta, kConsistentIndexKey);
  if (absl::IsNotFound(bytes.status())) return uint64_t{0};
  if (!bytes.ok()) return bytes.status();
  if (bytes->size() != 8) {
    return absl::DataLossError("the backend's consistent_index is not 8 bytes long");
  }
  return base::ReadBigEndian64(bytes->data());
}

absl::StatusOr<Bootstrapped> Bootstrap(base::FileSystem& fs, const BootstrapOptions& options,
                                       const mvcc::Backend& backend) {
  Bootstrapped result;
  ETCDD_ASSIGN_OR_RETURN(result.applied, ReadConsistentIndex(backend));
  result.restarted = wal::Wal::Exists(fs, options.wal_dir);
  if (!result.restarted) {
    // A directory that cannot be listed may hold a whole log.
    const absl::Status listed = fs.List(options.wal_dir).status();
    if (!absl::IsNotFound(listed)) ETCDD_RETURN_IF_ERROR(listed);
    if (result.applied > 0) {
      return DamageOf(DamagedPart::kLog,
                      absl::FailedPreconditionError(absl::StrCat(
                          "the backend (", options.backend_path, ") holds data up to index ",
                          result.applied, " but there is no WAL in ", options.wal_dir,
                          "; the member's log was lost or moved")));
    }
    if (!options.wal.synced_end_path.empty() && fs.Exists(options.wal.synced_end_path)) {
      return LogDamage(absl::DataLossError(absl::StrCat("there is no WAL in ", options.wal_dir,
                                                        ", but ", options.wal.synced_end_path,
                                                        " shows that this member had one")));
    }
    ETCDD_RETURN_IF_ERROR(CreateFirstLog(fs, options));
  }

  const auto newest = wal::NewestSnapshotRecord(fs, options.wal_dir);
  if (!newest.ok()) return LogDamage(newest.status());
  const wal::SnapshotRecord& start = *newest;
  if (result.applied < start.index) {
    return DamageOf(DamagedPart::kStorage, BackendBehind(options, result.applied, start.index));
  }
  FoundLog found;
  ETCDD_RETURN_IF_ERROR(LogDamage(OpenLog(fs, options, start, &found)));
  etcdserverpb::Metadata metadata;
  if (!metadata.ParseFromString(found.summary.metadata) || metadata.nodeid() == 0) {
    return LogDamage(absl::DataLossError(
        absl::StrCat("the WAL in ", options.wal_dir, " names no member it belongs to")));
  }
  result.member_id = metadata.nodeid();
  result.cluster_id = metadata.clusterid();
  result.snapshot_index = start.index;

  const uint64_t last_index = found.summary.last_index;
  if (result.applied > last_index) {
    return DamageOf(DamagedPart::kLog,
                    absl::FailedPreconditionError(absl::StrCat(
                        "the backend (", options.backend_path, " index ", result.applied,
                        ") is ahead of the WAL in ", options.wal_dir, " (last index ", last_index,
                        "): the WAL was truncated or replaced")));
  }
  membership::Cluster cluster(result.cluster_id, result.member_id);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*backend.NewView()));
  if (options.force_new_cluster && result.restarted) {
    ETCDD_RETURN_IF_ERROR(found.wal->Close());
    ETCDD_RETURN_IF_ERROR(ForceNewCluster(fs, options, start, cluster, result.applied));
    ETCDD_RETURN_IF_ERROR(OpenLog(fs, options, start, &found));
    ETCDD_CHECK(found.summary.last_index >= last_index);
  }
  raft::ConfState conf_state;
  if (result.applied > 0) {
    // Changes up to the consistent index are in the backend already and are not replayed.
    ETCDD_ASSIGN_OR_RETURN(conf_state, AppliedConfState(backend, cluster));
  }
  found.storage->SetConfState(conf_state);
  // A commit-only change of the hard state need not be on disk, so what the backend has applied
  // may be ahead of it (wal-format.md section 7).
  const wal::HardState& state = found.summary.hard_state;
  found.storage->SetHardState({state.term, state.vote, std::max(state.commit, result.applied)});
  ETCDD_CHECK(result.snapshot_index <= result.applied);
  ETCDD_CHECK(result.applied <= found.storage->LastIndex());
  result.wal = std::move(found.wal);
  result.storage = std::move(found.storage);
  if (!result.restarted && options.join.has_value()) result.remotes = options.join->members;
  return result;
}

}  // namespace etcdd::server
