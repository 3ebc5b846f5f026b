#include "server/lifecycle/repair/repair.h"

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/version.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/member_log.h"
#include "server/datadir/owner.h"
#include "server/health/advice.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/lifecycle/joining/next_step.h"
#include "server/lifecycle/repair/old_files.h"
#include "server/lifecycle/repair/snapshot_receiver.h"
#include "server/lifecycle/repair/twin_check.h"
#include "server/membership/member.h"
#include "server/start/peer_survey.h"
#include "server/start/stop_reason.h"

namespace etcdd::repair {
namespace {

using server::Config;
using server::DamagedPart;
using server::Remedy;

// Another member may take at least so long to answer, and an image to grow.
constexpr absl::Duration kAnswerWaitMin = absl::Seconds(5);
constexpr absl::Duration kImageWaitMin = absl::Seconds(30);
constexpr absl::Duration kImagePollInterval = absl::Milliseconds(50);
// A read error may end by itself, and may have hit all members of one storage at once.
constexpr absl::Duration kReadAgainAfter = absl::Seconds(10);

void AddNew(const server::PeerUrls& more, const std::vector<std::string>& own,
            server::PeerUrls* urls) {
  for (const std::vector<std::string>& one : more) {
    const bool known = std::find(urls->begin(), urls->end(), one) != urls->end();
    if (!known && one != own) urls->push_back(one);
  }
}

server::PeerUrls OthersIn(const Config& config) {
  server::PeerUrls urls;
  for (const server::InitialMember& listed : config.initial_cluster) {
    if (listed.name != config.name) urls.push_back(UrlTexts(listed.peer_urls));
  }
  return urls;
}

class Repairer {
 public:
  Repairer(server::Host& host, const Config& config, server::Damage damage,
           server::InstallOptions receiving)
      : host_(host),
        fs_(host.fs()),
        clock_(host.clock()),
        config_(config),
        dir_(config.data_dir, config.wal_dir),
        damage_(std::move(damage)),
        receiving_(std::move(receiving)) {
    receiving_.fs = &fs_;
    receiving_.clock = &clock_;
    receiving_.snap_dir = dir_.SnapDir();
  }
  ~Repairer() { host_.Disconnect(); }

  absl::Status Run();
  DamagedPart part() const { return damage_.part; }

 private:
  absl::Status RepairStorage();
  // Adds the other members that older snapshots and the flags name; some may have gone.
  void AddFormerOthers();
  // There is no member to get the state from.
  absl::Status Alone() const;
  absl::Status TurnedOff();
  absl::Status JustRestored() const;
  absl::Status RemoveStorage(const server::LogFacts& log);

  // OK once another member's state is on the disk.
  absl::Status ReceiveState(const server::LogFacts& log);
  // Those of the others that answer for this cluster. An error: this process is not its member.
  absl::StatusOr<server::PeerUrls> FindSenders(const server::LogFacts& log, absl::Duration timeout);
  // A member that has lost its bootstrap id takes the one of the senders, before their state.
  absl::Status LearnHistory(const std::vector<membership::PeerIdentity>& senders);
  void AskForState(const std::vector<std::string>& urls, const server::LogFacts& log,
                   bool of_leader);
  // Until the image is complete, or nothing of it has come for a while.
  void WaitForState();

  absl::Duration PeerTimeout(absl::Duration at_least) const {
    return std::max(at_least, config_.timeouts().Question());
  }
  // Cancelled when the process is asked to stop.
  absl::Status Pause(absl::Duration duration) {
    return host_.Wait(duration) ? absl::OkStatus() : absl::CancelledError("asked to stop");
  }
  absl::Status CheckStop() { return Pause(absl::ZeroDuration()); }

