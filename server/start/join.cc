#include "server/start/join.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/version.h"
#include "server/membership/cluster_version.h"
#include "server/membership/etcd_release.h"
#include "server/membership/peer_version.h"

namespace etcdd::server {
namespace {

using membership::Member;
using membership::ParseVersion;
using membership::PeerVersion;
using membership::Release;
using membership::Version;

// A member cannot join without the answers, and one of them takes a linearizable read.
absl::Duration JoinTimeout(Timeouts timeouts) { return timeouts.QuestionWithRequests(1); }

struct RemoteCluster {
  uint64_t cluster_id = 0;
  std::vector<Member> members;
};

std::string ListedText(const std::vector<InitialMember>& listed) {
  std::vector<std::string> items;
  for (const InitialMember& member : listed) {
    for (const Url& url : member.peer_urls) {
      items.push_back(absl::StrCat(member.name, "=", url.ToString()));
    }
  }
  return absl::StrJoin(items, ",");
}

// Every peer URL but this member's own, sorted: they are asked in this order.
std::vector<std::string> OtherPeerUrls(const Config& config) {
  std::vector<std::string> urls;
  for (const Member& member : OtherMembers(config)) {
    urls.insert(urls.end(), member.peer_urls.begin(), member.peer_urls.end());
  }
  std::sort(urls.begin(), urls.end());
  return urls;
}

absl::StatusOr<RemoteCluster> AskMembers(const std::string& url, absl::Duration timeout,
                                         AskPeer ask) {
  auto reply = ask({url}, PeerRequest{"GET", "/members", {}, {}, {}}, timeout);
  if (reply.ok() && reply->status != 200) {
    reply = absl::UnavailableError(absl::StrCat(url, " answered with status ", reply->status));
  }
  if (!reply.ok()) {
    ETCDD_LOG(kWarn, "failed to get cluster response",
              {{"address", url + "/members"}, base::LogField(reply.status())});
    return reply.status();
  }
  const uint64_t cluster_id = membership::MemberIdFromText(reply->cluster_id);
  auto members = membership::MembersFromJson(reply->body);
  if (!members.ok() || members->empty() || cluster_id == 0) {
    return absl::UnavailableError(absl::StrCat(url, " names no members of its cluster yet"));
  }
  return RemoteCluster{cluster_id, *std::move(members)};
}

// The answer of the first peer that lists a `wanted` member, else the first answer of all. A peer
// that lags does not list a member that was just added. No later peer overrules one that lists it:
// the later one may lag, and not know that the member has run before.
absl::StatusOr<RemoteCluster> FetchCluster(const std::vector<std::string>& urls,
                                           absl::Duration timeout, AskPeer ask,
                                           absl::FunctionRef<bool(const Member&)> wanted) {
  absl::StatusOr<RemoteCluster> first = absl::UnavailableError("no peer URL to ask");
  for (const std::string& url : urls) {
    auto cluster = AskMembers(url, timeout, ask);
    if (first.ok() && (!cluster.ok() || cluster->cluster_id != first->cluster_id)) continue;
    if (cluster.ok() && std::ranges::any_of(cluster->members, wanted)) return cluster;
    if (!first.ok()) first = std::move(cluster);
  }
  return first;
}

// From a peer that does not lag: it answers about a downgrade only after a linearizable read.
absl::StatusOr<RemoteCluster> FetchPresentCluster(const std::vector<std::string>& urls,
                                                  Timeouts timeouts, AskPeer ask) {
  for (const std::string& url : urls) {
    Member peer;
    peer.peer_urls = {url};
    if (!AskDowngrade({peer}, timeouts, ask).has_value()) continue;
    return AskMembers(url, JoinTimeout(timeouts), ask);
  }
  return absl::UnavailableError("no member has caught up with its cluster");
}

// Gives every listed member the id it has in the cluster. Returns this member's.
absl::StatusOr<uint64_t> MatchMembers(const Config& config, const RemoteCluster& cluster,
                                      SameUrls same) {
  const std::string prefix =
      absl::StrCat("error validating peerURLs ", ListedText(config.initial_cluster), ": ");
  if (cluster.members.size() != config.initial_cluster.size()) {
    return absl::InvalidArgumentError(prefix + "member count is unequal");
  }
  // URLs that are equal as text need no look-up, and the name of a dead member may hang.
  const auto spelled_alike = [](const InitialMember& listed, const Member& existing) {
    return std::ranges::is_permutation(UrlTexts(listed.peer_urls), existing.peer_urls);
  };
  uint64_t own = 0;
  for (const Member& existing : cluster.members) {
    auto found = std::ranges::find_if(config.initial_cluster, [&](const InitialMember& listed) {
      return spelled_alike(listed, existing);
    });
    if (found == config.initial_cluster.end()) {
      found = std::ranges::find_if(config.initial_cluster, [&](const InitialMember& listed) {
        const auto takes_it = [&](const Member& other) { return spelled_alike(listed, other); };
        return std::ranges::none_of(cluster.members, takes_it) &&
               same(UrlTexts(listed.peer_urls), existing.peer_urls);
      });
    }
    if (found == config.initial_cluster.end()) {
      return absl::InvalidArgumentError(absl::StrCat(
          prefix, "PeerURLs: no match found for existing member (", base::LogId(existing.id), ", [",
          absl::StrJoin(existing.peer_urls, " "), "]), last resolver error (<nil>)"));
    }
    if (found->name == config.name) own = existing.id;
  }
  if (own == 0) {
    return absl::InvalidArgumentError(absl::StrCat("couldn't find local name \"", config.name,
                                                   "\" in the initial cluster configuration"));
  }
  return own;
}

absl::Status CheckLearners(const Config& config, const RemoteCluster& cluster) {
  const auto learners =
      static_cast<uint64_t>(std::count_if(cluster.members.begin(), cluster.members.end(),
                                          [](const Member& member) { return member.is_learner; }));
  if (learners <= config.learners_max) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("number of learners in the cluster (", learners,
                                                    ") is above --max-learners (",
                                                    config.learners_max, ")"));
}

// A member that was started before and has no log has forgotten what it acknowledged and voted for:
// it may only come back under another id. Started members have published their client URLs. The
// first words of the error are etcd's.
absl::Status CheckNeverStarted(const Config& config, const RemoteCluster& cluster, uint64_t id) {
  const auto found = std::find_if(cluster.members.begin(), cluster.members.end(),
                                  [id](const Member& member) { return member.id == id; });
  if (found == cluster.members.end() || found->client_urls.empty()) return absl::OkStatus();
  const std::string text = base::LogId(id);
  return absl::FailedPreconditionError(absl::StrCat(
      "member ", text, " has already been bootstrapped, but its data is not in ", config.data_dir,
      "; if it is lost, replace the member: `etcdctl member remove ", text,
      "`, `etcdctl member add ", config.name,
      " --peer-urls=", absl::StrJoin(UrlTexts(config.initial_advertise_peer_urls), ","),
      "`, and start it with --initial-cluster-state=existing"));
}

struct OtherMember {
  Member member;
  std::optional<PeerVersion> version;  // nullopt: it does not answer
};

std::optional<PeerVersion> AskVersion(const Member& member, absl::Duration timeout, AskPeer ask) {
  const auto reply = ask(member.peer_urls, membership::VersionQuestion(), timeout);
  return reply.ok() ? membership::ParsePeerVersion(*reply) : std::nullopt;
}

std::vector<OtherMember> AskVersions(const RemoteCluster& cluster, uint64_t own_id,
                                     Timeouts timeouts, AskPeer ask) {
  std::vector<OtherMember> others;
  for (const Member& member : cluster.members) {
    if (member.id != own_id) {
      others.push_back({member, AskVersion(member, JoinTimeout(timeouts), ask)});
    }
  }
  return others;
}

std::string Describe(const Member& member) {
  return absl::StrCat("member ", base::LogId(member.id), " (", absl::StrJoin(member.peer_urls, ","),
                      ")");
}

// The rules by which the others live. What they have in their log together with a member of etcdd
// must be known to each of them, or it ends them for good; so each must say what it is.
absl::StatusOr<Release> FindRelease(const std::vector<OtherMember>& others) {
  std::optional<Release> common;
  std::string who_named_it;
  bool any_etcd = false;
  for (const auto& [member, version] : others) {
    if (!version.has_value()) continue;
    const std::string who =
        absl::StrCat(Describe(member), " runs ", version->is_etcdd ? "etcdd as " : "", "etcd ",
                     version->release);
    // A newer etcdd is refused by the cluster's version, if at all.
    const bool own = version->is_etcdd && ParseVersion(version->release) >= membership::kOwnLevel;
    const absl::StatusOr<Release> release = own ? membership::NewestRelease(membership::kOwnLevel)
                                                : membership::ParseRelease(version->release);
    if (!release.ok()) {
      return absl::FailedPreconditionError(absl::StrCat(who, ". ", release.status().message()));
    }
    if (common.has_value() && *common != *release) {
      return absl::FailedPreconditionError(
          absl::StrCat(who, ", and ", who_named_it, ": bring all members to one release first"));
    }
    common = *release;
    who_named_it = who;
    any_etcd |= !version->is_etcdd;
  }
  const auto silent = std::find_if(others.begin(), others.end(), [](const OtherMember& other) {
    return !other.version.has_value();
  });
  if (any_etcd && silent != others.end()) {
    return absl::FailedPreconditionError(
        absl::StrCat(Describe(silent->member),
                     " does not say its version, and others in the cluster run etcd: "
                     "start it, or remove it, before a member of etcdd joins"));
  }
  return common.value_or(membership::NewestRelease(membership::kOwnLevel));
}

absl::Status CheckVersions(const std::vector<OtherMember>& others, Timeouts timeouts, AskPeer ask) {
  const Version own = *membership::ParseVersion(kEtcdVersion);
  Version lowest = membership::kMinClusterVersion;
  Version highest = own;
  std::vector<Member> members;
  members.reserve(others.size());
  for (const OtherMember& other : others) members.push_back(other.member);
  if (AskDowngrade(members, timeouts, ask).value_or(false)) {
    ETCDD_LOG(kWarn, "the cluster is being downgraded; no member can join until that has ended");
    lowest = {own.major, own.minor + 1};
    highest = lowest;
  }
  bool any = false;
  for (const auto& [member, answer] : others) {
    if (answer.has_value()) ETCDD_RETURN_IF_ERROR(mvcc::CheckFeatureLevel(answer->feature_level));
    if (!answer.has_value() || !answer->cluster.has_value()) continue;
    const Version* const version = &*answer->cluster;
    if (*version < lowest || *version > highest) {
      ETCDD_LOG(kWarn, "cluster version of remote member is not compatible; the range is wrong",
                {{"remote-member-id", base::LogId(member.id)},
                 {"remote-member-cluster-version", membership::ClusterVersionText(*version)},
                 {"minimum-cluster-version-supported", membership::ClusterVersionText(lowest)},
                 {"maximum-cluster-version-supported", membership::ClusterVersionText(highest)}});
      return absl::FailedPreconditionError("incompatible with current running cluster");
    }
    any = true;
  }
  return any ? absl::OkStatus()
             : absl::FailedPreconditionError("incompatible with current running cluster");
}

}  // namespace

