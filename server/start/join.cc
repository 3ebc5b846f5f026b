#include "server/start/join.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/config/version.h"
#include "server/health/advice.h"
#include "server/membership/cluster_version.h"
#include "server/membership/etcd_release.h"
#include "server/membership/peer_members.h"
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

// A forced or restored cluster may have the id of its origin.
bool MayShareHistory(const membership::BootstrapId& a, const membership::BootstrapId& b) {
  return !a.known() || !b.known() || a.value == b.value;
}

// One peer for every peer URL but this member's own, sorted.
Survey PeerAtEachUrl(const Config& config) {
  Survey peers;
  for (const Member& member : OtherMembers(config)) {
    for (const std::string& url : member.peer_urls) peers.push_back({member.name, {url}});
  }
  std::ranges::sort(peers, {}, &SurveyedPeer::urls);
  return peers;
}

// OK if the peer has listed the members of its cluster.
absl::Status CheckListed(const SurveyedPeer& peer) {
  const std::string& url = peer.urls.front();
  if (peer.cluster_id != 0) return absl::OkStatus();
  if (peer.http_status == 200) {
    return absl::UnavailableError(absl::StrCat(url, " names no members of its cluster yet"));
  }
  absl::Status failure = absl::UnavailableError(
      peer.http_status == 0 ? peer.error
                            : absl::StrCat(url, " answered with status ", peer.http_status));
  ETCDD_LOG(kWarn, "failed to get cluster response",
            {{"address", url + "/members"}, base::LogField(failure)});
  return failure;
}

// Gives every listed member the id it has in the cluster. Returns this member's.
absl::StatusOr<uint64_t> MatchMembers(const Config& config, const SurveyedPeer& cluster,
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

absl::Status CheckLearners(const Config& config, const SurveyedPeer& cluster) {
  const auto learners =
      static_cast<uint64_t>(std::count_if(cluster.members.begin(), cluster.members.end(),
                                          [](const Member& member) { return member.is_learner; }));
  if (learners <= config.learners_max) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("number of learners in the cluster (", learners, ") is above --max-learners (",
                   config.learners_max, "). See ", kPageOnLearnerLimit));
}

// A member that was started before and has no log has forgotten what it acknowledged and voted for:
// it may only come back under another id. Started members have published their client URLs. The
// first words of the error are etcd's.
absl::Status CheckNeverStarted(const Config& config, const SurveyedPeer& cluster, uint64_t id) {
  const auto found = std::find_if(cluster.members.begin(), cluster.members.end(),
                                  [id](const Member& member) { return member.id == id; });
  if (found == cluster.members.end() || found->client_urls.empty()) return absl::OkStatus();
  Setup setup = SetupOf(config, id);
  setup.has_data = false;
  return absl::FailedPreconditionError(absl::StrCat(
      "member ", base::LogId(id), " has already been bootstrapped, but its data is not in ",
      config.data_dir,
      "; if it was moved or its disk is not mounted, put it back or correct --data-dir",
      "; if it is lost, ", Advice(Remedy::kReplaceMember, setup)));
}

// What one peer's list of members means for a member that wants to join.
struct Offer {
  SurveyedPeer cluster;
  absl::StatusOr<uint64_t> own_id;  // or why it cannot join by this list
};

Offer MakeOffer(const Config& config, SurveyedPeer cluster, SameUrls same) {
  absl::StatusOr<uint64_t> id = MatchMembers(config, cluster, same);
  const absl::Status unused = id.ok() ? CheckNeverStarted(config, cluster, *id) : id.status();
  if (!unused.ok()) id = unused;
  return {std::move(cluster), std::move(id)};
}