  server::Host& host_;
  base::FileSystem& fs_;
  const base::Clock& clock_;
  const Config& config_;
  const server::DataDir dir_;
  server::Damage damage_;
  server::InstallOptions receiving_;
  std::optional<SnapshotReceiver> receiver_;
  std::unique_ptr<base::File> lock_;
  std::string refusal_;  // why another member gave no state, of late
};

absl::Status Repairer::Run() {
  if (!damage_.removed && fs_.Exists(server::RestoredMarkPath(dir_))) return JustRestored();
  if (!damage_.removed && !config_.auto_repair) return TurnedOff();
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs_, dir_.SnapDir()));  // its disk may be new
  ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(fs_, dir_));
  if (lock_ == nullptr) return absl::UnavailableError("another process has the data directory");
  if (!damage_.removed && damage_.part == DamagedPart::kStorage) {
    absl::Status healed = RepairStorage();
    if (server::IsRemoval(healed)) {
      damage_.removed = true;
      damage_.found = std::string(healed.message());
    } else if (server::PartDamagedBy(healed) == DamagedPart::kLog) {
      damage_.part = DamagedPart::kLog;
      damage_.cleared = false;
      absl::StrAppend(&damage_.found, "; ", healed.message());
    } else {
      return healed;
    }
  }
  AddFormerOthers();
  if (!damage_.removed && damage_.others.empty()) return Alone();
  return GiveUpFiles(host_, config_, damage_);
}

void Repairer::AddFormerOthers() {
  const std::vector<std::string> own = UrlTexts(config_.initial_advertise_peer_urls);
  const auto known = server::MembersInDamagedFiles(fs_, dir_, own, damage_.stored);
  if (known.has_value()) AddNew(*known, {}, &damage_.others);
  // After --force-new-cluster the flags may name the members of another cluster. With `auto` they
  // may have joined, and only the lost part of the log says so.
  const bool known_alone = known.has_value() && damage_.others.empty() && !config_.IsAuto();
  if (!known_alone) AddNew(OthersIn(config_), own, &damage_.others);
}

absl::Status Repairer::Alone() const {
  const server::Setup setup = SetupOf(config_);
  // A read-only archive may be that of another cluster.
  const bool has_archive = !config_.backup.url.empty() && !config_.backup.is_read_only;
  return absl::FailedPreconditionError(absl::StrCat(
      damage_.found, ". There is no other member to copy the state from. ",
      has_archive ? "To get all uploaded writes back, " + Advice(Remedy::kRestoreAlone, setup)
                  : "To save what is readable, " + Advice(Remedy::kSalvage, setup),
      " (docs/damage.md has the other ways)"));
}

absl::Status Repairer::TurnedOff() {
  const std::optional<server::Owner> owner = server::FindOwner(fs_, dir_).value_or(std::nullopt);
  return absl::FailedPreconditionError(absl::StrCat(
      damage_.found,
      ". Nothing is repaired, because of --auto-repair=false. Start the member once ",
      "with --auto-repair=true; or, if it has peers and its files are to stay, ",
      Advice(Remedy::kJoinAgain, SetupOf(config_, owner.has_value() ? owner->member_id : 0))));
}

absl::Status Repairer::JustRestored() const {
  return absl::FailedPreconditionError(absl::StrCat(
      damage_.found, ". Nothing is repaired: ", dir_.root(),
      " was restored from a backup, salvaged or imported, and has not served yet. Restore it again "
      "(",
      server::kPageOnRestoring, "), or replace the member (", server::kPageOnReplacing, ")"));
}

absl::Status Repairer::RemoveStorage(const server::LogFacts& log) {
  ETCDD_CHECK(lock_ != nullptr && config_.auto_repair);
  ETCDD_CHECK(log.begin_index == 0 || (receiver_ && receiver_->received().has_value()));
  ETCDD_RETURN_IF_ERROR(server::RemoveBackendDirs(fs_, dir_.SnapDir()));
  return damage_.cleared ? absl::OkStatus() : server::RemoveDamageNote(fs_, dir_);
}

// --- The storage ---------------------------------------------------------------------------------

