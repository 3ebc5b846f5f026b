#include "server/lifecycle/member_run.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/repair/member_log.h"
#include "server/member/cluster/members.h"
#include "server/member/status/overview.h"
#include "server/membership/cluster.h"
#include "server/start/damage.h"
#include "server/start/join.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// A member that has joined its cluster again asks this often for its vote.
constexpr absl::Duration kRejoinInterval = absl::Seconds(1);
constexpr absl::Duration kForceRepeatableFor = absl::Minutes(5);
constexpr absl::Duration kPeerWatchInterval = absl::Seconds(1);
constexpr absl::Duration kStoredPollInterval = absl::Milliseconds(10);
constexpr absl::Duration kOtherDataInterval = absl::Seconds(1);

// Learners do not count: an empty peer joins leftover data too.
bool IsOnlyVoter(const membership::Cluster& cluster) {
  return cluster.Voters() == std::vector<uint64_t>{cluster.local_member_id()};
}

// The other listed members that are neither voters nor known as standbys.
std::vector<membership::Member> PossibleThirdVoters(const Config& config,
                                                    const EtcdServer& server) {
  std::vector<membership::Member> listed = OtherMembers(config);
  const std::vector<uint64_t> standbys = server.members().standbys();
  for (const membership::Member& member : server.cluster().members()) {
    if (member.is_learner && std::ranges::count(standbys, member.id) == 0) continue;
    std::erase_if(listed, [&member](const membership::Member& one) {
      return one.name == member.name || one.HasAnyOf(member.peer_urls);
    });
  }
  return listed;
}

}  // namespace

MemberRun::MemberRun(Config* config, Parts parts)
    : config_(*config),
      parts_(std::move(parts)),
      host_(*parts_.host),
      history_(*parts_.history),
      fs_(host_.fs()),
      dir_(config_.data_dir, config_.wal_dir),
      storage_({&config_, &fs_, &host_.clock(), parts_.server.metrics, parts_.open_backend,
                parts_.receive_state,
                [this](const absl::Status& status) { OnDamagedRead(status); }}) {}

void MemberRun::Start(absl::AnyInvocable<void()> on_ready) {
  server_->Start([this, on_ready = std::move(on_ready)]() mutable {
    WarnOfLostWrites();
    if (is_isolated()) return RestartForBump();
    served_ = true;
    RecordOwner();
    WatchOtherData();
    on_ready();
    if (config_.initial_cluster.size() > 1) WatchPeers();
    if (config_.standby) {
      if (history_.is_force_ignored) DisableForceLater();
      if (rejoins_.has_value()) EndRejoin([] {});
      if (!server_->is_learner()) DialFormerVoters();
      return;
    }
    // Without `auto`, a learner that an operator has added is the operator's to promote.
    if (rejoins_ && (rejoins_->added_again || rejoins_->stays_learner.value_or(false))) {
      EndRejoin([] {});
    }
    if (rejoins_.has_value() || (config_.IsAuto() && server_->is_learner())) AskForVote();
  });
}

void MemberRun::Stop(const absl::Status& status) {
  server_->Stop(status);
  storage_.GiveUpInstalling();
}

void MemberRun::Report(base::Conditions* out) const {
  if (!vote_delay_.empty()) out->push_back({base::ConditionKind::kLearnerWaits, vote_delay_});
  if (history_.has_force_flag) out->push_back({base::ConditionKind::kForceFlagSet, ""});
  const std::string& other_data = facts_.directory.other_data;
  if (!other_data.empty()) out->push_back({base::ConditionKind::kOtherData, other_data});
  const auto other =
      std::ranges::find(watched_peers_, SurveyedPeer::Kind::kOtherCluster, &SurveyedPeer::kind);
  if (other == watched_peers_.end()) return;
  out->push_back({base::ConditionKind::kOtherCluster,
                  absl::StrCat(other->name, " is of cluster ", base::LogId(other->cluster_id))});
}

void MemberRun::Close() {
  // The next run checks that the database has the entries.
  if (server_ != nullptr && is_isolated()) server_->store().backend()->Flush().IgnoreError();
  server_.reset();
}

void MemberRun::WarnOfLostWrites() const {
  if (config_.standby && (is_isolated() || action_ == StartAction::kForce)) {
    for (const SurveyedPeer& peer : facts_.peers.value_or(Survey())) {
      if (peer.error.empty()) continue;
      ETCDD_LOG(kWarn, "failover: a member did not answer, and may still run",
                {{"peer-urls", peer.urls}, {"error", peer.error}});
    }
    ETCDD_LOG(kWarn,
              "failover: writes after last-revision are lost; keep the old site stopped, since it "
              "may have its own quorum",
              {{"last-revision", server_->store().revision()}});
  }
  if (archived_revision_ > server_->store().revision()) {
    ETCDD_LOG(
        kWarn,
        "the archive holds newer writes than this forced member; to keep them, stop it and run "
        "`etcddutl backup restore --timeline NAME` with the timeline that ends at this "
        "archive-revision in `etcddutl backup list`",
        {{"archive-revision", archived_revision_}, {"revision", server_->store().revision()}});
  }
}

