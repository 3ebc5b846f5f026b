#include "server/daemon/healing.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/version.h"
#include "server/membership/member.h"
#include "server/process/signals.h"

namespace etcdd::server {
namespace {

// How long another member may take to answer, and an image to grow.
constexpr absl::Duration kAnswerTimeout = absl::Seconds(5);
// The removal and the addition of a member are two changes, each of which may take a timeout.
constexpr absl::Duration kJoinTimeout = absl::Seconds(20);
constexpr absl::Duration kImageIdleMax = absl::Seconds(30);
constexpr absl::Duration kRetryInterval = absl::Seconds(1);
constexpr absl::Duration kHealingTurnMax = absl::Milliseconds(50);
constexpr absl::Duration kComplaintInterval = absl::Seconds(10);

PeerRequest Post(std::string path, const nlohmann::json& body) {
  return {"POST", std::move(path), "application/json", body.dump(), {}};
}

void AddNew(const healing::PeerUrls& more, const std::vector<std::string>& own,
            healing::PeerUrls* urls) {
  for (const std::vector<std::string>& one : more) {
    const bool known = std::find(urls->begin(), urls->end(), one) != urls->end();
    if (!known && one != own) urls->push_back(one);
  }
}

healing::PeerUrls OthersIn(const Config& config) {
  healing::PeerUrls urls;
  for (const InitialMember& listed : config.initial_cluster) {
    if (listed.name != config.name) urls.push_back(UrlTexts(listed.peer_urls));
  }
  return urls;
}

// Says at once, and then every few seconds, what is waited for.
class Complaint {
 public:
  explicit Complaint(const base::Clock& clock) : clock_(clock) {}
  bool IsDue() {
    const absl::Duration now = clock_.Monotonic();
    if (now < due_) return false;
    due_ = now + kComplaintInterval;
    return true;
  }

 private:
  const base::Clock& clock_;
  absl::Duration due_ = -absl::InfiniteDuration();
};

}  // namespace

DaemonHealing::DaemonHealing(const Config& config, healing::Damage damage)
    : config_(config),
      dir_(config.data_dir, config.wal_dir),
      damage_(std::move(damage)),
      images_(*fs_, dir_.SnapDir()) {}

DaemonHealing::~DaemonHealing() {
  resolver_.reset();
  blocking_.reset();
  peers_.Close();
}

absl::Status DaemonHealing::Run() {
  ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(*fs_, dir_));
  if (lock_ == nullptr) return absl::UnavailableError("another process has the data directory");
  if (damage_.part == DamagedPart::kStorage) {
    absl::Status healed = HealStorage();
    if (PartDamagedBy(healed) != DamagedPart::kLog) return healed;
    damage_.part = DamagedPart::kLog;
    absl::StrAppend(&damage_.found, "; ", healed.message());
  }
  return HealLog();
}

void DaemonHealing::AddFormerOthers() {
  const std::vector<std::string> own = UrlTexts(config_.initial_advertise_peer_urls);
  const auto known = healing::MembersInDamagedFiles(*fs_, dir_, own, damage_.stored);
  logged_id_ = known.self;
  if (known.others.has_value()) AddNew(*known.others, {}, &damage_.others);
  // After --force-new-cluster the flags may name the members of another cluster.
  const bool known_alone = known.others.has_value() && damage_.others.empty();
  if (!known_alone) AddNew(OthersIn(config_), own, &damage_.others);
}

absl::Status DaemonHealing::Alone() const {
  return absl::FailedPreconditionError(absl::StrCat(
      damage_.found, ". There is no other member to copy the state from. `etcddutl check ",
      dir_.root(), "` lists what is damaged, `etcddutl salvage ", dir_.root(),
      " --to NEW` saves what is whole; or restore a backup"));
}

absl::Status DaemonHealing::RemoveStorage() {
  ETCDD_RETURN_IF_ERROR(RemoveBackendDirs(*fs_, dir_.SnapDir()));
  return healing::RemoveNote(*fs_, dir_);
}

// --- The storage ---------------------------------------------------------------------------------

