#include "server/lifecycle/start_survey.h"

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/membership/peer_members.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {
namespace {

// A single member says what it has before it asks, so that one of two such members sees the other.
void AnnounceOwnCluster(Host& host, const OnlyVoter& own, const std::optional<Survey>& earlier) {
  membership::PeerIdentity self = host.peer_client()->IdentityFor(0);
  self.bootstrap.origin = own.side.history.origin;
  self.raft_term = own.log.raft_term;
  if (own.side.unapplied_entries == 0) self.revision = own.side.revision;
  if (!own.log.has_writes) self.data = membership::DataStatus::kUnused;
  for (const SurveyedPeer& peer : earlier.value_or(Survey())) {
    // That peer must be able to restart beside this member.
    if (IsRivalHistory(own, peer) && peer.has_quorum) self.data = membership::DataStatus::kYields;
  }
  host.peer_client()->Identify(self);
  if (earlier.has_value()) return;
  host.RefuseWith(membership::Activity::kWaitsWithData,
                  absl::StrCat(kWaitsWithData, "it asks its peers for their cluster"));
}

// Whether a process listens there that has missed the question. One that fails it at once, as for
// a wrong certificate, will never answer.
bool HasStalled(Host& host, const SurveyedPeer& peer, absl::Duration timeout) {
  if (host.ProbePort(peer.urls, timeout) != Host::Port::kOpen) return false;
  const absl::Duration began = host.clock().Monotonic();
  return host.Ask(peer.urls, membership::MembersQuestion(), timeout).ok() ||
         host.clock().Monotonic() - began > timeout / 2;
}

}  // namespace

absl::StatusOr<Survey> SurveyAtStart(Host& host, const Config& config, const StartFacts& facts) {
  const OnlyVoter own = OnlyVoterOf(facts);
  const LogFacts& log = own.log;
  const std::optional<Survey>& earlier = facts.peers;
  ETCDD_RETURN_IF_ERROR(host.Listen(config));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host, DataDir(config.data_dir, config.wal_dir),
                                         log.cluster_id, log.member_id));
  if (log.others.empty()) AnnounceOwnCluster(host, own, earlier);
  const Survey before = earlier.value_or(PeersToSurvey(config, log.others));
  ETCDD_ASSIGN_OR_RETURN(Survey peers, AwaitSurvey(host, before, config.timeouts(),
                                                   /*asks_for_quorum=*/log.others.empty()));
  const absl::Duration timeout = config.timeouts().QuestionAtStart();
  for (size_t at = 0; at < peers.size(); ++at) {
    SurveyedPeer& peer = peers[at];
    const SurveyedPeer& last = before[at];
    const bool is_silent = peer.kind == SurveyedPeer::Kind::kSilent;
    if (IsRivalHistory(own, last) && last.has_quorum) {
      if (is_silent || peer.bootstrap_id == last.bootstrap_id) peer = last;
    } else if (is_silent && last.kind == SurveyedPeer::Kind::kOtherCluster) {
      peer = last;
    } else if (is_silent && !peer.error.empty() && log.HasAlwaysBeenAlone()) {
      peer.is_undecided = HasStalled(host, peer, timeout);
    }
  }
  return peers;
}

absl::Status AnnounceYielded(Host& host, const Config& config, const DirectoryState& dir) {
  if (!dir.owner.has_value()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host, DataDir(config.data_dir, config.wal_dir),
                                         dir.owner->cluster_id, dir.owner->member_id));
  membership::PeerIdentity self = host.peer_client()->IdentityFor(0);
  self.data = membership::DataStatus::kYields;
  host.peer_client()->Identify(self);
  return absl::OkStatus();
}

}  // namespace etcdd::server