// Whether the cluster of this list has a majority only once this member has joined. Until then no
// peer can show that it is up to date.
bool WaitsForThisMember(const Config& config, const SurveyedPeer& cluster, SameUrls same) {
  int voters = 0;
  int started = 0;
  for (const Member& member : cluster.members) {
    if (member.is_learner) continue;
    ++voters;
    if (!member.client_urls.empty()) ++started;
  }
  return 2 * started <= voters && MakeOffer(config, cluster, same).own_id.ok();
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
// of another cluster or history may still have one.
class OfferSearch {
 public:
  OfferSearch(const Config& config, PeerScope peers, SameUrls same)
      : config_(config), same_(same), questions_(peers) {}

  // The first round is short, so that a question that was lost is soon repeated.
  absl::StatusOr<Offer> Run() {
    const Timeouts timeouts = config_.timeouts();
    for (const absl::Duration timeout : {timeouts.QuestionAtStart(), JoinTimeout(timeouts)}) {
      const Surveyor surveyor(&questions_, timeout);
      for (const SurveyedPeer& peer : PeerAtEachUrl(config_)) {
        AskForList(surveyor, &asked_.emplace_back(peer));
      }
      questions_.WaitUntil([this] { return accepted_.has_value(); });
      if (accepted_.has_value()) return *accepted_;
    }
    std::vector<Offer> offers = refusals_;
    for (const auto& [url, cluster] : unproved_) {
      if (!HasRefused(cluster)) offers.push_back(MakeOffer(config_, cluster, same_));
    }
    if (!offers.empty()) return LikeliestOffer(config_, offers);
    return absl::UnavailableError(
        absl::StrCat("cannot fetch cluster info from peer urls: ", silence_.message()));
  }

 private:
  void AskForList(const Surveyor& surveyor, SurveyedPeer* peer) {
    surveyor.AskMembers(peer, [this, surveyor, peer] {
      const absl::Status listed = CheckListed(*peer);
      if (!listed.ok()) silence_ = listed;
      if (!listed.ok() || HasRefused(*peer)) return;
      const std::string& url = peer->urls.front();
      unproved_[url] = *peer;
      if (!WaitsForThisMember(config_, *peer, same_)) return AskForCurrentList(surveyor, peer);
      if (IsOneOfTwoVoters(*peer, url)) accepted_ = MakeOffer(config_, *peer, same_);
    });
  }

  void AskForCurrentList(const Surveyor& surveyor, SurveyedPeer* peer) {
    surveyor.AskQuorum(peer, [this, surveyor, peer] {
      if (peer->has_quorum) surveyor.AskMembers(peer, [this, peer] { TakeCurrentList(*peer); });
    });
  }

  void TakeCurrentList(const SurveyedPeer& peer) {
    if (!CheckListed(peer).ok() || HasRefused(peer)) return;
    Offer offer = MakeOffer(config_, peer, same_);
    if (offer.own_id.ok()) {
      accepted_ = std::move(offer);
    } else {
      refusals_.push_back(std::move(offer));
    }
  }

  // Nothing is committed without such a peer, so no other one knows more.
  static bool IsOneOfTwoVoters(const SurveyedPeer& cluster, const std::string& url) {
    const auto votes_at_url = [&url](const Member& member) {
      return !member.is_learner && !member.client_urls.empty() && member.HasAnyOf({url});
    };
    return std::ranges::count(cluster.members, false, &Member::is_learner) == 2 &&
           std::ranges::any_of(cluster.members, votes_at_url);
  }

  bool HasRefused(const SurveyedPeer& cluster) const {
    return std::ranges::any_of(refusals_, [&cluster](const Offer& refusal) {
      return refusal.cluster.cluster_id == cluster.cluster_id &&
             MayShareHistory(refusal.cluster.identity.bootstrap, cluster.identity.bootstrap);
    });
  }

  const Config& config_;
  const SameUrls same_;
  PeerQuestions questions_;
  std::deque<SurveyedPeer> asked_;  // of all rounds
  std::optional<Offer> accepted_;
  std::vector<Offer> refusals_;                   // of peers that are up to date
  std::map<std::string, SurveyedPeer> unproved_;  // by URL
  absl::Status silence_ = absl::UnavailableError("no peer URL to ask");
};

struct OtherMember {
  Member member;
  std::optional<PeerVersion> version = std::nullopt;  // nullopt: it does not answer
  membership::PeerIdentity identity = {};
};

// Asks those of `others` that have not told their version yet.
void AskVersions(PeerScope peers, absl::Duration timeout, std::vector<OtherMember>* others) {
  PeerQuestions questions(peers);
  for (OtherMember& other : *others) {
    if (other.version.has_value()) continue;
    const auto take = [&other](const PeerAnswer& answer) {
      if (!answer.ok()) return;
      other.version = membership::ParsePeerVersion(*answer);
      other.identity = answer->sender;
    };
    questions.Ask(other.member.peer_urls, membership::VersionQuestion(other.member.id), timeout,
                  take);
  }
  questions.WaitForAll();
}

// A silent member gets more time only if the join would fail without its answer: when nobody has
// told the cluster's version, or when the cluster has members of etcd.
std::vector<OtherMember> AskVersionsToJoin(const SurveyedPeer& cluster, uint64_t own_id,
                                           Timeouts timeouts, PeerNetwork& network) {
  std::vector<OtherMember> others;
  for (const Member& member : cluster.members) {
    if (member.id != own_id) others.push_back({member});
  }
  for (const absl::Duration timeout : {timeouts.QuestionAtStart(), JoinTimeout(timeouts)}) {
    AskVersions(InCluster(cluster.cluster_id, network), timeout, &others);
    bool knows_cluster_version = false;
    bool has_etcd = false;
    for (OtherMember& other : others) {
      if (!MayShareHistory(cluster.identity.bootstrap, other.identity.bootstrap)) {
        other.version.reset();
      }
      if (!other.version.has_value()) continue;
      knows_cluster_version |= other.version->cluster.has_value();
      has_etcd |= !other.version->is_etcdd;
    }
    if (knows_cluster_version && !has_etcd) break;
  }
  return others;
}

// The peer that has made the offer may run an older release, or may have lost its id.
membership::BootstrapId HistoryToJoin(const SurveyedPeer& cluster,
                                      const std::vector<OtherMember>& others) {
  if (cluster.identity.bootstrap.known()) return cluster.identity.bootstrap;
  std::vector<membership::BootstrapId> told;
  for (const OtherMember& other : others) {
    if (other.version.has_value()) told.push_back(other.identity.bootstrap);
  }
  return membership::CommonBootstrapId(told);
}

std::string Describe(const Member& member) {
  return absl::StrCat("member ", base::LogId(member.id), " (", absl::StrJoin(member.peer_urls, ","),
                      ")");
}

absl::Status CheckNoneIsTooOld(const std::vector<OtherMember>& others) {
  for (const auto& [member, version, identity] : others) {
    if (!version.has_value()) continue;
    ETCDD_RETURN_IF_ERROR(
        membership::CheckNotTooOld(Describe(member) + " runs", version->etcdd_version));
  }
  return absl::OkStatus();
}

// The rules by which the others live. What they have in their log together with a member of etcdd
// must be known to each of them, or it ends them for good; so each must say what it is.
absl::StatusOr<Release> FindRelease(const std::vector<OtherMember>& others) {
  std::optional<Release> common;
  std::string who_named_it;
  bool any_etcd = false;
  for (const auto& [member, version, identity] : others) {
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
  for (const auto& [member, answer, identity] : others) {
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

absl::Status CheckPeersAreNotTooOld(const Survey& listing, Timeouts timeouts, PeerScope peers) {
  std::vector<OtherMember> others;
  for (const SurveyedPeer& peer : listing) {
    // A member that serves sends this tag unless it runs etcd, or an etcdd before 1.5.
    if (peer.cluster_id == 0 || peer.identity.token_tag != 0) continue;
    others.push_back({{peer.MemberId(), peer.name, peer.urls, {}}});
  }
  AskVersions(peers, timeouts.QuestionAtStart(), &others);
  return CheckNoneIsTooOld(others);
}

absl::Status CheckNotBootstrapped(const Config& config, PeerScope peers) {
  const uint64_t own = membership::MakeMemberId(UrlTexts(config.initial_advertise_peer_urls),
                                                config.initial_cluster_token);
  // The first peer that lists this member decides. A peer that lags does not list a member that was
  // just added, nor does one of another cluster.
  const absl::Duration timeout = config.timeouts().QuestionAtStart();
  Survey listing = AwaitMembers(peers, PeerAtEachUrl(config), timeout);
  std::erase_if(listing, [own](const SurveyedPeer& peer) {
    return !CheckListed(peer).ok() || peer.FindMember(own) == nullptr;
  });
  if (listing.empty()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(CheckNeverStarted(config, listing.front(), own));
  return CheckPeersAreNotTooOld(listing, config.timeouts(), peers);
}

absl::Status CheckFormerClusterStopped(const Config& config, uint64_t member_id, PeerScope peers) {
  Survey former = PeerAtEachUrl(config);
  PeerQuestions questions(peers);
  const Surveyor surveyor(&questions, config.timeouts().QuestionAtStart());
  for (SurveyedPeer& peer : former) {
    surveyor.AskMembers(&peer, [&] {
      if (!CheckListed(peer).ok() || CheckNeverStarted(config, peer, member_id).ok()) return;
      surveyor.AskQuorum(&peer, nullptr);
    });
  }
  questions.WaitUntil([&former] { return std::ranges::any_of(former, &SurveyedPeer::has_quorum); });
  const auto running = std::ranges::find_if(former, &SurveyedPeer::has_quorum);
  if (running == former.end()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      config.data_dir, " was restored from a backup, salvaged or imported, and has not served ",
      "yet, but ", running->urls.front(),
      " still runs the former cluster. To restore, stop all members, ",
      "restore all, and then start them. To keep the data of the others, replace this member (",
      kPageOnReplacing, ")"));
}

absl::StatusOr<JoinedCluster> JoinCluster(const Config& config, PeerScope peers, SameUrls same) {
  const Timeouts timeouts = config.timeouts();
  ETCDD_ASSIGN_OR_RETURN(const Offer offer, OfferSearch(config, peers, same).Run());
  ETCDD_ASSIGN_OR_RETURN(const uint64_t own, offer.own_id);
  const SurveyedPeer* const cluster = &offer.cluster;
  ETCDD_RETURN_IF_ERROR(CheckLearners(config, *cluster));
  const std::vector<OtherMember> others =
      AskVersionsToJoin(*cluster, own, timeouts, *peers.network);
  ETCDD_RETURN_IF_ERROR(CheckNoneIsTooOld(others));
  ETCDD_ASSIGN_OR_RETURN(const Release release, FindRelease(others));
  if (release.level == membership::kEtcd34 && !config.join_etcd_cluster) {
    return absl::FailedPreconditionError(
        "the members of this cluster run etcd 3.4. To join them is experimental, and needs "
        "--experimental-join-etcd-cluster");
  }
  ETCDD_RETURN_IF_ERROR(CheckVersions(others, cluster->is_downgrading));
  JoinedCluster joined{cluster->cluster_id, own, cluster->members};
  joined.bootstrap_id = HistoryToJoin(*cluster, others);
  const bool beside_etcd = std::ranges::any_of(others, [](const OtherMember& other) {
    return other.version.has_value() && !other.version->is_etcdd;
  });
  if (release.level != membership::kOwnLevel || beside_etcd) joined.release = release;
  return joined;
}

absl::StatusOr<std::optional<Release>> FindRunningRelease(
    const std::vector<Member>& others, Timeouts timeouts, PeerScope peers,
    std::set<std::vector<std::string>>* waiting) {
  std::vector<OtherMember> running;
  for (const Member& member : others) running.push_back({member});
  AskVersions(peers, timeouts.QuestionAtStart(), &running);
  for (const OtherMember& other : running) {
    const bool waits = other.identity.activity == membership::Activity::kWaitsForRelease;
    if (waits && waiting != nullptr) waiting->insert(other.member.peer_urls);
  }
  std::erase_if(running, [](const OtherMember& other) { return !other.version.has_value(); });
  if (running.empty()) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const Release release, FindRelease(running));
  if (release.level != membership::kEtcd34) return release;
  return absl::FailedPreconditionError(absl::StrCat(
      Describe(running.front().member), " still runs etcd ", running.front().version->release,
      ", which has no rolling migration: first upgrade it to 3.5, or plan an offline migration "
      "(docs/reference/migration-rules.md)"));
}

std::optional<bool> AskDowngrade(const std::vector<Member>& members, Timeouts timeouts,
                                 PeerScope peers) {
  PeerQuestions questions(peers);
  std::optional<bool> enabled;
  for (const Member& member : members) {
    questions.Ask(member.peer_urls, membership::DowngradeQuestion(peers.cluster_id, member.id),
                  JoinTimeout(timeouts), [&enabled](const PeerAnswer& answer) {
                    enabled = membership::ParseDowngrade(answer);
                  });
  }
  questions.WaitUntil([&enabled] { return enabled.has_value(); });
  return enabled;
}

}  // namespace etcdd::server