absl::Status DaemonHealing::HealStorage() {
  ETCDD_ASSIGN_OR_RETURN(const healing::LogFacts log, healing::ReadLogFacts(*fs_, dir_));
  if (log.begin_index == 0) {
    ETCDD_LOG(kWarn, "the storage is damaged; it is rebuilt from the log, which is complete",
              {{"error", damage_.found}});
    return RemoveStorage();
  }
  AddNew(log.others, UrlTexts(config_.initial_advertise_peer_urls), &damage_.others);
  if (!log.knows_all_others) AddFormerOthers();
  if (damage_.others.empty()) return Alone();
  ETCDD_LOG(kWarn, "the storage is damaged; it is replaced by the state of another member",
            {{"error", damage_.found},
             {"local-member-id", base::LogId(log.member_id)},
             {"log-begins-behind", log.begin_index}});
  ETCDD_RETURN_IF_ERROR(healing::WriteNote(*fs_, dir_, damage_));
  ETCDD_RETURN_IF_ERROR(ReceiveState(log));
  const raft::Snapshot& state = *receiver_->received();
  ETCDD_RETURN_IF_ERROR(healing::ContinueLogBehind(*fs_, *clock_, dir_, state));
  ETCDD_RETURN_IF_ERROR(RemoveStorage());
  ETCDD_LOG(kInfo, "received the state of another member; the damaged storage is removed",
            {{"snapshot-index", state.index}, {"bytes", receiver_->bytes()}});
  return absl::OkStatus();
}

absl::Status DaemonHealing::ReceiveState(const healing::LogFacts& log) {
  ETCDD_RETURN_IF_ERROR(peers_.Listen(fs_.get(), config_, clock_->Wall()));
  receiver_.emplace(&images_, log.begin_index);
  peers_.Open({log.member_id, log.cluster_id, UrlTexts(config_.initial_advertise_peer_urls),
               std::string(kEtcdVersion)});
  peers_.Start(&*receiver_);
  Complaint complaint(*clock_);
  while (true) {
    // The leader's is the newest, and it keeps the entries behind it.
    for (const bool of_leader : {true, false}) {
      for (const std::vector<std::string>& urls : damage_.others) {
        AskForState(urls, log, of_leader);
        if (receiver_->received().has_value()) return absl::OkStatus();
        ETCDD_RETURN_IF_ERROR(CheckStop());
      }
    }
    if (receiver_->removed()) {
      return absl::FailedPreconditionError(
          "the member has been permanently removed from the cluster; data-dir used by this member "
          "must be removed");
    }
    if (complaint.IsDue()) {
      ETCDD_LOG(kWarn, "no other member can send its state now; trying again",
                {{"others", damage_.others.size()}, {"error", refusal_}});
    }
    ETCDD_RETURN_IF_ERROR(Pause(kRetryInterval));
  }
}

void DaemonHealing::AskForState(const std::vector<std::string>& urls, const healing::LogFacts& log,
                                bool of_leader) {
  nlohmann::json body;
  body["member"] = base::LogId(log.member_id);
  body["index-min"] = log.begin_index;
  body["of-leader"] = of_leader;
  const auto reply = peers_.AskNow(urls, Post("/etcdd/image", body), kAnswerTimeout);
  if (reply.ok() && reply->status == 202) return WaitForState();
  if (reply.ok() && reply->status == 410) receiver_->OnRemovedByOthers();
  refusal_ = reply.ok() ? absl::StrCat(reply->status, ": ", reply->body)
                        : std::string(reply.status().message());
}

void DaemonHealing::WaitForState() {
  uint64_t bytes = receiver_->bytes();
  absl::Duration grew = clock_->Monotonic();
  while (!receiver_->received().has_value() && clock_->Monotonic() < grew + kImageIdleMax) {
    if (!CheckStop().ok()) return;
    loop_.RunTurn(kHealingTurnMax);
    if (receiver_->bytes() == bytes) continue;
    bytes = receiver_->bytes();
    grew = clock_->Monotonic();
  }
}

// --- The log -------------------------------------------------------------------------------------

