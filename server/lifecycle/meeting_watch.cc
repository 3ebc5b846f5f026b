#include "server/lifecycle/meeting_watch.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/member/local_member.h"
#include "server/start/peer_survey.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

using membership::PeerIdentity;

// A peer that is refused dials again several times in this time.
constexpr absl::Duration kMeetingCountsFor = absl::Seconds(5);
constexpr absl::Duration kSurveyInterval = absl::Seconds(1);

// Learners do not count: an empty peer joins leftover data too.
bool IsOnlyVoter(const membership::Cluster& cluster) {
  return cluster.Voters() == std::vector<uint64_t>{cluster.local_member_id()};
}

// A member that was replaced has a new id, and keeps its URL.
bool IsListedAs(const membership::Member& listed, const PeerIdentity& peer) {
  return listed.id == peer.member_id ||
         membership::ShareUrl(membership::UrlsTag(listed.peer_urls), peer.urls_tag);
}

bool Lists(const membership::Cluster& cluster, const PeerIdentity& peer) {
  return std::ranges::any_of(cluster.members(),
                             [&peer](const auto& one) { return IsListedAs(one, peer); });
}

bool HasHad(const membership::Cluster& cluster, const PeerIdentity& peer) {
  return cluster.IsRemoved(peer.member_id) ||
         std::ranges::any_of(cluster.members(), [&peer](const membership::Member& one) {
           return IsListedAs(one, peer) && !one.client_urls.empty();
         });
}

}  // namespace

MeetingWatch::MeetingWatch(const Config* config, const RunParts* parts, LocalMember* server)
    : config_(*config), parts_(*parts), server_(server) {
  // The transport is in the middle of a request, so the server stops in a later iteration.
  parts_.host->peer_client()->OnOtherHistory(lifetime_.Guard([this](const PeerIdentity& other) {
    parts_.server.strand->Post(lifetime_.Guard([this, other] { OnConnection(other); }));
  }));
}

void MeetingWatch::Report(base::Conditions* out) const {
  if (parts_.host->clock().Monotonic() - apart_at_ <= kMeetingCountsFor) {
    return out->push_back({base::ConditionKind::kOtherCluster, apart_});
  }
  const PeerIdentity own = parts_.host->peer_client()->IdentityFor(0);
  const auto other = std::ranges::find_if(listed_peers_, [&own](const SurveyedPeer& peer) {
    if (peer.kind != SurveyedPeer::Kind::kOwnCluster) {
      return peer.kind == SurveyedPeer::Kind::kOtherCluster;
    }
    // Another failover from the same past.
    return IsOfOtherHistory(own, peer.identity) && peer.FindMember(own.member_id) == nullptr;
  });
  if (other == listed_peers_.end()) return;
  out->push_back(
      {base::ConditionKind::kOtherCluster,
       absl::StrCat(other->name, " is of cluster ", base::LogId(other->identity.cluster_id))});
}

void MeetingWatch::WatchListedPeers() {
  if (server_->stopped() || config_.initial_cluster.size() <= 1) return;
  if (!IsOnlyVoter(server_->cluster())) return OnSurvey({});
  SurveyPeers(*parts_.host->peer_client(), PeersToSurvey(config_, {}), config_.timeouts(),
              /*asks_for_quorum=*/false,
              lifetime_.Guard([this](Survey peers) { OnSurvey(std::move(peers)); }));
}

void MeetingWatch::OnSurvey(Survey peers) {
  if (server_->stopped()) return;
  parts_.server.strand->PostAfter(kSurveyInterval, lifetime_.Guard([this] { WatchListedPeers(); }));
  listed_peers_ = IsOnlyVoter(server_->cluster()) ? std::move(peers) : Survey();
  // A peer that runs no raft tells no members. It waits for this member, if at all.
  std::erase_if(listed_peers_, [](const SurveyedPeer& peer) { return peer.members.empty(); });
}

void MeetingWatch::OnConnection(const PeerIdentity& other) {
  if (server_->stopped() || other.activity != membership::Activity::kUntold) return;
  // Only a member that is ready knows that its cluster has no writes.
  if (!server_->ready()) early_peers_[other.member_id] = other;
  // Until the WAL is applied, the member list may lack peers that this member knows.
  const uint64_t log_index = parts_.host->peer_client()->IdentityFor(0).log_index;
  if (!server_->ready() && server_->applied_index() < log_index) return;
  if (const std::optional<YieldMark> mark = Meet(other)) Yield(*mark);
}

void MeetingWatch::OnUnlistedSender(uint64_t sender, bool is_leader) {
  // Until the WAL is applied, the member list may lack the sender.
  if (!server_->ready()) {
    early_senders_[sender] |= is_leader;
    return;
  }
  parts_.server.strand->Post(lifetime_.Guard([this, sender, is_leader] {
    if (server_->stopped()) return;
    if (const std::optional<YieldMark> mark = MeetUnlistedSender(sender, is_leader)) Yield(*mark);
  }));
}

