#include "server/start/cluster_release.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/auth/auth_store.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/config/version.h"
#include "server/health/advice.h"
#include "server/membership/cluster_version.h"
#include "server/membership/peer_version.h"
#include "server/membership/waiting_answers.h"

namespace etcdd::server {
namespace {

using Source = membership::ReplacedEtcd::Source;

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
                                                Timeouts timeouts, PeerScope peers) {
  const auto running = FindRunningRelease(others, timeouts, peers).value_or(std::nullopt);
  return running.has_value() ? std::optional(running->level) : std::nullopt;
}

// Whether this member and those with the peer URLs in `allies` could elect a leader. So the only
// voter waits for no learner, which may need it to start.
bool AreMajority(const membership::Cluster& cluster, const std::vector<membership::Member>& others,
                 const std::set<std::vector<std::string>>& allies) {
  const membership::Member* const self = cluster.member(cluster.local_member_id());
  int lead = self != nullptr && self->is_learner ? 0 : 1;
  for (const membership::Member& other : others) {
    if (!other.is_learner) lead += allies.contains(other.peer_urls) ? 1 : -1;
  }
  return lead > 0;
}

using VersionsByUrls = std::map<std::vector<std::string>, membership::PeerVersion>;

// Every start asks this. Members that are cut off delay it by half a second, and by what a longer
// election timeout adds. They are not in the result.
VersionsByUrls AskVersions(const std::vector<membership::Member>& others, Timeouts timeouts,
                           PeerScope peers) {
  const absl::Duration timeout = timeouts.QuestionAtStart() - absl::Milliseconds(500);
  VersionsByUrls versions;
  PeerQuestions questions(peers);
  for (const membership::Member& other : others) {
    const auto take = [&versions, &other](const PeerAnswer& answer) {
      const auto version = answer.ok() ? membership::ParsePeerVersion(*answer) : std::nullopt;
      if (version.has_value()) versions[other.peer_urls] = *version;
    };
    questions.Ask(other.peer_urls, membership::VersionQuestion(other.id), timeout, take);
  }
  questions.WaitForAll();
  return versions;
}

// The newest release of that minor version among the members that run etcd.
std::optional<membership::Release> RunningEtcd(const VersionsByUrls& versions,
                                               membership::Version level) {
  std::optional<membership::Release> newest;
  for (const auto& [urls, version] : versions) {
    if (version.is_etcdd || membership::ParseVersion(version.release) != level) continue;
    const membership::Release release =
        membership::ParseExactRelease(version.release).value_or(membership::NewestRelease(level));
    if (!newest.has_value() || release > *newest) newest = release;
  }
  return newest;
}

// Stops the first step of an upgrade that skips a release, and never a quorum of newer members.
absl::Status CheckQuorumWithoutOldVoters(const membership::Cluster& cluster,
                                         const std::vector<membership::Member>& others,
                                         const VersionsByUrls& versions) {
  if (cluster.members().empty()) return absl::OkStatus();  // the flags do not say who votes
  absl::Status first_old;
  std::set<std::vector<std::string>> rest;
  for (const membership::Member& other : others) {
    if (other.is_learner) continue;
    const auto told = versions.find(other.peer_urls);
    const absl::Status supported = membership::CheckNotTooOld(
        absl::StrCat("the member at ", absl::StrJoin(other.peer_urls, ","), " runs"),
        told == versions.end() ? "" : told->second.etcdd_version);
    if (supported.ok()) rest.insert(other.peer_urls);
    first_old.Update(supported);
  }
  if (first_old.ok() || AreMajority(cluster, others, rest)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(first_old.message(), ". The cluster has no quorum without them, so run ",
                   membership::ClusterVersionText(membership::kOldestEtcdd), " here until then"));
}

// What to do with this member when FindRunningRelease refuses the others. They may be the quorum,
// so neither remedy stops them then.
constexpr char kIfNotConverted[] =
    "Nothing was converted. Start etcd on this member again. If most members run etcdd already, "
    "stop the remaining members of etcd instead";
constexpr char kIfConverted[] =
    "This member's data is converted already. If the members of etcd have a quorum, replace this "
    "member with a new member of etcd. Otherwise stop them, and convert their data too";

absl::StatusOr<std::optional<membership::Release>> WithRemedy(
    absl::StatusOr<std::optional<membership::Release>> running, const char* remedy) {
  if (!absl::IsFailedPrecondition(running.status())) return running;
  return absl::FailedPreconditionError(absl::StrCat(running.status().message(), ". ", remedy));
}

// The storage knows the minor version only, and the rules depend on the patch as well. So a member
// that guessed could apply the log differently from the others.
absl::StatusOr<std::optional<membership::Release>> AwaitRunningRelease(
    const membership::Cluster& cluster, const std::vector<membership::Member>& others,
    Timeouts timeouts, PeerScope peers, WaitForOthers wait) {
  for (bool first = true; !others.empty(); first = false) {
    std::set<std::vector<std::string>> waiting;
    ETCDD_ASSIGN_OR_RETURN(const auto running,
                           FindRunningRelease(others, timeouts, peers, &waiting));
    if (running.has_value()) return running;
    if (AreMajority(cluster, others, waiting)) break;
    if (first) {
      ETCDD_LOG(kWarn, "waiting for another member to say which release it runs; start the others",
                {{"cluster-version", cluster.version()}, {"if-they-are-lost", kPageOnQuorumLoss}});
    }
    if (!wait()) return absl::CancelledError("stopped while waiting for the other members");
  }
  return std::nullopt;
}

// A backup does not name the patch, and all restored members must choose alike. The newest one
// checks the most permissions. etcdd's own downgrade leads to 3.6, and ends with a restore.
std::optional<membership::Release> ReleaseOfBackup(const membership::Cluster& cluster) {
  const auto version = membership::ParseVersion(cluster.version());
  const bool is_of_etcd = version == membership::kEtcd35 ||
                          (version == membership::kEtcd36 && !cluster.had_downgrade());
  if (!is_of_etcd || cluster.feature_level() > 0) return std::nullopt;
  const membership::Release release = membership::NewestRelease(*version);
  ETCDD_LOG(
      kInfo,
      "the restored cluster keeps its version, so that etcd can join it; to raise it, run "
      "etcddutl migrate-cluster --finish",
      {{"cluster-version", cluster.version()}, {"as-etcd", membership::ReleaseText(release)}});
  return release;
}

// Beside etcd 3.4 a member never leads, so it must leave those rules to go on alone. Later rules
// stay until the finish: the entries that are not in the storage yet need them.
absl::Status LeaveEtcd34(base::FileSystem& fs, const DataDir& dir) {
  const std::string named = ClusterRelease(fs, dir).value_or("");
  if (membership::ParseVersion(named) != membership::kEtcd34) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(NoteLogOfEtcd(fs, dir));
  return SetClusterRelease(fs, dir, "");
}

// For data whose patch release no member has told. The wrong choice of a new patch would stop
// clients. nullopt: it is not etcd's, or no client can need an old patch.
absl::StatusOr<std::optional<membership::Release>> AssumeOldPatch(
    base::FileSystem& fs, const DataDir& dir, const Bootstrapped& member,
    const membership::Cluster& cluster, const mvcc::View& storage) {
  const auto version = membership::ParseVersion(cluster.version());
  if (!version.has_value() || *version < membership::kEtcd34 || *version >= membership::kOwnLevel) {
    return std::nullopt;
  }
  // A cluster of etcdd has 3.6 after its own downgrade.
  if (*version == membership::kEtcd36 && cluster.had_downgrade()) {
    const uint64_t last = member.storage->LastIndex();
    ETCDD_ASSIGN_OR_RETURN(const uint64_t last_of_etcd, EtcdLogEnd(fs, dir, last));
    if (last_of_etcd != last) return std::nullopt;
  }
  ETCDD_ASSIGN_OR_RETURN(const bool has_auth, auth::IsEnabledIn(storage));
  if (!has_auth) return std::nullopt;
  ETCDD_LOG(kWarn,
            "no running member tells the patch release of etcd, so member list, lease keepalive "
            "and status requests may need no login, as with its old patches; to decide that, set "
            "--replaced-etcd-release",
            {{"cluster-version", cluster.version()}});
  return membership::Release{*version, 0};
}

}  // namespace

