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

std::optional<membership::Version> RunningLevel(const std::vector<membership::Member>& others,
                                                AskPeer ask) {
  const auto running = FindRunningRelease(others, ask).value_or(std::nullopt);
  return running.has_value() ? std::optional(running->level) : std::nullopt;
}

}  // namespace

absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    AskPeer ask) {
  const DataDir dir(config.data_dir, config.wal_dir);
  const absl::StatusOr<std::string> text = ClusterRelease(fs, dir);
  if (!absl::IsDataLoss(text.status())) ETCDD_RETURN_IF_ERROR(text.status());
  const auto named = ReleaseNamedBy(text.value_or(""));
  const auto version = membership::ParseVersion(cluster.version());
  bool damaged = !text.ok();
  // An empty file means etcd 3.4, unless it was cut: then the storage or the others know better.
  if (restarted && named.has_value() && named->level == membership::kEtcd34) {
    const auto level = version.has_value() ? version : RunningLevel(OthersOf(cluster, config), ask);
    damaged = level > membership::kEtcd34 && level < membership::kOwnLevel;
  }
  if (!damaged && named.has_value() && membership::NamedRelease(cluster, named) == *named) {
    return named;
  }

  const bool may_be_older = version.has_value() ? *version < membership::kOwnLevel : damaged;
  std::optional<membership::Release> running;
  if (restarted && !config.force_new_cluster && may_be_older) {
    const std::vector<membership::Member> others = OthersOf(cluster, config);
    ETCDD_ASSIGN_OR_RETURN(running, FindRunningRelease(others, ask));
    if (damaged && !others.empty() && !running.has_value()) {
      return absl::FailedPreconditionError(absl::StrCat(
          dir.EtcdClusterFile(), " is damaged, and no other member answers. Start one first"));
    }
    if (running.has_value() && running->level == membership::kOwnLevel) running.reset();
  }
  ETCDD_RETURN_IF_ERROR(
      SetClusterRelease(fs, dir, running.has_value() ? membership::ReleaseText(*running) : ""));
  if (damaged) ETCDD_LOG(kWarn, "repaired a damaged file", {{"path", dir.EtcdClusterFile()}});
  return running;
}

}  // namespace etcdd::server
