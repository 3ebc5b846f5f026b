#include "cmd/etcddutl/migrate/migration_plan.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/membership/etcd_differences.h"
#include "server/membership/etcd_release.h"

namespace etcdd::utl {
namespace {

using membership::Release;

std::string NameOf(const membership::Member& member) {
  return member.name.empty() ? absl::StrJoin(member.peer_urls, ",") : member.name;
}

NextStep Stop(std::string text) { return {false, false, std::move(text)}; }

NextStep Wait(std::string text) { return {.text = std::move(text), .may_pass = true}; }

// "m1 runs etcd 3.6.17".
std::string Describe(const MemberFacts& one) {
  return absl::StrCat(NameOf(one.member), " runs ",
                      one.version->is_etcdd ? "etcdd by the rules of " : "", "etcd ",
                      one.version->release);
}

// A member of etcdd keeps the rules that it began with, so it cannot be brought to another release.
NextStep StopAtOtherRules(const ClusterFacts& cluster, const MemberFacts& a, const MemberFacts& b) {
  const std::string facts = absl::StrCat(Describe(a), ", and ", Describe(b), ". ");
  if (a.version->is_etcdd && b.version->is_etcdd) {
    return Stop(absl::StrCat(facts,
                             "If that stays so, remove the members of the smaller group, then add "
                             "them anew as learners, one at a time, with empty data directories"));
  }
  if (!a.version->is_etcdd && !b.version->is_etcdd) {
    return Stop(facts + "Bring all members to one release");
  }
  const MemberFacts& ours = a.version->is_etcdd ? a : b;
  const MemberFacts& theirs = a.version->is_etcdd ? b : a;
  // Where most members run etcd, it is `ours` that has begun anew, as on an empty disk.
  const auto runs_etcd = [](const MemberFacts& one) {
    return one.version.has_value() && !one.version->is_etcdd;
  };
  if (membership::ParseVersion(ours.version->release) == membership::kOwnLevel &&
      2 * std::ranges::count_if(cluster.members, runs_etcd) <= std::ssize(cluster.members)) {
    return Stop(absl::StrCat(facts, "Stop ", NameOf(theirs.member),
                             ", and start etcdd with its flags and --take-over-etcd-data"));
  }
  return Stop(absl::StrCat(facts, "Remove ", NameOf(ours.member), " and add it anew as etcd ",
                           theirs.version->release,
                           " with an empty data directory, as a learner. Go on when all run one "
                           "release"));
}

std::optional<NextStep> FindDoubtOfData(const ClusterFacts& cluster) {
  const MemberFacts& first = cluster.members.front();
  for (const MemberFacts& one : cluster.members) {
    const std::string name = NameOf(one.member);
    if (!one.hash_error.empty()) {
      return Wait(
          absl::StrCat("cannot get the hash of ", name, ": ", one.hash_error, ". Ask again"));
    }
    if (!one.hash.has_value()) {
      return Wait(absl::StrCat(name, " has not come to revision ", cluster.revision,
                               " yet. Ask again; if it stays behind, it has skipped a write: "
                               "remove it and add it anew as a learner"));
    }
    if (one.compact_revision != first.compact_revision) {
      return Wait(
          "a compaction came between the hashes of two members. Ask again; if this repeats, write "
          "any key first");
    }
    if (one.hash != first.hash) {
      return Stop(absl::StrCat("the data of ", name, " differs from that of ", NameOf(first.member),
                               " at revision ", cluster.revision,
                               ". Find out which is right, remove the other and add it anew as "
                               "a learner"));
    }
  }
  return std::nullopt;
}

std::vector<membership::Member> MembersThatRun(const ClusterFacts& cluster, bool etcdd) {
  std::vector<membership::Member> members;
  for (const MemberFacts& one : cluster.members) {
    if (one.version->is_etcdd == etcdd) members.push_back(one.member);
  }
  return members;
}

// A learner may be meant to stay one, so it holds nothing up.
std::string LearnerNotes(const ClusterFacts& cluster) {
  std::string notes;
  for (const MemberFacts& one : cluster.members) {
    if (!one.member.is_learner) continue;
    absl::StrAppend(&notes, NameOf(one.member),
                    " is a learner and has all data. If it is to vote, first run `etcdctl member "
                    "promote ",
                    base::LogId(one.member.id), "`.\n");
  }
  return notes;
}

// Requires: FindDoubt found none.
membership::Version LevelOf(const ClusterFacts& cluster) {
  return membership::ParseRelease(cluster.members.front().version->release)->level;
}

// One member is enough: the others have yet to apply it. Requires: FindDoubt found none.
bool HasFeatureLevel(const ClusterFacts& cluster) {
  return std::ranges::any_of(cluster.members, [](auto& m) { return m.version->feature_level > 0; });
}

NextStep PlanTakeOver(const ClusterFacts& cluster, const std::vector<membership::Member>& of_etcd) {
  for (const MemberFacts& one : cluster.members) {
    if (!one.serves_v2) continue;
    return Stop(absl::StrCat(NameOf(one.member),
                             " serves the v2 API, which etcdd does not have. Move its clients and "
                             "keys to the v3 API, then restart etcd without --enable-v2"));
  }
  if (cluster.disk.has_value()) {
    if (std::optional<NextStep> lack = FindLackOfSpace(*cluster.disk)) return *std::move(lack);
  }
  std::string text =
      absl::StrCat(LearnerNotes(cluster), of_etcd.size(), " of ", cluster.members.size(),
                   " members run etcd. Next: stop ", NameOf(of_etcd.front()),
                   ", and start etcdd with its flags and --take-over-etcd-data");
  if (of_etcd.size() < cluster.members.size()) text += ".\nFor the way back to etcd, add --back";
  if (cluster.members.size() == 1 && LevelOf(cluster) != membership::kOwnLevel) {
    absl::StrAppend(&text,
                    ".\nA single member takes etcdd's own version at once, so no member of etcd ",
                    membership::ShortText(LevelOf(cluster)),
                    " can join it later. To keep that way open, add a member of etcdd instead");
  }
  return {.may_go_on = true, .text = std::move(text), .to_change = of_etcd.front()};
}

}  // namespace

std::optional<NextStep> FindDoubtOfReleases(const ClusterFacts& cluster) {
  std::optional<Release> common;
  for (const MemberFacts& one : cluster.members) {
    const std::string name = NameOf(one.member);
    if (!one.version_error.empty()) {
      return Wait(absl::StrCat("cannot ask ", name, ": ", one.version_error));
    }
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
      return StopAtOtherRules(cluster, one, cluster.members.front());
    }
    common = *release;
  }
  return std::nullopt;
}