absl::Status Repairer::RepairStorage() {
  ETCDD_ASSIGN_OR_RETURN(const server::LogFacts log, server::ReadLogFacts(fs_, dir_));
  ETCDD_ASSIGN_OR_RETURN(const std::optional<server::Owner> recorded, server::FindOwner(fs_, dir_));
  if (const auto place = server::CheckLogPlace(host_, dir_, recorded.value_or(server::Owner()));
      !place.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(damage_.found, ". Nothing was changed. ", place.message()));
  }
  if (log.begin_index == 0) {
    ETCDD_LOG(kWarn, "the storage is damaged; it is rebuilt from the log, which is complete",
              {{"error", damage_.found}});
    return RemoveStorage(log);
  }
  AddNew(log.others, UrlTexts(config_.initial_advertise_peer_urls), &damage_.others);
  if (!log.knows_all_others) AddFormerOthers();
  if (damage_.others.empty()) return Alone();
  ETCDD_LOG(kWarn, "the storage is damaged; it is replaced by the state of another member",
            {{"error", damage_.found},
             {"local-member-id", base::LogId(log.member_id)},
             {"log-begins-behind", log.begin_index}});
  // The note of a member that has joined again stays until it has its vote.
  if (!damage_.cleared) ETCDD_RETURN_IF_ERROR(server::WriteDamageNote(fs_, dir_, damage_));
  ETCDD_RETURN_IF_ERROR(ReceiveState(log));
  ETCDD_ASSIGN_OR_RETURN(const std::optional<server::Owner> owner, server::FindOwner(fs_, dir_));
  if (!owner || owner->member_id != log.member_id || owner->cluster_id != log.cluster_id) {
    return absl::FailedPreconditionError(
        absl::StrCat("the files in ", dir_.root(), " were exchanged; start the member again"));
  }
  const raft::Snapshot& state = *receiver_->received();
  ETCDD_RETURN_IF_ERROR(server::ContinueLogBehind(fs_, clock_, dir_, state));
  host_.Disconnect();  // a second transfer may still be loading a backend
  ETCDD_RETURN_IF_ERROR(RemoveStorage(log));
  ETCDD_LOG(kInfo, "received the state of another member; the damaged storage is removed",
            {{"snapshot-index", state.index}, {"bytes", receiver_->bytes()}});
  return absl::OkStatus();
}

absl::Status Repairer::ReceiveState(const server::LogFacts& log) {
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, log.cluster_id, log.member_id));
  host_.RefuseWith(membership::Activity::kRepairs,
                   "this member repairs its storage: it waits for the state of another member");
  receiver_.emplace(receiving_, log.begin_index);
  host_.Connect({log.member_id, log.cluster_id, UrlTexts(config_.initial_advertise_peer_urls),
                 std::string(server::kEtcdVersion)});
  host_.Receive(&*receiver_);
  joining::LogRateLimiter log_limiter(clock_);
  const absl::Duration read_again_at = absl::StrContains(damage_.found, "Input/output error")
                                           ? clock_.Monotonic() + kReadAgainAfter
                                           : absl::InfiniteDuration();
  // The first round is short, so that a silent member costs little.
  for (absl::Duration timeout = config_.timeouts().Question();;
       timeout = PeerTimeout(kAnswerWaitMin)) {
    ETCDD_ASSIGN_OR_RETURN(const server::PeerUrls senders, FindSenders(log, timeout));
    // The leader's is the newest, and it keeps the entries behind it.
    for (const bool of_leader : {true, false}) {
      for (const std::vector<std::string>& urls : senders) {
        AskForState(urls, log, of_leader);
        if (receiver_->received().has_value()) return absl::OkStatus();
        ETCDD_RETURN_IF_ERROR(CheckStop());
      }
    }
    if (receiver_->removed()) {
      return server::RemovalError(
          "the member has been permanently removed from the cluster; data-dir used by this member "
          "must be removed");
    }
    if (clock_.Monotonic() >= read_again_at) {
      return server::RestartError("its disk may be readable again");
    }
    if (log_limiter.IsDue()) {
      ETCDD_LOG(kWarn, "no other member can send its state now; trying again",
                {{"others", damage_.others.size()}, {"error", refusal_}});
    }
    ETCDD_RETURN_IF_ERROR(Pause(joining::kRetryInterval));
  }
}

