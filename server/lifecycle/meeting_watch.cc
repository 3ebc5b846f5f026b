#include "server/lifecycle/meeting_watch.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/lifecycle/listed_peers.h"
#include "server/member/local_member.h"
#include "server/membership/meeting.h"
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

// Requires: IsOnlyVoter.
LogFacts LogFactsOf(const membership::Cluster& cluster) {
  LogFacts log;
  log.member_id = cluster.local_member_id();
  log.voters = {log.member_id};
  log.own_urls = cluster.member(log.member_id)->peer_urls;
  for (const uint64_t id : cluster.Learners()) log.others.push_back(cluster.member(id)->peer_urls);
  for (const uint64_t id : cluster.removed_ids()) log.removed_ids.insert(id);
  return log;
}

membership::LocalFacts LocalFactsOf(const membership::Cluster& cluster, const PeerIdentity& other) {
  membership::LocalFacts facts{.is_alone = IsOnlyVoter(cluster) && cluster.removed_ids().empty(),
                               .knows_other = cluster.IsRemoved(other.member_id)};
  for (const membership::Member& one : cluster.members()) {
    // A member that was replaced has a new id, and keeps its name.
    const bool has_name = other.name_tag != 0 && membership::NameTag(one.name) == other.name_tag;
    if (one.id != other.member_id && !has_name) continue;
    facts.lists_other = true;
    facts.knows_other |= !one.client_urls.empty();
  }
  return facts;
}

}  // namespace

MeetingWatch::MeetingWatch(const Config* config, const RunParts* parts, LocalMember* server)
    : config_(*config), parts_(*parts), server_(server) {
  // The transport is in the middle of a request, so the server stops in a later iteration.
  parts_.host->peer_client()->OnOtherHistory(
      lifetime_.Guard([this](const PeerIdentity& told, const PeerIdentity& other) {
        parts_.server.strand->Post(lifetime_.Guard([this, to = told.to, other] {
          if (server_->stopped()) return;
          // What this member has told may be outdated, as when it has founded its cluster since.
          const PeerIdentity own = parts_.host->peer_client()->IdentityFor(to);
          if (IsOfOtherHistory(own, other)) OnConnection(own, other);
        }));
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
  const membership::Cluster& cluster = server_->cluster();
  if (!IsOnlyVoter(cluster)) return listed_peers_.clear();
  listed_peers_ = peers;
  // A peer that runs no raft tells no members. It waits for this member, if at all.
  for (SurveyedPeer& peer : listed_peers_) {
    if (peer.members.empty()) peer = {peer.name, peer.urls};
  }
  const OnlyVoter own{LogFactsOf(cluster),
                      membership::SideOf(parts_.host->peer_client()->IdentityFor(0))};
  const std::optional<ListedMeeting> met = MeetListedPeers(config_, own, listed_peers_);
  if (!met.has_value() || met->verdict == membership::Verdict::kWaitAtStart) return;
  if (met->verdict == membership::Verdict::kYield) return Yield(met->facts);
  parts_.history->leftover = std::move(peers);
  server_->Fail(RestartError(met->facts.evidence));
}

void MeetingWatch::OnConnection(const PeerIdentity& own, const PeerIdentity& other) {
  if (other.activity != membership::Activity::kUntold) return;
  // Until the WAL is applied, the member list may lack peers that this member knows.
  if (!server_->ready() && server_->applied_index() < own.log_index) {
    early_peer_ = other;
  } else if (const std::optional<YieldMark> mark = Meet(own, other)) {
    Yield(*mark);
  }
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
  if (early_peer_.has_value()) {
    const PeerIdentity own = parts_.host->peer_client()->IdentityFor(early_peer_->member_id);
    if (IsOfOtherHistory(own, *early_peer_)) mark = Meet(own, *early_peer_);
  }
  for (const auto& [sender, is_leader] : early_senders_) {
    if (!mark.has_value()) mark = MeetUnlistedSender(sender, is_leader);
  }
  if (!mark.has_value()) return true;
  parts_.server.strand->Post(lifetime_.Guard([this, mark] { Yield(*mark); }));
  return false;
}

std::optional<YieldMark> MeetingWatch::Meet(const PeerIdentity& own, const PeerIdentity& other) {
  const membership::LocalFacts local = LocalFactsOf(server_->cluster(), other);
  const membership::Meeting meeting = MeetingOf(own, other, local);
  if (meeting.kinship == membership::Kinship::kStranger) return std::nullopt;
  const std::string peer = "member " + base::LogId(other.member_id);
  if (DecideMeeting(meeting) == membership::Verdict::kYield) {
    return YieldMark{
        other.to, meeting.own.has_writes && meeting.own.has_served,
        absl::StrCat(local.is_alone ? "a cluster of one" : "a new cluster", ", but ", peer,
                     " knows this member from another cluster: ", DescribeSides(meeting))};
  }
  // Without a quorum, a restored member never serves, but it may have the only copy of the data.
  const bool is_unknown_restore =
      OriginOf(other.bootstrap) == membership::Origin::kRestored && !meeting.own.knows_other;
  if (!meeting.other.has_served && !is_unknown_restore) return std::nullopt;
  GoOnApart(absl::StrCat(peer, " is of cluster ", base::LogId(other.cluster_id),
                         " with other data: ", DescribeSides(meeting)));
  return std::nullopt;
}

std::optional<YieldMark> MeetingWatch::MeetUnlistedSender(uint64_t sender, bool is_leader) {
  const membership::Cluster& cluster = server_->cluster();
  if (!IsOnlyVoter(cluster) || cluster.member(sender) != nullptr || cluster.IsRemoved(sender)) {
    return std::nullopt;
  }
  const PeerIdentity own = parts_.host->peer_client()->IdentityFor(sender);
  const std::string peer = "member " + base::LogId(sender);
  const membership::UnlistedSender facts{
      is_leader, parts_.host->peer_client()->HasToldHistory(sender, own.bootstrap)};
  if (DecideOnUnlistedSender(membership::SideOf(own), facts) == membership::Verdict::kServe) {
    GoOnApart(absl::StrCat(peer, " is of cluster ", base::LogId(own.cluster_id),
                           " with other data: it lists this member, which has never had it"));
    return std::nullopt;
  }
  return YieldMark{own.member_id, membership::SideOf(own).has_writes,
                   absl::StrCat("a cluster of one with revision ", own.revision, ", but ", peer,
                                " knows this member from another cluster, or from a later time "
                                "than this disk has")};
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
