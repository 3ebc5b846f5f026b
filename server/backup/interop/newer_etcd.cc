#include "server/backup/interop/newer_etcd.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "proto/membership.pb.h"
#include "raft/types.h"
#include "server/apply/wire.h"
#include "server/base/status_macros.h"
#include "server/membership/cluster_version.h"
#include "server/membership/etcd_release.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

// 0.0 if the text is no version of etcd.
membership::Version EtcdVersionIn(std::string_view text) {
  if (membership::ParseFeatureLevel(text).has_value()) return {};
  return membership::ParseVersion(text).value_or(membership::Version());
}

// etcd changes the two records one after the other, in an upgrade and in a downgrade.
absl::StatusOr<membership::Version> NewestStoredVersion(const mvcc::View& database) {
  membership::Version newest;
  for (const auto& [bucket, key] : {std::pair(mvcc::Bucket::kCluster, "clusterVersion"),
                                    std::pair(mvcc::Bucket::kMeta, "storageVersion")}) {
    const absl::StatusOr<std::string> text = database.Get(bucket, key);
    if (absl::IsNotFound(text.status())) continue;
    ETCDD_RETURN_IF_ERROR(text.status());
    newest = std::max(newest, EtcdVersionIn(*text));
  }
  return newest;
}

// 0.0 if the entry sets none.
membership::Version VersionSetBy(const wal::EntryView& entry) {
  if (entry.type != static_cast<int32_t>(raft::EntryType::kNormal)) return {};
  const auto request = apply::ParseInternalRequest(entry.data);
  if (!request || request->kind != apply::RequestKind::kClusterVersionSet) return {};
  membershippb::ClusterVersionSetRequest set;
  if (!set.ParseFromString(std::string(request->body))) return {};
  return EtcdVersionIn(set.ver());
}

// `remedy` ends in a command that lacks only the version.
absl::Status RefuseIfNewer(membership::Version found, const char* remedy) {
  if (found <= membership::kOwnLevel) return absl::OkStatus();
  const std::string own = membership::ShortText(membership::kOwnLevel);
  return absl::FailedPreconditionError(
      absl::StrCat("the data is of etcd ", membership::ShortText(found),
                   ", and this etcdd takes data up to etcd ", own, ". Nothing was converted. ",
                   remedy, " ", own, "` (docs/migration.md)"));
}

}  // namespace

absl::Status CheckSnapshotVersion(const mvcc::View& snapshot) {
  ETCDD_ASSIGN_OR_RETURN(const membership::Version found, NewestStoredVersion(snapshot));
  return RefuseIfNewer(found,
                       "To keep only what this etcdd knows, restore the result of "
                       "`etcddutl snapshot export FILE NEW-FILE --target-version");
}

absl::Status CheckDirectoryVersion(const mvcc::View& database, uint64_t applied,
                                   base::FileSystem& fs, const std::string& wal_dir,
                                   const wal::SnapshotRecord& start) {
  ETCDD_ASSIGN_OR_RETURN(membership::Version found, NewestStoredVersion(database));
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    if (entry.index > applied) found = std::max(found, VersionSetBy(entry));
  };
  // Those who need the entries report a corrupt WAL.
  wal::ReadLog(fs, wal_dir, start, visit).IgnoreError();
  return RefuseIfNewer(found,
                       "Start that etcd on the directory, and first downgrade its cluster with "
                       "`etcdctl downgrade enable");
}

}  // namespace etcdd::backup