std::optional<NextStep> FindDoubtOfHealth(const ClusterFacts& cluster) {
  for (const MemberFacts& one : cluster.members) {
    const std::string name = NameOf(one.member);
    if (!one.health_error.empty()) {
      return Wait(absl::StrCat(
          "cannot ask ", name, " for its health: ", one.health_error,
          ". If clients have their own certificates, add --client-cacert, --client-cert and "
          "--client-key. If the member has --listen-client-http-urls, add --health-urls ",
          name, "=URL"));
    }
    if (!one.health.empty()) {
      return Wait(absl::StrCat(name, " is not healthy: ", one.health,
                               ". Check `etcdctl alarm list` and its log, then ask again"));
    }
  }
  return std::nullopt;
}

std::optional<NextStep> FindDoubt(const ClusterFacts& cluster) {
  for (const auto find :
       {FindDoubtOfReleases, FindDoubtOfHealth, FindDoubtOfData, FindDoubtOfDowngrade}) {
    if (std::optional<NextStep> doubt = find(cluster)) return doubt;
  }
  return std::nullopt;
}

std::optional<NextStep> FindDoubtOfDowngrade(const ClusterFacts& cluster) {
  if (!cluster.downgrade_error.empty()) {
    return Wait(absl::StrCat("cannot ask whether the cluster is being downgraded: ",
                             cluster.downgrade_error, ". Ask again"));
  }
  if (cluster.downgrade) return Stop("the cluster is being downgraded. End or cancel that first");
  return std::nullopt;
}

// A take-over copies the database and the log, and keeps etcd's files.
std::optional<NextStep> FindLackOfSpace(const DiskFacts& disk) {
  if (disk.free_bytes >= disk.used_bytes) return std::nullopt;
  return Stop(absl::StrCat("the take-over of ", disk.data_dir, " needs about ", disk.used_bytes,
                           " bytes, and ", disk.free_bytes,
                           " are free. Make room, or add a member on another disk"));
}

std::optional<NextStep> FindBarrierToEtcd(const ClusterFacts& cluster, const std::string& release) {
  constexpr char kInstead[] = "Roll back with a snapshot instead: see docs/migration.md";
  if (HasFeatureLevel(cluster)) {
    return Stop(absl::StrCat(
        "a prefix quota has raised the feature level, so etcd cannot join this cluster. ",
        kInstead));
  }
  const Release followed = *membership::ParseRelease(cluster.members.front().version->release);
  const auto offered = membership::ParseRelease(release);
  if (offered.ok() && *offered == followed) return std::nullopt;
  return Stop(absl::StrCat("etcd ", release,
                           " cannot join, because the cluster follows the rules of ", "etcd ",
                           membership::ReleaseText(followed),
                           ", as after --finish, a restore or an upgrade of etcd. ", kInstead));
}

