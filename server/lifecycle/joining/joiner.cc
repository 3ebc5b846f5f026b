#include "server/lifecycle/joining/joiner.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/functional/bind_front.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/text/utf8.h"
#include "server/datadir/directory_id.h"
#include "server/health/advice.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/membership/join_key.h"
#include "server/membership/waiting_answers.h"
#include "server/start/join.h"
#include "server/start/peer_survey.h"
#include "server/start/stop_reason.h"

namespace etcdd::joining {
namespace {

using membership::Member;
using IdState = membership::BootstrapId::State;
using enum Action;

// To replace a member is to remove one and to add one.
constexpr int kRequestsToReplace = 2;
// The name of a new pod may need some time to resolve to its address.
constexpr absl::Duration kOwnUrlWaitMax = absl::Seconds(30);
// A listing of the archive may cost money.
constexpr absl::Duration kArchiveInterval = absl::Seconds(5);
// A peer that dials may pause, or restart.
constexpr absl::Duration kDialCountsFor = absl::Seconds(5);
constexpr size_t kReasonBytesMax = 2000;

bool Lists(const Peer& peer, uint64_t id) { return peer.FindMember(id) != nullptr; }

// The history in which `peer` lists the member `id`. A founder that has restored needs the others
// to commit its candidate, so they begin as founding members too.
membership::BootstrapId HistoryOf(const View& view, const Peer& peer, uint64_t id) {
  const membership::BootstrapId& its = peer.identity.bootstrap;
  if (its.known() || its.state == IdState::kFounding) return its;
  std::vector<membership::BootstrapId> told;
  for (const Peer& other : view.peers) {
    if (other.cluster_id == peer.cluster_id && Lists(other, id)) {
      told.push_back(other.identity.bootstrap);
    }
  }
  return membership::CommonBootstrapId(told);
}

class Joiner {
 public:
  Joiner(server::Host& host, const server::Config& config, Self self, Hooks hooks)
      : host_(host), config_(config), hooks_(std::move(hooks)), self_(std::move(self)) {}

  absl::StatusOr<Admission> Run() {
    while (true) {
      if (config_.IsAuto() && self_.id == 0 && self_.files != OldFiles::kDamagedLog) {
        ETCDD_RETURN_IF_ERROR(TakeDirectoryId());
      }
      Announce();
      ETCDD_ASSIGN_OR_RETURN(View view, Look());
      ETCDD_ASSIGN_OR_RETURN(std::optional<Admission> place, Act(view));
      if (!place.has_value()) continue;
      place->id_is_from_repair =
          self_.id_is_from_repair && place->cluster && place->cluster->member_id == self_.id;
      if (place->cluster.has_value()) place->replaced_id = replaced_id_;
      return *std::move(place);
    }
  }

 private:
  // nullopt: another round follows.
  absl::StatusOr<std::optional<Admission>> Act(View& view) {
    while (true) {
      ETCDD_RETURN_IF_ERROR(Pause(absl::ZeroDuration()));
      Step step = NextStep(config_, view);
      if (const absl::Status supported = CheckNotTooOld(view, step.action); !supported.ok()) {
        step = {kWait, std::string(supported.message())};
      }
      switch (step.action) {
        case kStop:
          return absl::FailedPreconditionError(step.reason);
        case kStopAsRemoved:
          return server::RemovalError(step.reason);
        case kWait:
          ETCDD_RETURN_IF_ERROR(Wait(step.reason, step.consent));
          return std::nullopt;
        case kAsk: {
          ETCDD_ASSIGN_OR_RETURN(const bool added, AskToBeAdded(&view));
          if (added) return std::nullopt;
          break;
        }
        case kReadArchive:
          view.archive = ReadArchive();
          break;
        case kTakeNewId:
          ETCDD_RETURN_IF_ERROR(TakeDirectoryId());
          return std::nullopt;
        case kTakeAsRemoved:
          self_.files = OldFiles::kRemoved;
          self_.removal = std::move(step.reason);
          return std::nullopt;
        case kKeepEmptyLog:
          return Admission{.cluster = std::nullopt, .keeps_log = true};
        case kFound:
        case kRestore:
          return Admission{std::nullopt, std::move(step.members), step.action == kRestore,
                           self_.id};
        case kJoin: {
          const Peer& peer = view.peers[step.peer];
          return Admission{server::JoinedCluster{peer.cluster_id, self_.id, peer.members,
                                                 std::nullopt, HistoryOf(view, peer, self_.id)}};
        }
        case kJoinAsAdded: {
          Peer& peer = view.peers[step.peer];
          absl::StatusOr<server::JoinedCluster> cluster = Confirm(peer);
          if (cluster.ok()) return Admission{*std::move(cluster)};
          if (!config_.IsAuto()) {
            ETCDD_LOG(kWarn, "this member was added again, but cannot join",
                      {base::LogField(cluster.status())});
          }
          peer.members.clear();
          peer.unused_id = 0;
          peer.problem = std::string(cluster.status().message());
        }
      }
    }
  }

