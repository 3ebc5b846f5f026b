#include "cmd/etcddutl/migration_plan.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/membership/etcd_release.h"

namespace etcdd::utl {
namespace {

using membership::Release;

std::string NameOf(const membership::Member& member) {
  return member.name.empty() ? absl::StrJoin(member.peer_urls, ",") : member.name;
}

NextStep Stop(std::string text) { return {false, false, std::move(text)}; }

NextStep Wait(std::string text) { return {.text = std::move(text), .may_pass = true}; }

// What speaks against any change now.
std::optional<NextStep> FindDoubt(const ClusterFacts& cluster) {
  std::optional<Release> common;
  const MemberFacts* first = nullptr;
  for (const MemberFacts& one : cluster.members) {
    const std::string name = NameOf(one.member);
    if (!one.version.has_value()) {
      return Wait(absl::StrCat(name, " does not answer. Start it, or remove it from the cluster"));
    }
    const auto release = membership::ParseRelease(one.version->release);
    if (!release.ok()) return Stop(absl::StrCat(name, ": ", release.status().message()));
    if (release->level == membership::kEtcd34) {
      return Stop(absl::StrCat(name,
                               " runs etcd 3.4, beside which members of etcdd never lead. Upgrade "
                               "to etcd 3.5 first, or stop all members and take over their data"));
    }
    if (common.has_value() && *common != *release) {
      return Stop(absl::StrCat(name, " runs etcd ", one.version->release, " and ",
                               NameOf(first->member), " etcd ", first->version->release,
                               ". Bring all members to one release"));
    }
    common = *release;
    if (first == nullptr) first = &one;
    if (!one.health.empty()) {
      return Wait(absl::StrCat(name, " is not healthy: ", one.health,
                               ". Check `etcdctl alarm list` and its log, then ask again"));
    }
  }
  for (const MemberFacts& one : cluster.members) {
    const std::string name = NameOf(one.member);
    if (!one.hash.has_value()) {
      return Wait(absl::StrCat(name, " has not come to revision ", cluster.revision,
                               " yet. Ask again; if it stays behind, it has skipped a write: "
                               "remove it and add it anew"));
    }
    if (one.compact_revision != first->compact_revision) {
      return Wait("a compaction came between the hashes of two members. Ask again");
    }
    if (*one.hash != *first->hash) {
      return Stop(absl::StrCat("the data of ", name, " differs from that of ",
                               NameOf(first->member), " at revision ", cluster.revision,
                               ". Find out which is right, remove the other and add it anew"));
    }
  }
  if (cluster.downgrade) return Stop("the cluster is being downgraded. End or cancel that first");
  return std::nullopt;
}

}  // namespace

NextStep PlanNextStep(const ClusterFacts& cluster) {
  if (std::optional<NextStep> doubt = FindDoubt(cluster)) return *std::move(doubt);
  std::vector<membership::Member> of_etcd;
  for (const MemberFacts& one : cluster.members) {
    if (one.member.is_learner) {
      return {true, false,
              absl::StrCat(NameOf(one.member),
                           " has all data and no vote yet. Next: etcdctl member "
                           "promote ",
                           base::LogId(one.member.id))};
    }
    if (!one.version->is_etcdd) of_etcd.push_back(one.member);
  }
  if (!of_etcd.empty()) {
    // A take-over copies the database and the log, and keeps etcd's files.
    if (cluster.disk.has_value() && cluster.disk->free_bytes < cluster.disk->used_bytes) {
      return Stop(absl::StrCat("the take-over of ", cluster.disk->data_dir, " needs about ",
                               cluster.disk->used_bytes, " bytes, and ", cluster.disk->free_bytes,
                               " are free. Make room, or add a member on another disk"));
    }
    return {.may_go_on = true,
            .text = absl::StrCat(of_etcd.size(), " of ", cluster.members.size(),
                                 " members run etcd. Next: stop ", NameOf(of_etcd.front()),
                                 ", and start etcdd with its flags and --take-over-etcd-data"),
            .to_change = of_etcd.front()};
  }
  const membership::Version level =
      membership::ParseRelease(cluster.members.front().version->release)->level;
  if (level == membership::kOwnLevel) {
    return {.may_go_on = true, .text = "All members run etcdd. It is done", .is_done = true};
  }
  const std::string etcd = absl::StrCat("etcd ", membership::ShortText(level));
  return {true, true,
          absl::StrCat("All members run etcdd, and members of ", etcd,
                       " can still come back. To make the change final, add --finish"),
          absl::StrCat("This cannot be undone: no member of ", etcd,
                       " can join this cluster again. The only way back to ", etcd,
                       " will be a backup, restored into a new cluster")};
}

}  // namespace etcdd::utl