absl::Status DaemonHealing::HealLog() {
  AddFormerOthers();
  if (damage_.others.empty()) return Alone();
  ETCDD_LOG(kWarn,
            "the log is damaged; this member leaves its cluster and joins it again, since it may "
            "have forgotten what it acknowledged",
            {{"error", damage_.found}});
  // What a start has found, the next one finds again, unless it was a disk that was not mounted.
  if (damage_.found_while_running) ETCDD_RETURN_IF_ERROR(healing::WriteNote(*fs_, dir_, damage_));
  ETCDD_RETURN_IF_ERROR(peers_.Listen(fs_.get(), config_, clock_->Wall()));
  Complaint complaint(*clock_);
  while (damage_.new_id == 0) {
    absl::StatusOr<uint64_t> id = AskToJoin();
    if (absl::IsFailedPrecondition(id.status())) return id.status();
    if (id.ok()) {
      damage_.new_id = *id;
      break;
    }
    if (complaint.IsDue()) {
      ETCDD_LOG(kWarn, "the other members cannot add this member again now; trying again",
                {base::LogField(id.status())});
    }
    ETCDD_RETURN_IF_ERROR(Pause(kRetryInterval));
  }
  ETCDD_RETURN_IF_ERROR(healing::WriteNote(*fs_, dir_, damage_));
  // The member that these files belonged to is no more.
  for (const std::string& directory : {dir_.WalDir(), dir_.SnapDir()}) {
    const auto names = fs_->List(directory);
    if (absl::IsNotFound(names.status())) continue;
    ETCDD_RETURN_IF_ERROR(names.status());
    for (const std::string& name : *names) {
      ETCDD_RETURN_IF_ERROR(fs_->RemoveTree(base::JoinPath(directory, name)));
    }
    ETCDD_RETURN_IF_ERROR(fs_->SyncDir(directory));
  }
  damage_.cleared = true;
  ETCDD_RETURN_IF_ERROR(healing::WriteNote(*fs_, dir_, damage_));
  ETCDD_LOG(kInfo, "this member joins its cluster again; its old files are removed",
            {{"local-member-id", base::LogId(damage_.new_id)}});
  return absl::OkStatus();
}

std::vector<std::string> DaemonHealing::OwnUrls() const {
  return damage_.own_urls.empty() ? UrlTexts(config_.initial_advertise_peer_urls)
                                  : damage_.own_urls;
}

// The flag for the peer URLs may be left out after the first start, and its default may be the URL
// of another member. So the id counts first, and URLs count only together with the name.
absl::StatusOr<std::optional<membership::Member>> DaemonHealing::FindSelf() {
  std::vector<std::string> own = OwnUrls();
  std::sort(own.begin(), own.end());
  absl::Status last = absl::UnavailableError("no member answers");
  for (const std::vector<std::string>& urls : damage_.others) {
    const auto reply = peers_.AskNow(urls, {"GET", "/members", {}, {}, {}}, kAnswerTimeout);
    if (!reply.ok() || reply->status != 200) continue;
    auto members = membership::MembersFromJson(reply->body);
    if (!members.ok() || members->empty()) continue;
    for (const membership::Member& member : *members) {
      if (member.id == logged_id_) return member;
    }
    for (membership::Member& member : *members) {
      if (!member.name.empty() && member.name != config_.name) continue;
      std::sort(member.peer_urls.begin(), member.peer_urls.end());
      if (member.peer_urls == own) return member;
    }
    return std::nullopt;
  }
  return last;
}

absl::StatusOr<uint64_t> DaemonHealing::AskToJoin() {
  if (!damage_.asked_to_join) {
    ETCDD_ASSIGN_OR_RETURN(const auto self, FindSelf());
    if (!self.has_value()) {  // by an operator
      return absl::FailedPreconditionError(absl::StrCat(
          damage_.found, ". No member of the cluster has this one's id, or its --name and ",
          "--initial-advertise-peer-urls. If it was removed, remove its data directory and add it ",
          "to the cluster"));
    }
    // With a former id it is a learner because of a repair that has not ended.
    if (damage_.former_id == 0) damage_.stays_learner = self->is_learner;
    damage_.own_urls = self->peer_urls;
    damage_.asked_to_join = true;
    ETCDD_RETURN_IF_ERROR(healing::WriteNote(*fs_, dir_, damage_));
  }
  nlohmann::json body;
  body["former-member"] = base::LogId(damage_.former_id);
  body["peer-urls"] = OwnUrls();
  absl::Status last = absl::UnavailableError("no member answers");
  for (const std::vector<std::string>& urls : damage_.others) {
    const auto reply = peers_.AskNow(urls, Post("/etcdd/replace", body), kJoinTimeout);
    ETCDD_RETURN_IF_ERROR(CheckStop());
    if (!reply.ok()) continue;
    const uint64_t id = reply->status == 200 ? membership::MemberIdFromText(reply->body) : 0;
    if (id != 0) return id;
    last = absl::UnavailableError(reply->body);
  }
  return last;
}

// --- Waiting -------------------------------------------------------------------------------------

absl::Status DaemonHealing::CheckStop(absl::Duration at_most) {
  if (stop_signal_ == 0) stop_signal_ = WaitForStop(at_most);
  return stop_signal_ == 0 ? absl::OkStatus() : absl::CancelledError("asked to stop");
}

absl::Status DaemonHealing::Pause(absl::Duration duration) {
  const absl::Duration end = clock_->Monotonic() + duration;
  while (clock_->Monotonic() < end) {
    ETCDD_RETURN_IF_ERROR(CheckStop());
    loop_.RunTurn(kHealingTurnMax);
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