  absl::Status Pause(absl::Duration duration) {
    return host_.Wait(duration) ? absl::OkStatus() : absl::CancelledError("asked to stop");
  }

  absl::Status ReadArchive() {
    if (hooks_.read_archive && host_.clock().Monotonic() >= archive_due_) {
      archive_ = hooks_.read_archive();
      archive_due_ = host_.clock().Monotonic() + kArchiveInterval;
    }
    return archive_;
  }

  absl::Status Wait(const std::string& reason, Consent consent) {
    consent_ = consent;
    const std::string earlier = reason_;
    reason_ = reason.substr(0, std::min(reason.find_last_not_of("; ") + 1, kReasonBytesMax));
    if (!base::IsUtf8(reason_)) reason_ = absl::CHexEscape(reason_);
    absl::StripAsciiWhitespace(&reason_);
    Announce();
    if (log_limiter_.IsDue() || (config_.IsAuto() && reason_ != earlier)) {
      if (self_.id_is_from_repair) {
        ETCDD_LOG(kWarn, "this member cannot find its cluster to join it again; trying again",
                  {{"peer-urls", AllUrls()}, {"error", reason_}});
      } else if (self_.files == OldFiles::kDamagedLog) {
        ETCDD_LOG(kWarn, "the other members cannot add this member again now; trying again",
                  {{"error", reason_}});
      } else {
        ETCDD_LOG(kWarn, "this member waits to join or found a cluster", {{"error", reason_}});
      }
    }
    ETCDD_RETURN_IF_ERROR(Pause(kRetryInterval));
    return hooks_.check_files ? hooks_.check_files() : absl::OkStatus();
  }

  std::vector<std::string> AllUrls() const {
    std::vector<std::string> urls;
    for (const Peer& peer : Peers()) urls.insert(urls.end(), peer.urls.begin(), peer.urls.end());
    return urls;
  }

  absl::Status TakeDirectoryId() {
    ETCDD_ASSIGN_OR_RETURN(self_.id,
                           server::OpenDirectoryId(host_.fs(), config_, host_.random(), self_.id));
    self_.id_is_from_repair = false;
    return absl::OkStatus();
  }

  // --- What this member says ---

  // Only a member with the same flags makes the same proof.
  std::string EmptyProof(const std::string& name, uint64_t id) const {
    const std::string signed_text = absl::StrCat(
        membership::kEmptySentence, id, " ", name, " ", InitialClusterText(config_.initial_cluster),
        config_.backup.url.empty() ? "" : " with a backup");
    return membership::JoinProof(config_.JoinKey(), signed_text);
  }

  // No other process answers with this text, so a peer that calls back learns who has the URLs.
  void Announce() {
    membership::PeerIdentity own = host_.peer_client()->IdentityFor(0);
    if (self_.files == OldFiles::kDamagedLog) {
      token_ = membership::kRepairsLogSentence;
    } else if (self_.files == OldFiles::kNone && config_.IsAuto()) {
      const std::string proof = EmptyProof(config_.name, self_.id);
      own.empty = {self_.id, membership::ShortProof(proof), consent_};
      token_ = absl::StrCat(membership::kEmptySentence, base::LogId(self_.id), ", attempt ");
    } else {
      token_ = membership::kRemovedSentence;
    }
    absl::StrAppend(&token_, base::LogId(attempt_), ": ", reason_);
    host_.peer_client()->Identify(own);
    host_.RefuseWith(membership::Activity::kSeeksCluster, token_);
  }