std::vector<Member> OtherMembers(const Config& config) {
  std::vector<Member> others;
  for (const InitialMember& listed : config.initial_cluster) {
    if (listed.name == config.name) continue;
    Member member;
    member.name = listed.name;
    member.peer_urls = UrlTexts(listed.peer_urls);
    others.push_back(std::move(member));
  }
  return others;
}

absl::Status CheckNotBootstrapped(const Config& config, AskPeer ask) {
  const auto cluster = FetchCluster(OtherPeerUrls(config), config.timeouts().QuestionAtStart(), ask,
                                    [](const Member&) { return true; });
  if (!cluster.ok()) return absl::OkStatus();
  const uint64_t own = membership::MakeMemberId(UrlTexts(config.initial_advertise_peer_urls),
                                                config.initial_cluster_token);
  return CheckNeverStarted(config, *cluster, own);
}

absl::StatusOr<JoinedCluster> JoinCluster(const Config& config, AskPeer ask, SameUrls same) {
  const auto is_self = [&](const Member& member) {
    return std::ranges::any_of(config.initial_cluster, [&](const InitialMember& listed) {
      return listed.name == config.name && same(UrlTexts(listed.peer_urls), member.peer_urls);
    });
  };
  const Timeouts timeouts = config.timeouts();
  const auto cluster = FetchCluster(OtherPeerUrls(config), JoinTimeout(timeouts), ask, is_self);
  if (!cluster.ok()) {
    return absl::UnavailableError(
        absl::StrCat("cannot fetch cluster info from peer urls: ", cluster.status().message()));
  }
  ETCDD_ASSIGN_OR_RETURN(const uint64_t own, MatchMembers(config, *cluster, same));
  ETCDD_RETURN_IF_ERROR(CheckNeverStarted(config, *cluster, own));
  ETCDD_RETURN_IF_ERROR(CheckLearners(config, *cluster));
  const std::vector<OtherMember> others = AskVersions(*cluster, own, timeouts, ask);
  ETCDD_ASSIGN_OR_RETURN(const Release release, FindRelease(others));
  if (release.level == membership::kEtcd34 && !config.join_etcd_cluster) {
    return absl::FailedPreconditionError(
        "the members of this cluster run etcd 3.4. To join them is experimental, and needs "
        "--experimental-join-etcd-cluster");
  }
  ETCDD_RETURN_IF_ERROR(CheckVersions(others, timeouts, ask));
  JoinedCluster joined{cluster->cluster_id, own, cluster->members};
  const bool beside_etcd = std::ranges::any_of(others, [](const OtherMember& other) {
    return other.version.has_value() && !other.version->is_etcdd;
  });
  if (release.level != membership::kOwnLevel || beside_etcd) joined.release = release;
  return joined;
}

