#include "server/start/cluster_release.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/membership/cluster_version.h"

namespace etcdd::server {
namespace {

// `text` is "3.6.17", or "3.6" for its newest patches.
std::optional<membership::Release> ReleaseNamedBy(const std::string& text) {
  const auto level = membership::ParseVersion(text);
  if (!level.has_value()) return std::nullopt;
  return membership::ParseRelease(text).value_or(membership::NewestRelease(*level));
}

// The storage of a member that was killed soon after it joined knows no members yet.
std::vector<membership::Member> OthersOf(const membership::Cluster& cluster, const Config& config) {
  std::vector<membership::Member> others = cluster.members();
  if (others.empty()) return OtherMembers(config);
  std::erase_if(others, [&](const auto& one) { return one.id == cluster.local_member_id(); });
  return others;
}

}  // namespace

absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    AskPeer ask) {
  const DataDir dir(config.data_dir, config.wal_dir);
  const absl::StatusOr<std::string> text = ClusterRelease(fs, dir);
  const bool damaged = absl::IsDataLoss(text.status());
  if (!damaged) {
    ETCDD_RETURN_IF_ERROR(text.status());
    const auto named = ReleaseNamedBy(*text);
    if (named.has_value() && membership::NamedRelease(cluster, named) == *named) return named;
  }

  const auto version = membership::ParseVersion(cluster.version());
  const bool may_be_older = version.has_value() ? *version < membership::kOwnLevel : damaged;
  std::optional<membership::Release> running;
  if (restarted && !config.force_new_cluster && may_be_older) {
    const std::vector<membership::Member> others = OthersOf(cluster, config);
    ETCDD_ASSIGN_OR_RETURN(running, FindRunningRelease(others, ask));
    if (damaged && !others.empty() && !running.has_value()) {
      return absl::FailedPreconditionError(absl::StrCat(
          text.status().message(), ", and no other member answers. Start another member first"));
    }
    if (running.has_value() && running->level == membership::kOwnLevel) running.reset();
  }
  ETCDD_RETURN_IF_ERROR(
      SetClusterRelease(fs, dir, running.has_value() ? membership::ReleaseText(*running) : ""));
  if (damaged) ETCDD_LOG(kWarn, "repaired a damaged file", {{"path", dir.EtcdClusterFile()}});
  return running;
}

}  // namespace etcdd::server