  // --- What it sees ---

  // After --force-new-cluster the flags may name the members of another cluster. A repair has
  // added them to `others` where that is safe.
  std::vector<Peer> Peers() const {
    std::vector<Peer> peers;
    const bool is_repair = self_.files == OldFiles::kDamagedLog || self_.id_is_from_repair;
    if (config_.IsAuto() || !is_repair) {
      for (Member& other : server::OtherMembers(config_)) {
        peers.emplace_back().name = std::move(other.name);
        peers.back().urls = std::move(other.peer_urls);
      }
    }
    for (const std::vector<std::string>& urls : self_.others) {
      if (std::ranges::count(peers, urls, &Peer::urls) == 0) peers.emplace_back().urls = urls;
    }
    return peers;
  }

  absl::StatusOr<View> Look() {
    View view;
    view.self = self_;
    view.peers = Peers();
    server::PeerQuestions questions(server::InCluster(self_.cluster_id, host_));
    const server::Surveyor surveyor(&questions, question_timeout_);
    for (Peer& peer : view.peers) LookAt(surveyor, &peer);
    // While this member waited for the rest, it would still say that it is empty.
    const auto admits = [this](const Peer& peer) {
      return Lists(peer, self_.id) && peer.identity.bootstrap.state != IdState::kMissing;
    };
    questions.WaitUntil([&] { return std::ranges::any_of(view.peers, admits); });
    ETCDD_RETURN_IF_ERROR(Pause(absl::ZeroDuration()));
    std::vector<uint64_t> empty_ids;
    for (const Peer& peer : view.peers) {
      empty_ids.push_back(peer.empty_id);
      if (hooks_.see_peer) ETCDD_RETURN_IF_ERROR(hooks_.see_peer(peer.identity));
    }
    // With a list of one, nothing can show later that this cluster is gone.
    const uint64_t caller = host_.TakeCallingCluster();
    const absl::Duration now = host_.clock().Monotonic();
    if (caller != 0 || (config_.initial_cluster.size() > 1 && now > dialled_at_ + kDialCountsFor)) {
      dialled_by_ = caller;
      dialled_at_ = now;
    }
    view.dialled_by = dialled_by_;
    view.is_unchanged = std::exchange(empty_ids_, empty_ids) == empty_ids;
    if (!view.is_unchanged) archive_due_ = now;
    needs_proof_ = config_.IsAuto() ? std::ranges::any_of(view.peers, &Peer::unused_id)
                                    : self_.id_is_from_repair;
    return view;
  }

  // Only the peers that `action` is about to ask or join count: others may be of another cluster.
  absl::Status CheckNotTooOld(const View& view, Action action) {
    if (action != kAsk && action != kJoin && action != kFound) return absl::OkStatus();
    server::Survey peers;
    for (const Peer& peer : view.peers) {
      if (action == kAsk || Lists(peer, self_.id)) peers.push_back(peer);
    }
    return server::CheckPeersAreNotTooOld(peers, config_.timeouts(),
                                          server::InCluster(self_.cluster_id, host_));
  }

  void LookAt(const server::Surveyor& surveyor, Peer* peer) {
    const auto ask_for_list = [this, &surveyor, peer] {
      surveyor.AskMembers(peer, [this, peer] { Assess(peer); });
    };
    if (!needs_proof_) return ask_for_list();
    surveyor.AskQuorum(peer, ask_for_list);
  }

  // Notes what the peer's answer means for this member.
  void Assess(Peer* peer) {
    if (peer->http_status == 0) {
      peer->problem = absl::StrCat("no answer (", peer->error, ")");
      return;
    }
    if (peer->http_status != 200) return AssessRefusal(peer);
    if (peer->cluster_id == 0) peer->problem = "it names no members of its cluster yet";
    if (Lists(*peer, self_.former_id)) return;
    for (const Member& member : peer->members) {
      if (member.name.empty() && HasOwnUrls(member)) peer->unused_id = member.id;
      if (!member.client_urls.empty() && member.HasAnyOf(own_urls_)) replaced_id_ = member.id;
    }
  }

