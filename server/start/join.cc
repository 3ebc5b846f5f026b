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
    return absl::UnavailableError(reply.status().message());
  }
  const uint64_t cluster_id = membership::MemberIdFromText(reply->cluster_id);
  auto members = membership::MembersFromJson(reply->body);
  if (!members.ok() || members->empty() || cluster_id == 0) {
    return absl::UnavailableError(absl::StrCat(url, " names no members of its cluster yet"));
  }
  return RemoteCluster{cluster_id, *std::move(members)};
}

// A peer answers this only after a linearizable read. So one that answers does not lag.
std::optional<bool> AskDowngradeAt(const std::vector<std::string>& urls, absl::Duration timeout,
                                   AskPeer ask, uint64_t member_id = 0) {
  PeerRequest question{"GET", "/downgrade/enabled", {}, {}, {}};
  question.member_id = member_id;
  const auto reply = ask(urls, std::move(question), timeout);
  if (!reply.ok() || reply->status != 200) return std::nullopt;
  if (reply->body != "true" && reply->body != "false") return std::nullopt;
  return reply->body == "true";
}

// Gives every listed member the id it has in the cluster. Returns this member's.
absl::StatusOr<uint64_t> MatchMembers(const Config& config, const RemoteCluster& cluster,
                                      SameUrls same) {
  const std::string prefix =
      absl::StrCat("error validating peerURLs ", InitialClusterText(config.initial_cluster), ": ");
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
      "; if it was moved or its disk is not mounted, put it back or correct --data-dir",
      "; if it is lost, replace the member: `etcdctl member remove ", text,
      "`, `etcdctl member add ", config.name,
      " --peer-urls=", absl::StrJoin(UrlTexts(config.initial_advertise_peer_urls), ","),
      "`, and start it with --initial-cluster-state=existing"));
}

// What one peer's list of members means for a member that wants to join.
struct Offer {
  RemoteCluster cluster;
  absl::StatusOr<uint64_t> own_id;  // or why it cannot join by this list
  std::optional<bool> downgrading;  // known if the peer is up to date
};

Offer MakeOffer(const Config& config, RemoteCluster cluster, std::optional<bool> downgrading,
                SameUrls same) {
  absl::StatusOr<uint64_t> id = MatchMembers(config, cluster, same);
  const absl::Status unused = id.ok() ? CheckNeverStarted(config, cluster, *id) : id.status();
  if (!unused.ok()) id = unused;
  return {std::move(cluster), std::move(id), downgrading};
}

// Whether the cluster of this list has a majority only once this member has joined. Until then no
// peer can show that it is up to date.
bool WaitsForThisMember(const Config& config, const RemoteCluster& cluster, SameUrls same) {
  int voters = 0;
  int started = 0;
  for (const Member& member : cluster.members) {
    if (member.is_learner) continue;
    ++voters;
    if (!member.client_urls.empty()) ++started;
  }
  return 2 * started <= voters && MakeOffer(config, cluster, std::nullopt, same).own_id.ok();
}

// Of peers that may all lag: their cluster has no majority without this member, or runs etcd 3.4.
// The id that most of them give counts. One peer that knows of an earlier start under that id is
// enough to refuse it.
Offer LikeliestOffer(const Config& config, const std::vector<Offer>& offers) {
  std::map<uint64_t, int> votes;
  for (const Offer& offer : offers) {
    if (offer.own_id.ok()) ++votes[*offer.own_id];
  }
  Offer best = *std::ranges::max_element(offers, {}, [&votes](const Offer& offer) {
    return offer.own_id.ok() ? votes[*offer.own_id] : 0;
  });
  for (const Offer& offer : offers) {
    if (!best.own_id.ok()) break;
    const absl::Status unused = CheckNeverStarted(config, offer.cluster, *best.own_id);
    if (!unused.ok()) best.own_id = unused;
  }
  return best;
}