absl::StatusOr<server::PeerUrls> Repairer::FindSenders(const server::LogFacts& log,
                                                       absl::Duration timeout) {
  server::PeerUrls senders;
  server::Owner self{log.member_id, log.cluster_id, {}, {}};
  const bool has_served = fs_.Exists(server::OwnerPath(dir_));
  size_t strangers = 0;
  std::vector<membership::PeerIdentity> listing;  // the senders that list this member
  server::Survey peers;
  for (const std::vector<std::string>& urls : damage_.others) peers.push_back({"", urls});
  peers = server::AwaitMembers(server::InAnyCluster(host_), std::move(peers), timeout);
  ETCDD_RETURN_IF_ERROR(CheckStop());
  for (const server::SurveyedPeer& peer : peers) {
    const std::vector<std::string>& urls = peer.urls;
    const uint64_t cluster_id = peer.identity.cluster_id;
    if (peer.http_status != 200 || cluster_id == 0) {
      refusal_ = absl::StrCat(urls.front(), " does not serve");
    } else if (cluster_id != log.cluster_id) {
      refusal_ = absl::StrCat(urls.front(), " is of cluster ", base::LogId(cluster_id));
      ++strangers;
    } else {
      const membership::Member* const listed = peer.FindMember(log.member_id);
      if (listed != nullptr) self.peer_urls = listed->peer_urls;
      // A restore with the same names, URLs and token makes the same ids.
      if (has_served && listed != nullptr && listed->client_urls.empty()) {
        refusal_ = absl::StrCat(urls.front(), " has not seen this member run; it may have been ",
                                "restored from a backup. See ", server::kPageOnRepairs);
      } else {
        senders.push_back(urls);
        if (listed != nullptr) listing.push_back(peer.identity);
      }
    }
  }
  if (strangers == damage_.others.size()) {
    return absl::FailedPreconditionError(
        absl::StrCat(damage_.found, ". No other member of cluster ", base::LogId(log.cluster_id),
                     " is left: ", refusal_, ". To join the cluster that they are in, ",
                     Advice(Remedy::kJoinAgain, SetupOf(config_, 0))));
  }
  // The state goes to the member's URLs, whoever has asked for it.
  ETCDD_RETURN_IF_ERROR(CheckNoTwin(host_, config_, self));
  ETCDD_RETURN_IF_ERROR(LearnHistory(listing));
  return senders;
}

absl::Status Repairer::LearnHistory(const std::vector<membership::PeerIdentity>& senders) {
  membership::PeerIdentity own = host_.peer_client()->IdentityFor(0);
  if (own.bootstrap.state != membership::BootstrapId::State::kMissing) return absl::OkStatus();
  std::vector<membership::BootstrapId> told;
  for (const membership::PeerIdentity& sender : senders) {
    if (membership::VerifyPeer(own, sender).ok()) told.push_back(sender.bootstrap);
  }
  own.bootstrap = membership::CommonBootstrapId(told);
  if (!own.bootstrap.known()) return absl::OkStatus();
  host_.peer_client()->Identify(own);
  return server::SaveToldBootstrapId(fs_, dir_, own.cluster_id, own.member_id, own.bootstrap);
}

void Repairer::AskForState(const std::vector<std::string>& urls, const server::LogFacts& log,
                           bool of_leader) {
  nlohmann::json body;
  body["member"] = base::LogId(log.member_id);
  body["index-min"] = log.begin_index;
  body["of-leader"] = of_leader;
  server::PeerRequest question{"POST", "/etcdd/image", "application/json", body.dump(), {}};
  question.cluster_id = log.cluster_id;
  const auto reply = host_.Ask(urls, std::move(question), PeerTimeout(kAnswerWaitMin));
  if (reply.ok() && reply->status == 202) return WaitForState();
  if (reply.ok() && reply->status == 410) receiver_->OnRemovedByOthers();
  refusal_ = reply.ok() ? absl::StrCat(reply->status, ": ", reply->body)
                        : std::string(reply.status().message());
  if (reply.ok() && reply->status == 404) {
    refusal_ = absl::StrCat(urls.front(), " runs etcd, which cannot send its state. If all others ",
                            "do, replace this member: ",
                            Advice(Remedy::kReplaceMember, SetupOf(config_, log.member_id)));
  }
}

void Repairer::WaitForState() {
  uint64_t bytes = receiver_->bytes();
  absl::Duration grew = clock_.Monotonic();
  const absl::Duration idle_max = PeerTimeout(kImageWaitMin);
  while (!receiver_->received().has_value() && clock_.Monotonic() < grew + idle_max) {
    if (!host_.Wait(kImagePollInterval)) return;
    if (receiver_->bytes() == bytes) continue;
    bytes = receiver_->bytes();
    grew = clock_.Monotonic();
  }
}

}  // namespace

absl::StatusOr<DamagedPart> Repair(server::Host& host, const Config& config, server::Damage damage,
                                   server::InstallOptions receiving) {
  Repairer repairer(host, config, std::move(damage), std::move(receiving));
  ETCDD_RETURN_IF_ERROR(repairer.Run());
  return repairer.part();
}

}  // namespace etcdd::repair