  // The body is only quoted to the operator.
  void AssessRefusal(Peer* peer) const {
    const std::string text(absl::StripAsciiWhitespace(peer->text));
    peer->problem = membership::AnswerToQuote(text);
    if (peer->identity.activity == membership::Activity::kUntold &&
        text.starts_with(membership::kEmptySentence)) {
      peer->problem = "it is empty, and runs etcdd 1.1 or older, which is too old. Upgrade it";
    }
    const membership::EmptyMember& empty = peer->identity.empty;
    if (peer->identity.activity != membership::Activity::kSeeksCluster || empty.directory_id == 0) {
      return;
    }
    if (empty.proof != membership::ShortProof(EmptyProof(peer->name, empty.directory_id))) {
      peer->problem =
          "it is empty, but has another --name, --initial-cluster, token or join secret than this "
          "member expects, or only one of the two has --backup-url";
      return;
    }
    peer->empty_id = empty.directory_id;
    peer->consent = empty.consent;
    peer->problem = membership::ReasonInAnswer(text).value_or(peer->problem);
  }

  bool HasOwnUrls(const Member& member) {
    return std::ranges::is_permutation(member.peer_urls, own_urls_) ||
           host_.SameUrls(member.peer_urls, own_urls_);
  }

  // --- What it asks for ---

  // Moves the peers that show no quorum to the end, because they take long to refuse a request.
  void PreferCurrent(std::vector<Peer*>* peers) {
    if (peers->size() < 2) return;
    std::map<const Peer*, server::SurveyedPeer> now;
    server::PeerQuestions questions(server::InCluster(self_.cluster_id, host_));
    const server::Surveyor surveyor(&questions, config_.timeouts().QuestionAtStart());
    for (const Peer* const peer : *peers) {
      now[peer].urls = peer->urls;
      surveyor.AskQuorum(&now[peer], nullptr);
    }
    const auto has_quorum = [&now](const Peer* peer) { return now[peer].has_quorum; };
    questions.WaitUntil([&] { return has_quorum(peers->front()); });
    std::stable_partition(peers->begin(), peers->end(), has_quorum);
  }

  // Asks all that have just answered, since one may know more than another. The request changes the
  // member list, so only one peer has it at a time. False: the view has their refusals.
  absl::StatusOr<bool> AskToBeAdded(View* view) {
    view->has_asked = true;
    const bool by_id = self_.id == 0;
    std::vector<Peer*> answering;
    for (Peer& peer : view->peers) {
      // This peer lags, or a failover has removed this member and the peer is of the old site.
      if (self_.files == OldFiles::kRemoved && Lists(peer, self_.former_id)) {
        peer.refusal = absl::UnavailableError(
            "it still lists this member, so another cluster may have been forced");
        continue;
      }
      const bool has_answered = peer.http_status != 0 || peer.is_stranger;
      if (by_id ? has_answered : peer.cluster_id != 0) answering.push_back(&peer);
    }
    PreferCurrent(&answering);
    for (Peer* const asked : answering) {
      Peer& peer = *asked;
      server::ReplacementRequest request{by_id ? self_.cluster_id : peer.cluster_id,
                                         self_.former_id, self_.applied_index, token_};
      if (!by_id) request.joiner = Member{self_.id, config_.name, own_urls_, {}, true};
      const auto reply = host_.Ask(
          peer.urls,
          server::ReplacementQuestion(request, config_.JoinKey(), config_.peer_tls.secrets),
          config_.timeouts().QuestionWithRequests(kRequestsToReplace));
      ETCDD_RETURN_IF_ERROR(Pause(absl::ZeroDuration()));
      absl::StatusOr<server::Successor> answer = absl::UnavailableError("no answer");
      if (reply.ok()) answer = server::ParseReplacementReply(*reply);
      // A member of another cluster or history can never help.
      if (absl::IsFailedPrecondition(reply.status())) {
        answer = absl::UnimplementedError(reply.status().message());
      }
      peer.refusal = answer.status();
      // A peer that ran an older release then has no record of an operator's removal.
      if (!by_id && absl::IsNotFound(peer.refusal)) break;
      if (!answer.ok()) continue;
      // The next round has seen this id before, and could not use it.
      if (std::exchange(added_as_, answer->id) == answer->id) {
        ETCDD_RETURN_IF_ERROR(Wait(Problem(*view), Consent::kNothing));
      }
      self_.id_is_from_repair = by_id || (self_.id_is_from_repair && answer->id == self_.id);
      self_.id = answer->id;
      if (by_id && hooks_.save_successor) ETCDD_RETURN_IF_ERROR(hooks_.save_successor(*answer));
      return true;
    }
    return false;
  }