// A peer that lags may list the member that had this one's URL before, or none at all. So a peer
// that is up to date speaks for its cluster. If that cluster has no place for this member, a peer
// of another cluster may still have one. The first round is short, so that a peer that is cut off
// costs little.
absl::StatusOr<Offer> FindOffer(const Config& config, AskPeer ask, SameUrls same) {
  const std::vector<std::string> urls = OtherPeerUrls(config);
  const Timeouts timeouts = config.timeouts();
  absl::Status silence = absl::UnavailableError("no peer URL to ask");
  std::map<uint64_t, Offer> refusals;             // by cluster
  std::map<std::string, RemoteCluster> unproved;  // by URL
  for (const absl::Duration timeout : {timeouts.QuestionAtStart(), JoinTimeout(timeouts)}) {
    for (const std::string& url : urls) {
      absl::StatusOr<RemoteCluster> cluster = AskMembers(url, timeout, ask);
      if (!cluster.ok()) silence = cluster.status();
      if (!cluster.ok() || refusals.contains(cluster->cluster_id)) continue;
      unproved[url] = *cluster;
      if (WaitsForThisMember(config, *cluster, same)) continue;
      const auto ask_cluster = InCluster(cluster->cluster_id, ask);
      const std::optional<bool> downgrading = AskDowngradeAt({url}, timeout, ask_cluster);
      if (!downgrading.has_value()) continue;
      cluster = AskMembers(url, timeout, ask_cluster);
      if (!cluster.ok()) continue;
      Offer offer = MakeOffer(config, *cluster, downgrading, same);
      if (offer.own_id.ok()) return offer;
      refusals.emplace(cluster->cluster_id, std::move(offer));
    }
  }
  std::vector<Offer> offers;
  for (auto& [id, refusal] : refusals) offers.push_back(refusal);
  for (auto& [url, cluster] : unproved) {
    if (refusals.contains(cluster.cluster_id)) continue;
    offers.push_back(MakeOffer(config, std::move(cluster), std::nullopt, same));
  }
  if (!offers.empty()) return LikeliestOffer(config, offers);
  return absl::UnavailableError(
      absl::StrCat("cannot fetch cluster info from peer urls: ", silence.message()));
}

struct OtherMember {
  Member member;
  std::optional<PeerVersion> version;  // nullopt: it does not answer
};

std::optional<PeerVersion> AskVersion(const Member& member, absl::Duration timeout, AskPeer ask) {
  const auto reply = ask(member.peer_urls, membership::VersionQuestion(member.id), timeout);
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

absl::Status CheckVersions(const std::vector<OtherMember>& others, bool downgrading) {
  const Version own = *membership::ParseVersion(kEtcdVersion);
  Version lowest = membership::kMinClusterVersion;
  Version highest = own;
  if (downgrading) {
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
  const uint64_t own = membership::MakeMemberId(UrlTexts(config.initial_advertise_peer_urls),
                                                config.initial_cluster_token);
  // The first peer that lists this member decides. A peer that lags does not list a member that was
  // just added, nor does one of another cluster.
  for (const std::string& url : OtherPeerUrls(config)) {
    const auto cluster = AskMembers(url, config.timeouts().QuestionAtStart(), ask);
    if (cluster.ok() && std::ranges::count(cluster->members, own, &Member::id) > 0) {
      return CheckNeverStarted(config, *cluster, own);
    }
  }
  return absl::OkStatus();
}

absl::Status CheckFormerClusterStopped(const Config& config, uint64_t member_id, AskPeer ask) {
  const absl::Duration timeout = config.timeouts().QuestionAtStart();
  for (const std::string& url : OtherPeerUrls(config)) {
    const auto cluster = AskMembers(url, timeout, ask);
    if (!cluster.ok() || CheckNeverStarted(config, *cluster, member_id).ok()) continue;
    if (!AskDowngradeAt({url}, timeout, ask).has_value()) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        config.data_dir, " was restored from a backup, salvaged or imported, and has not served ",
        "yet, but ", url, " still runs the former cluster. To restore, stop all members, restore ",
        "all, and then start them. To keep the data of the others, replace this member"));
  }
  return absl::OkStatus();
}

absl::StatusOr<JoinedCluster> JoinCluster(const Config& config, AskPeer ask, SameUrls same) {
  const Timeouts timeouts = config.timeouts();
  ETCDD_ASSIGN_OR_RETURN(const Offer offer, FindOffer(config, ask, same));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t own, offer.own_id);
  const RemoteCluster* const cluster = &offer.cluster;
  ETCDD_RETURN_IF_ERROR(CheckLearners(config, *cluster));
  const std::vector<OtherMember> others =
      AskVersions(*cluster, own, timeouts, InCluster(cluster->cluster_id, ask));
  ETCDD_ASSIGN_OR_RETURN(const Release release, FindRelease(others));
  if (release.level == membership::kEtcd34 && !config.join_etcd_cluster) {
    return absl::FailedPreconditionError(
        "the members of this cluster run etcd 3.4. To join them is experimental, and needs "
        "--experimental-join-etcd-cluster");
  }
  ETCDD_RETURN_IF_ERROR(CheckVersions(others, offer.downgrading.value_or(false)));
  JoinedCluster joined{cluster->cluster_id, own, cluster->members};
  const bool beside_etcd = std::ranges::any_of(others, [](const OtherMember& other) {
    return other.version.has_value() && !other.version->is_etcdd;
  });
  if (release.level != membership::kOwnLevel || beside_etcd) joined.release = release;
  return joined;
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
    const auto enabled = AskDowngradeAt(member.peer_urls, JoinTimeout(timeouts), ask, member.id);
    if (enabled.has_value()) return enabled;
  }
  return std::nullopt;
}

}  // namespace etcdd::server