void MemberRun::DisableForceLater() {
  parts_.server.strand->PostAfter(kForceRepeatableFor, [this] {
    if (server_->stopped()) return;
    // A learner does not notice that its leader is gone.
    server_->LinearizableRead([this](const absl::Status& read) {
      if (server_->stopped()) return;
      if (!read.ok()) return DisableForceLater();
      parts_.server.background->Post([this] {
        const absl::Status written = base::WriteDurably(fs_, NoForceMarkPath(config_), "");
        if (!written.ok()) ETCDD_LOG(kWarn, "failed to write a note", {base::LogField(written)});
      });
    });
  });
}

void MemberRun::DialFormerVoters() {
  if (server_->stopped()) return;
  const std::vector<membership::Member> members = server_->cluster().members();
  for (const membership::Member& listed : OtherMembers(config_)) {
    const auto is_it = [&](const membership::Member& one) {
      return one.HasAnyOf(listed.peer_urls);
    };
    if (std::ranges::any_of(members, is_it)) continue;
    PeerRequest question{"GET", kIdentityPath, {}, {}, {}};
    question.headers = {
        {membership::kClusterIdHeader, base::LogId(server_->identity().cluster_id)}};
    host_.peer_client()->Ask(listed.peer_urls, std::move(question),
                             config_.timeouts().QuestionAtStart(), [](const auto&) {});
  }
  parts_.server.strand->PostAfter(joining::kRetryInterval / 2, [this] { DialFormerVoters(); });
}

void MemberRun::RestartForBump() {
  parts_.server.strand->PostAfter(kStoredPollInterval, [this] {
    if (server_->stopped()) return;
    if (server_->store().holds_writes()) return RestartForBump();
    history_.bump_after = {server_->applied_index(), server_->applied_term()};
    server_->Fail(RestartError("it has applied its WAL, and bumps the revision next"));
  });
}

void MemberRun::WatchOtherData() {
  if (server_ == nullptr || server_->stopped() || facts_.directory.other_data.empty()) return;
  base::Offload(
      parts_.server.background,
      [this, state = facts_.directory] { return FindOtherData(fs_, dir_, state); },
      parts_.server.strand,
      [this](std::string path) {
        facts_.directory.other_data = std::move(path);
        parts_.server.strand->PostAfter(kOtherDataInterval, [this] { WatchOtherData(); });
      });
}

void MemberRun::WatchPeers() {
  if (server_->stopped()) return;
  if (!IsOnlyVoter(server_->cluster())) return OnSurvey({});
  SurveyPeers(*host_.peer_client(), PeersToSurvey(config_, {}), config_.timeouts(),
              /*asks_for_quorum=*/false, [this](Survey peers) { OnSurvey(std::move(peers)); });
}

void MemberRun::OnSurvey(Survey peers) {
  if (server_ == nullptr || server_->stopped()) return;
  parts_.server.strand->PostAfter(kPeerWatchInterval, [this] { WatchPeers(); });
  const membership::Cluster& cluster = server_->cluster();
  watched_peers_ = IsOnlyVoter(cluster) ? std::move(peers) : Survey();
  if (!config_.IsAuto() || watched_peers_.empty()) return;
  repair::LogFacts alone;
  alone.voters = {cluster.local_member_id()};
  alone.own_urls = cluster.member(cluster.local_member_id())->peer_urls;
  const absl::Status leftover = CheckNotLeftOver(config_, alone.own_urls, watched_peers_);
  if (leftover.ok()) return;
  history_.leftover.emplace(std::move(alone), watched_peers_);
  server_->Fail(RestartError(leftover.message()));
}

// --- Damage --------------------------------------------------------------------------------------

repair::KnownMembers MemberRun::StoredMembers() const {
  const mvcc::Backend* const backend = storage_.backend().get();
  if (backend == nullptr) return {};
  membership::Cluster cluster(0, 0);
  const absl::StatusOr<uint64_t> index = ReadConsistentIndex(*backend);
  if (!index.ok() || !cluster.Restore(*backend->NewView()).ok()) return {};
  // Until a member has published, the storage may hold only some of the founding members.
  const auto has_published = [](const auto& one) { return !one.client_urls.empty(); };
  if (std::ranges::none_of(cluster.members(), has_published)) return {};
  repair::KnownMembers known{{}, *index};
  for (const membership::Member& one : cluster.members()) known.urls[one.id] = one.peer_urls;
  return known;
}