bool WaitForRelease(Host& host) {
  constexpr absl::Duration kInterval = absl::Milliseconds(200);
  host.RefuseWith(membership::Activity::kWaitsForRelease, membership::kWaitsForReleaseSentence);
  return host.Wait(kInterval);
}

absl::StatusOr<std::optional<membership::Release>> ReleaseToFollow(
    base::FileSystem& fs, const Config& config, const membership::Cluster& cluster, bool restarted,
    PeerScope peers, WaitForOthers wait, bool is_restored) {
  const DataDir dir(config.data_dir, config.wal_dir);
  const Timeouts timeouts = config.timeouts();
  const absl::StatusOr<std::string> text = ClusterRelease(fs, dir);
  if (!absl::IsDataLoss(text.status())) ETCDD_RETURN_IF_ERROR(text.status());
  const auto named = ReleaseNamedBy(text.value_or(""));
  const auto version = membership::ParseVersion(cluster.version());
  bool damaged = !text.ok();
  // An empty file means etcd 3.4, unless it was cut: then the storage or the others know better.
  if (restarted && named.has_value() && named->level == membership::kEtcd34) {
    const auto level =
        version.has_value() ? version : RunningLevel(OthersOf(cluster, config), timeouts, peers);
    damaged = level > membership::kEtcd34 && level < membership::kOwnLevel;
  }
  const bool names_own_level = named.has_value() && named->level == membership::kOwnLevel;
  if (!damaged && named.has_value() && !names_own_level &&
      membership::NamedRelease(cluster, named) == *named) {
    return named;
  }

  const bool may_be_older = version.has_value() ? *version < membership::kOwnLevel : damaged;
  std::optional<membership::Release> running;
  if (restarted && may_be_older && !cluster.migration_finished()) {
    const std::vector<membership::Member> others = OthersOf(cluster, config);
    // A cluster of etcdd has version 3.0 until all its members have answered once.
    const bool must_know = !damaged && version >= membership::kEtcd34;
    const auto found = must_know ? AwaitRunningRelease(cluster, others, timeouts, peers, wait)
                                 : FindRunningRelease(others, timeouts, peers);
    ETCDD_ASSIGN_OR_RETURN(running, WithRemedy(found, kIfConverted));
    if (damaged && !others.empty() && !running.has_value()) {
      return absl::FailedPreconditionError(absl::StrCat(
          dir.EtcdClusterFile(), " is damaged, and no other member answers. Start one first"));
    }
  }
  if (!running.has_value() && is_restored) running = ReleaseOfBackup(cluster);
  if (running.has_value() && running->level == membership::kOwnLevel) running.reset();
  if (!running.has_value() && names_own_level) running = named;
  ETCDD_RETURN_IF_ERROR(
      SetClusterRelease(fs, dir, running.has_value() ? membership::ReleaseText(*running) : ""));
  if (damaged) ETCDD_LOG(kWarn, "repaired a damaged file", {{"path", dir.EtcdClusterFile()}});
  return running;
}

