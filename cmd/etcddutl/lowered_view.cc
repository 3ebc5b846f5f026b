#include "cmd/etcddutl/lowered_view.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/overlay.h"
#include "server/base/status_macros.h"
#include "server/membership/cluster_version.h"

namespace etcdd::utl {
namespace {

using membership::Version;
using mvcc::Bucket;

constexpr Version kOldestTarget{3, 4};
// The first one that writes down its storage's version.
constexpr Version kFirstStorageVersion{3, 6};

// A record that is absent stays absent.
void Lower(const char* key, Version target, mvcc::BucketRecords* records) {
  const auto found = records->find(key);
  if (found == records->end()) return;
  const Version version = membership::ParseVersion(found->second).value_or(target);
  found->second = membership::ClusterVersionText(std::min(version, target));
}

}  // namespace

absl::StatusOr<Version> ParseTargetVersion(const std::string& target) {
  const std::optional<Version> version = membership::ParseVersion(target);
  if (!version || *version < kOldestTarget || version->major > kOldestTarget.major) {
    return absl::InvalidArgumentError(
        absl::StrCat("wrong target version \"", target, "\": it is 3.4 or later, such as 3.5"));
  }
  return *version;
}

absl::StatusOr<std::unique_ptr<const mvcc::View>> LowerVersion(
    std::unique_ptr<const mvcc::View> view, const std::string& target) {
  ETCDD_ASSIGN_OR_RETURN(const Version version, ParseTargetVersion(target));
  ETCDD_ASSIGN_OR_RETURN(auto cluster, mvcc::ReadBucket(*view, Bucket::kCluster));
  cluster.erase("downgrade");  // done by this
  Lower("clusterVersion", version, &cluster);
  ETCDD_ASSIGN_OR_RETURN(auto meta, mvcc::ReadBucket(*view, Bucket::kMeta));
  if (version < kFirstStorageVersion) meta.erase("storageVersion");
  Lower("storageVersion", version, &meta);
  view = mvcc::WithBucket(std::move(view), Bucket::kCluster, std::move(cluster));
  return mvcc::WithBucket(std::move(view), Bucket::kMeta, std::move(meta));
}

}  // namespace etcdd::utl