void MemberRun::OnDamagedRead(const absl::Status& status) {
  if (damage_told_.exchange(true)) return;
  parts_.server.strand->Post([this, status] {
    damage_told_ = server_ != nullptr;
    if (server_ != nullptr) server_->Fail(status);
  });
}

absl::Status MemberRun::NoteDamage(absl::Status status) {
  const bool removed = IsRemoval(status);
  const auto part = removed ? DamagedPart::kLog : PartDamagedBy(status);
  if (!part.has_value() || (config_.force_new_cluster && !served_)) return status;
  repair::Damage& damage = damage_.emplace();
  damage.part = *part;
  damage.removed = removed;
  damage.found = std::string(status.message());
  if (const auto& note = rejoins_.has_value() ? rejoins_ : doubted_note_) {
    damage.stays_learner = note->stays_learner;
    damage.others = note->others;
    if (removed) damage.cluster_id = note->cluster_id;
  }
  if (*part == DamagedPart::kLog) {
    damage.stored = StoredMembers();
    damage.applied_index = damage.stored.index;
  } else {
    damage.cleared = rejoins_.has_value();
  }
  if (server_ == nullptr) return status;
  damage.found_while_running = true;
  damage.others.clear();
  for (const membership::Member& member : server_->cluster().members()) {
    if (member.id != server_->identity().member_id) damage.others.push_back(member.peer_urls);
  }
  return status;
}

void MemberRun::RecordOwner() {
  const membership::Cluster& cluster = server_->cluster();
  repair::Owner owner{cluster.local_member_id(), cluster.cluster_id(), place_, {}};
  const membership::Member* self = cluster.member(owner.member_id);
  if (self != nullptr && cluster.members().size() > 1) owner.peer_urls = self->peer_urls;
  parts_.server.background->Post([this, owner = std::move(owner)] {
    absl::Status written = base::RemoveDurably(fs_, RestoredMarkPath(dir_));
    written.Update(repair::RecordOwner(fs_, dir_, owner));
    if (!written.ok()) ETCDD_LOG(kWarn, "failed to write a note", {base::LogField(written)});
  });
}

// Two voters survive no loss. So the only voter gets a second one only if a third can follow.
void MemberRun::AskForVote(size_t next) {
  if (server_->stopped()) return;
  const std::vector<membership::Member> thirds = PossibleThirdVoters(config_, *server_);
  if (config_.IsAuto() && server_->cluster().Voters().size() == 1 && next < thirds.size()) {
    // Until the first round of vitals, a member that runs may be a standby.
    const bool knows_standbys = !server_->overview().last().summary().empty();
    return host_.peer_client()->Ask(
        thirds[next].peer_urls, {"GET", kIdentityPath, {}, {}, {}}, config_.timeouts().Question(),
        [this, next, thirds, knows_standbys](const absl::StatusOr<PeerReply>& reply) {
          if (reply.ok() && (knows_standbys || reply->status != 200)) return AskForVote(SIZE_MAX);
          if (reply.ok()) return AskForVoteLater("it checks which members are standbys");
          if (next + 1 < thirds.size()) return AskForVote(next + 1);
          AskForVoteLater(thirds.front().name +
                          " does not answer, and a cluster of two voters survives no loss");
        });
  }
  const uint64_t id = server_->identity().member_id;
  server_->members().Promote(id, [this, id](const absl::Status& status, const base::Reply&) {
    if (server_->stopped()) return;
    if (!status.ok() && !base::IsApiError(status, base::ErrorId::kMemberNotLearner)) {
      return AskForVoteLater(std::string(status.message()));
    }
    vote_delay_.clear();
    const char* const text =
        rejoins_.has_value() ? "this member has its vote again" : "this member is a voter";
    EndRejoin([id, text] { ETCDD_LOG(kInfo, text, {{"local-member-id", base::LogId(id)}}); });
  });
}

void MemberRun::AskForVoteLater(std::string reason) {
  if (server_->stopped()) return;
  if (reason != vote_delay_) {
    ETCDD_LOG(kWarn, "this learner waits for its vote", {{"error", reason}});
  }
  vote_delay_ = std::move(reason);
  parts_.server.strand->PostAfter(kRejoinInterval, [this] { AskForVote(); });
}

void MemberRun::EndRejoin(base::Task then) {
  rejoins_.reset();
  parts_.server.background->Post([this, then = std::move(then)]() mutable {
    const absl::Status removed = repair::RemoveNote(fs_, dir_);
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to remove a note", {base::LogField(removed)});
    then();
  });
}

}  // namespace etcdd::server