absl::StatusOr<JoinedCluster> JoinAgain(const std::vector<std::string>& urls, uint64_t id,
                                        Timeouts timeouts, AskPeer ask) {
  const auto is_self = [id](const Member& member) { return member.id == id; };
  ETCDD_ASSIGN_OR_RETURN(RemoteCluster cluster,
                         FetchCluster(urls, JoinTimeout(timeouts), ask, is_self));
  if (!std::ranges::any_of(cluster.members, is_self)) {
    ETCDD_ASSIGN_OR_RETURN(cluster, FetchPresentCluster(urls, timeouts, ask));
  }
  const bool listed = std::ranges::any_of(cluster.members, is_self);
  if (listed) return JoinedCluster{cluster.cluster_id, id, std::move(cluster.members)};
  return absl::FailedPreconditionError(
      absl::StrCat("member ", base::LogId(id), " is not in the cluster any more"));
}

absl::StatusOr<std::optional<Release>> FindRunningRelease(const std::vector<Member>& others,
                                                          Timeouts timeouts, AskPeer ask) {
  std::vector<OtherMember> running;
  for (const Member& member : others) {
    auto version = AskVersion(member, timeouts.QuestionAtStart(), ask);
    if (version.has_value()) running.push_back({member, std::move(version)});
  }
  if (running.empty()) return std::nullopt;
  absl::StatusOr<Release> release = FindRelease(running);
  if (release.ok() && release->level != membership::kEtcd34) return *release;
  return absl::FailedPreconditionError(absl::StrCat(
      release.ok() ? absl::StrCat(Describe(running.front().member), " still runs etcd ",
                                  running.front().version->release)
                   : std::string(release.status().message()),
      ". This member goes on with etcd's data, and together they would destroy the cluster. Stop "
      "all members of etcd first"));
}

std::optional<bool> AskDowngrade(const std::vector<Member>& members, Timeouts timeouts,
                                 AskPeer ask) {
  for (const Member& member : members) {
    const auto reply = ask(member.peer_urls, PeerRequest{"GET", "/downgrade/enabled", {}, {}, {}},
                           JoinTimeout(timeouts));
    if (!reply.ok() || reply->status != 200) continue;
    if (reply->body == "true") return true;
    if (reply->body == "false") return false;
  }
  return std::nullopt;
}

}  // namespace etcdd::server