  static std::string Problem(const View& view) {
    const auto has_problem = [](const Peer& peer) {
      return peer.cluster_id != 0 && !peer.problem.empty();
    };
    const auto found = std::ranges::find_if(view.peers, has_problem);
    return "it was added, but cannot join yet; " +
           (found == view.peers.end() ? "" : found->problem);
  }

  // Checks as for --initial-cluster-state=existing that the member which `peer` lists at the own
  // URLs has never started, and learns by which rules the cluster lives.
  absl::StatusOr<server::JoinedCluster> Confirm(const Peer& peer) {
    const uint64_t id = peer.unused_id != 0 ? peer.unused_id : self_.id;
    // --initial-cluster may be as old as the cluster. This is what `member add` prints.
    server::Config added = config_;
    added.learners_max = UINT64_MAX;  // a repair may exceed the limit
    added.initial_cluster.clear();
    for (const Member& one : peer.members) {
      ETCDD_ASSIGN_OR_RETURN(auto at, server::ParseUrlList(absl::StrJoin(one.peer_urls, ",")));
      added.initial_cluster.push_back(
          {one.id == id ? config_.name : base::LogId(one.id), std::move(at)});
    }
    ETCDD_ASSIGN_OR_RETURN(server::JoinedCluster cluster,
                           server::JoinCluster(added, server::InCluster(peer.cluster_id, host_),
                                               absl::bind_front(&server::Host::SameUrls, &host_)));
    if (cluster.member_id != id) return absl::UnavailableError("the peers list different members");
    if (peer.identity.bootstrap.known()) {
      if (cluster.bootstrap_id.known() && cluster.bootstrap_id.value != peer.bootstrap_id) {
        return absl::UnavailableError("the peers have different bootstrap IDs");
      }
      cluster.bootstrap_id = peer.identity.bootstrap;
    }
    if (self_.files != OldFiles::kNone) ETCDD_RETURN_IF_ERROR(CheckAnswersAtOwnUrls());
    return cluster;
  }

  // A copy of the directory must not take the id that is meant for another process.
  absl::Status CheckAnswersAtOwnUrls() {
    const absl::Duration end = host_.clock().Monotonic() + kOwnUrlWaitMax;
    do {
      const auto reply =
          host_.Ask(own_urls_, {"GET", server::kIdentityPath, {}, {}, {}}, question_timeout_);
      if (reply.ok() && absl::StripAsciiWhitespace(reply->body) == token_) return absl::OkStatus();
    } while (host_.clock().Monotonic() < end && host_.Wait(kRetryInterval));
    return absl::FailedPreconditionError(
        absl::StrCat("this process is not reached at its peer URLs. See ", server::kPageOnRepairs));
  }

  server::Host& host_;
  const server::Config& config_;
  const Hooks hooks_;
  const std::vector<std::string> own_urls_ = UrlTexts(config_.initial_advertise_peer_urls);
  const absl::Duration question_timeout_ = config_.timeouts().Question();
  const uint64_t attempt_ = host_.random().Next();
  Self self_;
  std::string reason_ = "it asks its peers";
  std::string token_;
  uint64_t added_as_ = 0;
  uint64_t replaced_id_ = 0;
  uint64_t dialled_by_ = 0;
  absl::Duration dialled_at_;
  Consent consent_ = Consent::kNothing;
  absl::Status archive_;  // valid until archive_due_
  absl::Duration archive_due_ = -absl::InfiniteDuration();
  bool needs_proof_ = false;  // of Peer::is_current, which takes long without a quorum
  std::optional<std::vector<uint64_t>> empty_ids_;  // of the last round
  LogRateLimiter log_limiter_{host_.clock()};
};

}  // namespace

absl::StatusOr<Admission> FindCluster(server::Host& host, const server::Config& config, Self self,
                                      Hooks hooks) {
  return Joiner(host, config, std::move(self), std::move(hooks)).Run();
}

}  // namespace etcdd::joining