std::string DifferencesText(const std::set<std::string>& releases) {
  std::string text;
  for (const std::string& release : releases) {
    for (const std::string& sentence : membership::DifferencesFromEtcd(release)) {
      const std::string line = absl::StrCat("Note: ", sentence, "\n");
      if (!absl::StrContains(text, line)) text += line;
    }
  }
  return text;
}

int CountVoters(const ClusterFacts& cluster) {
  return static_cast<int>(
      std::count_if(cluster.members.begin(), cluster.members.end(),
                    [](const MemberFacts& one) { return !one.member.is_learner; }));
}

NextStep PlanNextStep(const ClusterFacts& cluster) {
  if (std::optional<NextStep> doubt = FindDoubt(cluster)) return *std::move(doubt);
  const std::vector<membership::Member> of_etcd = MembersThatRun(cluster, /*etcdd=*/false);
  if (!of_etcd.empty()) return PlanTakeOver(cluster, of_etcd);
  if (LevelOf(cluster) == membership::kOwnLevel) {
    return {.may_go_on = true,
            .text = LearnerNotes(cluster) + "All members run etcdd. It is done",
            .is_done = true};
  }
  const std::string etcd = absl::StrCat("etcd ", membership::ShortText(LevelOf(cluster)));
  return {true, true,
          absl::StrCat(LearnerNotes(cluster), "All members run etcdd, and members of ", etcd,
                       HasFeatureLevel(cluster) ? " can no longer join" : " can still come back",
                       ". To make the change final, add --finish"),
          absl::StrCat("This cannot be undone: no member of ", etcd,
                       " can join this cluster again. The only way back to ", etcd,
                       " will be a backup, restored into a new cluster")};
}

NextStep PlanStepBack(const ClusterFacts& cluster) {
  if (std::optional<NextStep> doubt = FindDoubt(cluster)) return *std::move(doubt);
  const std::vector<membership::Member> ours = MembersThatRun(cluster, /*etcdd=*/true);
  std::string text = LearnerNotes(cluster);
  if (ours.empty() && CountVoters(cluster) < std::ssize(cluster.members)) {
    // Each round adds its member as a learner, and nothing shows whether that one voted before.
    return {.may_go_on = true,
            .text = text +
                    "No member runs etcdd any more. Next: promote each learner that voted before "
                    "the rollback. Until then, the cluster may not survive the loss of a member"};
  }
  if (ours.empty()) {
    return {.may_go_on = true, .text = "All members run etcd. It is done", .is_done = true};
  }
  if (auto barrier = FindBarrierToEtcd(cluster, cluster.members.front().version->release)) {
    return *std::move(barrier);
  }
  const membership::Member& next = ours.front();
  const std::string etcd = absl::StrCat(
      "etcd ",
      membership::ReleaseText(*membership::ParseRelease(cluster.members.front().version->release)),
      " or a patch with the same rules");
  absl::StrAppend(&text, ours.size(), " of ", cluster.members.size(), " members run etcdd. Next: ");
  if (CountVoters(cluster) == 1 && !next.is_learner) {
    absl::StrAppend(&text, NameOf(next), " has the only vote, so add a learner of ", etcd,
                    ", and promote it");
  } else {
    // A leader hands over when it is stopped, but not when it is removed. With two voters the
    // removal needs both.
    const char* const stop = CountVoters(cluster) > 2 ? ". Stop it first" : "";
    // etcd has room for only one learner by default.
    const bool has_room = next.is_learner || CountVoters(cluster) == std::ssize(cluster.members);
    if (!has_room && CountVoters(cluster) < 3) {
      return {.may_go_on = true,
              .text = text +
                      "promote or remove the learner. etcd takes no second one, and a new voter "
                      "would stop all writes until it runs"};
    }
    absl::StrAppend(&text, "replace ", NameOf(next), stop, ":\n  etcdctl member remove ",
                    base::LogId(next.id), "\n  etcdctl member add ", next.name,
                    has_room ? " --learner" : "",
                    " --peer-urls=", absl::StrJoin(next.peer_urls, ","), "\nThen start ", etcd,
                    ", with an empty data directory and the settings that `member add` ", "prints",
                    next.is_learner || !has_room ? "" : ". Then ask again, to promote it");
  }
  return {.may_go_on = true, .text = std::move(text)};
}

}  // namespace etcdd::utl
