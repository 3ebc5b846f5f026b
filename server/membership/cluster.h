#pragma once

// The cluster as the backend records it: members, removed ids, cluster version. One copy only
// (architecture.md D11); changed by applied entries, restored from the backend.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/view.h"
#include "server/membership/member.h"

namespace etcdd::membership {

// A downgrade job of the cluster (CLUS-050).
struct Downgrade {
  bool enabled = false;
  std::string target_version;  // "3.6.0"; empty when not enabled
};

// The record in the cluster bucket for Cluster::migration_finished. etcd would carry it along
// without knowing it, so it does not count in a database file of etcd's format.
inline constexpr std::string_view kMigrationFinishedKey = "etcdd_migration_finished";
// The one for Cluster::met_etcd, which members of etcd do not write.
inline constexpr std::string_view kMetEtcdKey = "etcdd_met_etcd";
// The one for Cluster::replaced_etcd. It is outdated in the database of a member of etcd, which may
// have been upgraded since a rollback.
inline constexpr std::string_view kReplacedEtcdKey = "etcdd_replaced_etcd";

class Cluster {
 public:
  Cluster(uint64_t cluster_id, uint64_t local_member_id)
      : cluster_id_(cluster_id), local_member_id_(local_member_id) {}

  // Loads members, removed ids and the cluster version, dropping what was there.
  absl::Status Restore(const mvcc::View& view);

  uint64_t cluster_id() const { return cluster_id_; }
  uint64_t local_member_id() const { return local_member_id_; }
  // Ascending by id (CLUS-016).
  std::vector<Member> members() const;
  // nullptr when unknown.
  const Member* member(uint64_t id) const;
  bool IsRemoved(uint64_t id) const { return removed_.contains(id); }
  std::vector<uint64_t> removed_ids() const { return {removed_.begin(), removed_.end()}; }
  // Whether an operator has removed a member with one of these peer URLs through a member that runs
  // with `auto`, and has added none there since.
  bool KeepsOut(const std::vector<std::string>& peer_urls) const;
  std::vector<uint64_t> Voters() const { return Ids(/*of_learners=*/false); }
  std::vector<uint64_t> Learners() const { return Ids(/*of_learners=*/true); }
  // "3.7.0"; empty until decided.
  const std::string& version() const { return version_; }
  const Downgrade& downgrade() const { return downgrade_; }
  // Whether a downgrade was ever enabled or cancelled.
  bool had_downgrade() const { return had_downgrade_; }
  // Whether the operator has ended the rules of an older etcd (`migrate-cluster --finish`).
  bool migration_finished() const { return migration_finished_; }
  // Which of etcdd's own entries and buckets the cluster may have. Only rises.
  mvcc::FeatureLevel feature_level() const { return feature_level_; }
  // Whether a member has said in the log that etcd 3.7 writes, or wrote, entries of this cluster.
  bool met_etcd() const { return met_etcd_; }
  // The etcd that the cluster ran before (replaced_etcd.h); empty: none is recorded.
  const std::string& replaced_etcd() const { return replaced_etcd_; }
  // The bootstrap id in the founder's entry, if this process has applied it. It is not stored here.
  std::optional<uint64_t> founding_id() const { return founding_id_; }
  void SetFoundingId(uint64_t id) { founding_id_ = id; }

  // --- Checks before a change is applied (CLUS-012, CLUS-013). ---
  absl::Status CheckAdd(const Member& member, uint64_t learners_max = UINT64_MAX) const;
  absl::Status CheckRemove(uint64_t id) const;
  absl::Status CheckUpdate(const Member& member) const;
  absl::Status CheckPromote(uint64_t id) const;

  // --- Changes; records go into `batch`. Requires: the check above passed. ---
  void Add(Member member, mvcc::Batch& batch);
  void Remove(uint64_t id, mvcc::Batch& batch, bool keep_out = false);
  void Promote(uint64_t id, mvcc::Batch& batch);
  void UpdatePeerUrls(uint64_t id, std::vector<std::string> peer_urls, mvcc::Batch& batch);
  // Unknown members are ignored: the entry may be older than a removal.
  void SetAttributes(uint64_t id, std::string name, std::vector<std::string> client_urls,
                     mvcc::Batch& batch);
  void SetVersion(std::string version, mvcc::Batch& batch);
  void SetDowngrade(Downgrade downgrade, mvcc::Batch& batch);
  void FinishMigration(mvcc::Batch& batch);
  // Requires: `level` is above feature_level().
  void RaiseFeatureLevel(mvcc::FeatureLevel level, mvcc::Batch& batch);
  void SetMetEtcd(mvcc::Batch& batch);
  void SetReplacedEtcd(std::string record, mvcc::Batch& batch);

  // A learner that this member refused for its own --max-learners, since the entry named no limit.
  // Members with another limit have added it, and may promote it (CLUS-013). The latest are kept.
  void KeepRefusedLearner(Member learner, mvcc::Batch& batch);
  // Forgets it. nullopt: there is none with this id.
  std::optional<Member> TakeRefusedLearner(uint64_t id, mvcc::Batch& batch);

 private:
  std::vector<uint64_t> Ids(bool of_learners) const;
  void Write(const Member& member, mvcc::Batch& batch) const;
  void LetIn(const std::vector<std::string>& peer_urls, mvcc::Batch& batch);
  bool PeerUrlInUse(const Member& by) const;

  const uint64_t cluster_id_;
  const uint64_t local_member_id_;
  std::map<uint64_t, Member> members_;
  std::set<uint64_t> removed_;
  // Of those, the ones for KeepsOut. Their records hold the member in place of etcd's word, which
  // no program reads.
  std::vector<Member> kept_out_;
  std::vector<Member> refused_learners_;  // oldest first
  std::string version_;
  Downgrade downgrade_;
  bool had_downgrade_ = false;
  bool migration_finished_ = false;
  mvcc::FeatureLevel feature_level_ = 0;
  bool met_etcd_ = false;
  std::string replaced_etcd_;
  std::optional<uint64_t> founding_id_;
};

}  // namespace etcdd::membership