absl::StatusOr<std::optional<membership::Release>> ReleaseToTakeOver(
    const Config& config, const membership::Cluster& cluster, bool restored, PeerScope peers,
    WaitForOthers wait) {
  const std::vector<membership::Member> others = OthersOf(cluster, config);
  const bool must_know = membership::ParseVersion(cluster.version()) < membership::kOwnLevel;
  // etcd 3.7 is named, too: its entries are not decided like those of etcdd 0.2.
  std::optional<membership::Release> writer;
  if (!restored && !must_know) writer = membership::NewestRelease(membership::kOwnLevel);
  if (others.empty()) return writer;
  const Timeouts timeouts = config.timeouts();
  const auto found = must_know ? AwaitRunningRelease(cluster, others, timeouts, peers, wait)
                               : FindRunningRelease(others, timeouts, peers);
  ETCDD_ASSIGN_OR_RETURN(auto running, WithRemedy(found, kIfNotConverted));
  ETCDD_RETURN_IF_ERROR(
      CheckQuorumWithoutOldVoters(cluster, others, AskVersions(others, timeouts, peers)));
  // The others know better: the downgrade may have begun or ended since this member stopped.
  const std::optional<bool> said =
      running.has_value() ? AskDowngrade(others, timeouts, peers) : std::nullopt;
  if (!restored && said.value_or(cluster.downgrade().enabled)) {
    return absl::FailedPreconditionError(
        "the cluster is being downgraded, so the data was not taken over. Start etcd again, and "
        "complete the downgrade or cancel it with `etcdctl downgrade cancel`");
  }
  return running.has_value() && running->level != membership::kOwnLevel ? running : writer;
}