bool MeetingWatch::MayServe() {
  std::optional<YieldMark> mark;
  for (const auto& [id, peer] : early_peers_) {
    if (!mark.has_value()) mark = Meet(peer);
  }
  for (const auto& [sender, is_leader] : early_senders_) {
    if (!mark.has_value()) mark = MeetUnlistedSender(sender, is_leader);
  }
  if (!mark.has_value()) return true;
  parts_.server.strand->Post(lifetime_.Guard([this, mark] { Yield(*mark); }));
  return false;
}

std::optional<YieldMark> MeetingWatch::Meet(const PeerIdentity& other) {
  // What this member has told may be outdated, as when it has founded its cluster since.
  const PeerIdentity own = parts_.host->peer_client()->IdentityFor(other.member_id);
  if (!IsOfOtherHistory(own, other)) return std::nullopt;
  membership::Meeting meeting = MeetingOf(own, other);
  meeting.own.knows_other = HasHad(server_->cluster(), other);
  if (std::optional<YieldMark> mark = Decide(meeting, other)) return mark;
  // An address may have gone to a stranger. A member from before a failover stops when it is
  // answered, and only the survivor dials without an id.
  const bool is_related = meeting.has_same_past
                              ? other.to == 0
                              : meeting.has_same_cluster_id || ListsName(other, own) ||
                                    Lists(server_->cluster(), other);
  // Without a quorum, a restored member never serves, but it may have the only copy of the data.
  const bool is_unknown_restore = OriginOf(other.bootstrap) == membership::Origin::kRestored &&
                                  !HasHad(server_->cluster(), other);
  if (is_related && (meeting.other.has_served || is_unknown_restore)) {
    GoOnApart(absl::StrCat("member ", base::LogId(other.member_id), " is of cluster ",
                           base::LogId(other.cluster_id),
                           " with other data: ", DescribeSides(meeting)));
  }
  return std::nullopt;
}

std::optional<YieldMark> MeetingWatch::MeetUnlistedSender(uint64_t sender, bool is_leader) {
  const membership::Cluster& cluster = server_->cluster();
  if (!IsOnlyVoter(cluster) || cluster.member(sender) != nullptr || cluster.IsRemoved(sender)) {
    return std::nullopt;
  }
  const PeerIdentity own = parts_.host->peer_client()->IdentityFor(sender);
  // The transport has accepted its connection, so it runs etcd or has this member's history.
  membership::Meeting meeting{.own = membership::SideOf(own),
                              .other = {.leads = is_leader, .knows_other = true},
                              .has_same_cluster_id = true};
  if (parts_.host->peer_client()->HasToldHistory(sender, own.bootstrap)) {
    meeting.other.history = own.bootstrap;
  }
  std::optional<YieldMark> mark = Decide(meeting, {.member_id = sender, .to = own.member_id});
  if (mark.has_value()) return mark;
  GoOnApart(absl::StrCat("member ", base::LogId(sender), " is of cluster ",
                         base::LogId(own.cluster_id),
                         " with other data: it lists this member, which has never had it"));
  return std::nullopt;
}

std::optional<YieldMark> MeetingWatch::Decide(membership::Meeting meeting,
                                              const PeerIdentity& other) const {
  const membership::Cluster& cluster = server_->cluster();
  const bool is_alone = IsOnlyVoter(cluster) && cluster.removed_ids().empty();
  meeting.has_place_for_other = is_alone || Lists(cluster, other);
  meeting.is_overruled = config_.served_bootstrap_id == meeting.own.history.value;
  if (DecideMeeting(meeting) != membership::Verdict::kYield) return std::nullopt;
  const membership::BootstrapId& its = meeting.other.history;
  const bool may_be_older_disk = !its.known() || its.value == meeting.own.history.value;
  return YieldMark{
      other.to, meeting.own.has_writes,
      absl::StrCat(IsOnlyVoter(cluster) ? "a cluster of one" : "a cluster of several members",
                   ", but member ", base::LogId(other.member_id),
                   " knows this member from another cluster",
                   may_be_older_disk ? ", or from a later time than this disk has" : "", ": ",
                   DescribeSides(meeting))};
}

void MeetingWatch::GoOnApart(std::string detail) {
  apart_ = std::move(detail);
  apart_at_ = parts_.host->clock().Monotonic();
  if (log_limiter_.IsDue()) {
    ETCDD_LOG(kWarn, "two clusters run, and this member goes on with its own data",
              {{"detail", apart_}, {"see", kPageOnTwoClusters}});
  }
}

// The mark is written on the loop, which has nothing more to serve. So no client sees the member
// stop before a restart would find the mark.
void MeetingWatch::Yield(const YieldMark& mark) {
  parts_.history->yielded = mark;
  const absl::Status written =
      WriteYieldMark(parts_.host->fs(), DataDir(config_.data_dir, config_.wal_dir), mark);
  if (!written.ok()) {
    ETCDD_LOG(kError, "failed to record that this member yields; do not restart it",
              {base::LogField(written)});
  }
  server_->Fail(RestartError(mark.evidence));
}

}  // namespace etcdd::server