absl::StatusOr<FoundReleases> ReleaseAtStart(Host& host, const Config& config,
                                             const Bootstrapped& member, const mvcc::View& storage,
                                             const std::optional<membership::Release>& taken_over,
                                             bool is_forced) {
  base::FileSystem& fs = host.fs();
  const DataDir dir(config.data_dir, config.wal_dir);
  // Not before the bootstrap, which takes the others out of the log.
  if (member.restarted && is_forced) ETCDD_RETURN_IF_ERROR(LeaveEtcd34(fs, dir));
  if (taken_over.has_value()) {
    ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs, dir, membership::ReleaseText(*taken_over)));
  }
  membership::Cluster cluster(member.cluster_id, member.member_id);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(storage));
  const PeerScope peers = InCluster(member.cluster_id, host);
  // The peers of a member that `auto` has restored are empty, and wait for this one.
  const bool has_peers =
      member.restarted && !is_forced && !(config.IsAuto() && fs.Exists(RestoredMarkPath(dir)));
  // Every leader has a later term, so a version in this storage is that of a backup.
  const bool is_restored = member.storage->hard_state().term == 1;
  const auto wait = [&host] { return WaitForRelease(host); };
  ETCDD_ASSIGN_OR_RETURN(auto release,
                         ReleaseToFollow(fs, config, cluster, has_peers, peers, wait, is_restored));
  const auto others = is_forced ? std::vector<membership::Member>() : OthersOf(cluster, config);
  const VersionsByUrls versions = AskVersions(others, config.timeouts(), peers);
  ETCDD_RETURN_IF_ERROR(CheckQuorumWithoutOldVoters(cluster, others, versions));
  const bool meets_etcd = RunningEtcd(versions, membership::kOwnLevel).has_value();
  // A note in the log would come behind all that etcd has written while this member was away.
  if (meets_etcd && !release.has_value() && !cluster.met_etcd() && cluster.feature_level() == 0) {
    release = membership::NewestRelease(membership::kOwnLevel);
    ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs, dir, membership::ReleaseText(*release)));
  }
  if (release.has_value() && release->level == membership::kEtcd34) {
    ETCDD_LOG(kWarn,
              "this member is in a cluster of etcd's members, which is experimental; it follows "
              "and votes, but never leads",
              {{"tested-etcd-version", kTestedEtcd34}});
  }
  if (release.has_value()) {
    // A restored cluster follows the newest patch without having run it, and tells that to its
    // peers. So only an old patch is a fact in itself.
    std::optional<membership::Release> seen =
        membership::IsLenient(*release) ? release : RunningEtcd(versions, release->level);
    if (!seen.has_value() && taken_over.has_value() && !is_restored) seen = release;
    if (seen.has_value()) return FoundReleases{release, {{*seen, Source::kSeen}}};
  }
  if (const auto stated = membership::ParseExactRelease(config.replaced_etcd_release)) {
    return FoundReleases{release, {{*stated, Source::kStated}}};
  }
  std::optional<membership::Release> assumed;
  if (cluster.replaced_etcd().empty() && (is_restored || !release.has_value())) {
    ETCDD_ASSIGN_OR_RETURN(assumed, AssumeOldPatch(fs, dir, member, cluster, storage));
  }
  // Without a record, a restore of this cluster would assume an old patch.
  if (!assumed.has_value()) assumed = release;
  if (!assumed.has_value()) return FoundReleases{};
  return FoundReleases{release, {{*assumed, Source::kAssumed}}};
}

}  // namespace etcdd::server
