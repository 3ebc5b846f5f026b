#include "server/healing/repair.h"

#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/version.h"
#include "server/healing/image_receiver.h"
#include "server/healing/member_log.h"
#include "server/membership/member.h"
#include "snap/db_file.h"

namespace etcdd::healing {
namespace {

using server::Config;
using server::DamagedPart;

// Another member may take at least so long to answer, and an image to grow.
constexpr absl::Duration kAnswerWaitMin = absl::Seconds(5);
constexpr absl::Duration kImageWaitMin = absl::Seconds(30);
// To replace a member is to remove one and to add one.
constexpr int kRequestsToReplace = 2;
constexpr absl::Duration kRetryInterval = absl::Seconds(1);
constexpr absl::Duration kImagePollInterval = absl::Milliseconds(50);
constexpr absl::Duration kComplaintInterval = absl::Seconds(10);

server::PeerRequest Post(std::string path, const nlohmann::json& body) {
  return {"POST", std::move(path), "application/json", body.dump(), {}};
}

void AddNew(const PeerUrls& more, const std::vector<std::string>& own, PeerUrls* urls) {
  for (const std::vector<std::string>& one : more) {
    const bool known = std::find(urls->begin(), urls->end(), one) != urls->end();
    if (!known && one != own) urls->push_back(one);
  }
}

PeerUrls OthersIn(const Config& config) {
  PeerUrls urls;
  for (const server::InitialMember& listed : config.initial_cluster) {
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

class Repairer {
 public:
  Repairer(server::Host& host, const Config& config, Damage damage)
      : host_(host),
        fs_(host.fs()),
        clock_(host.clock()),
        config_(config),
        dir_(config.data_dir, config.wal_dir),
        damage_(std::move(damage)),
        images_(fs_, dir_.SnapDir()) {}
  ~Repairer() { host_.Disconnect(); }

  absl::Status Run();
  DamagedPart part() const { return damage_.part; }

 private:
  absl::Status HealStorage();
  absl::Status HealLog();
  // Adds the other members that older snapshots and the flags name; some may have gone.
  void AddFormerOthers();
  // There is no member to get the state from.
  absl::Status Alone() const;
  absl::Status RemoveStorage();

  // OK once another member's state is on the disk.
  absl::Status ReceiveState(const LogFacts& log);
  void AskForState(const std::vector<std::string>& urls, const LogFacts& log, bool of_leader);
  // Until the image is complete, or nothing of it has come for a while.
  void WaitForState();

  std::vector<std::string> OwnUrls() const;
  // This member as the others list it, if they do; an error when none of them answers.
  absl::StatusOr<std::optional<membership::Member>> FindSelf();
  // Its new id. Unavailable: the others cannot do it now.
  absl::StatusOr<uint64_t> AskToJoin();

  absl::Duration Patience(absl::Duration at_least) const {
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
  Damage damage_;
  snap::DbFiles images_;
  std::optional<ImageReceiver> receiver_;
  std::unique_ptr<base::File> lock_;
  std::string refusal_;     // why another member gave no state, of late
  uint64_t logged_id_ = 0;  // of this member, if the damaged log still has it
};

absl::Status Repairer::Run() {
  ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(fs_, dir_));
  if (lock_ == nullptr) return absl::UnavailableError("another process has the data directory");
  if (damage_.part == DamagedPart::kStorage) {
    absl::Status healed = HealStorage();
    if (server::PartDamagedBy(healed) != DamagedPart::kLog) return healed;
    damage_.part = DamagedPart::kLog;
    absl::StrAppend(&damage_.found, "; ", healed.message());
  }
  return HealLog();
}

void Repairer::AddFormerOthers() {
  const std::vector<std::string> own = UrlTexts(config_.initial_advertise_peer_urls);
  const auto known = MembersInDamagedFiles(fs_, dir_, own, damage_.stored);
  logged_id_ = known.self;
  if (known.others.has_value()) AddNew(*known.others, {}, &damage_.others);
  // After --force-new-cluster the flags may name the members of another cluster.
  const bool known_alone = known.others.has_value() && damage_.others.empty();
  if (!known_alone) AddNew(OthersIn(config_), own, &damage_.others);
}

absl::Status Repairer::Alone() const {
  return absl::FailedPreconditionError(absl::StrCat(
      damage_.found, ". There is no other member to copy the state from. `etcddutl check ",
      dir_.root(), "` lists what is damaged, `etcddutl salvage ", dir_.root(),
      " --to NEW` saves what is whole; or restore a backup"));
}

absl::Status Repairer::RemoveStorage() {
  ETCDD_RETURN_IF_ERROR(server::RemoveBackendDirs(fs_, dir_.SnapDir()));
  return RemoveNote(fs_, dir_);
}

// --- The storage ---------------------------------------------------------------------------------

absl::Status Repairer::HealStorage() {
  ETCDD_ASSIGN_OR_RETURN(const LogFacts log, ReadLogFacts(fs_, dir_));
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
  ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
  ETCDD_RETURN_IF_ERROR(ReceiveState(log));
  const raft::Snapshot& state = *receiver_->received();
  ETCDD_RETURN_IF_ERROR(ContinueLogBehind(fs_, clock_, dir_, state));
  ETCDD_RETURN_IF_ERROR(RemoveStorage());
  ETCDD_LOG(kInfo, "received the state of another member; the damaged storage is removed",
            {{"snapshot-index", state.index}, {"bytes", receiver_->bytes()}});
  return absl::OkStatus();
}

absl::Status Repairer::ReceiveState(const LogFacts& log) {
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  receiver_.emplace(&images_, log.begin_index);
  host_.Connect({log.member_id, log.cluster_id, UrlTexts(config_.initial_advertise_peer_urls),
                 std::string(server::kEtcdVersion)});
  host_.Receive(&*receiver_);
  Complaint complaint(clock_);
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

void Repairer::AskForState(const std::vector<std::string>& urls, const LogFacts& log,
                           bool of_leader) {
  nlohmann::json body;
  body["member"] = base::LogId(log.member_id);
  body["index-min"] = log.begin_index;
  body["of-leader"] = of_leader;
  const auto reply = host_.Ask(urls, Post("/etcdd/image", body), Patience(kAnswerWaitMin));
  if (reply.ok() && reply->status == 202) return WaitForState();
  if (reply.ok() && reply->status == 410) receiver_->OnRemovedByOthers();
  refusal_ = reply.ok() ? absl::StrCat(reply->status, ": ", reply->body)
                        : std::string(reply.status().message());
}

void Repairer::WaitForState() {
  uint64_t bytes = receiver_->bytes();
  absl::Duration grew = clock_.Monotonic();
  const absl::Duration idle_max = Patience(kImageWaitMin);
  while (!receiver_->received().has_value() && clock_.Monotonic() < grew + idle_max) {
    if (!host_.Wait(kImagePollInterval)) return;
    if (receiver_->bytes() == bytes) continue;
    bytes = receiver_->bytes();
    grew = clock_.Monotonic();
  }
}

// --- The log -------------------------------------------------------------------------------------

absl::Status Repairer::HealLog() {
  AddFormerOthers();
  if (damage_.others.empty()) return Alone();
  ETCDD_LOG(kWarn,
            "the log is damaged; this member leaves its cluster and joins it again, since it may "
            "have forgotten what it acknowledged",
            {{"error", damage_.found}});
  // What a start has found, the next one finds again, unless it was a disk that was not mounted.
  if (damage_.found_while_running) ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  Complaint complaint(clock_);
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
  ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
  // The member that these files belonged to is no more.
  for (const std::string& directory : {dir_.WalDir(), dir_.SnapDir()}) {
    const auto names = fs_.List(directory);
    if (absl::IsNotFound(names.status())) continue;
    ETCDD_RETURN_IF_ERROR(names.status());
    for (const std::string& name : *names) {
      ETCDD_RETURN_IF_ERROR(fs_.RemoveTree(base::JoinPath(directory, name)));
    }
    ETCDD_RETURN_IF_ERROR(fs_.SyncDir(directory));
  }
  damage_.cleared = true;
  ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
  ETCDD_LOG(kInfo, "this member joins its cluster again; its old files are removed",
            {{"local-member-id", base::LogId(damage_.new_id)}});
  return absl::OkStatus();
}

std::vector<std::string> Repairer::OwnUrls() const {
  return damage_.own_urls.empty() ? UrlTexts(config_.initial_advertise_peer_urls)
                                  : damage_.own_urls;
}

// The flag for the peer URLs may be left out after the first start, and its default may be the URL
// of another member. So the id counts first, and URLs count only together with the name.
absl::StatusOr<std::optional<membership::Member>> Repairer::FindSelf() {
  std::vector<std::string> own = OwnUrls();
  std::sort(own.begin(), own.end());
  absl::Status last = absl::UnavailableError("no member answers");
  for (const std::vector<std::string>& urls : damage_.others) {
    const auto reply = host_.Ask(urls, {"GET", "/members", {}, {}, {}}, Patience(kAnswerWaitMin));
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

absl::StatusOr<uint64_t> Repairer::AskToJoin() {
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
    ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
  }
  nlohmann::json body;
  body["former-member"] = base::LogId(damage_.former_id);
  body["peer-urls"] = OwnUrls();
  absl::Status last = absl::UnavailableError("no member answers");
  for (const std::vector<std::string>& urls : damage_.others) {
    const auto reply = host_.Ask(urls, Post("/etcdd/replace", body),
                                 config_.timeouts().QuestionWithRequests(kRequestsToReplace));
    ETCDD_RETURN_IF_ERROR(CheckStop());
    if (!reply.ok()) continue;
    const uint64_t id = reply->status == 200 ? membership::MemberIdFromText(reply->body) : 0;
    if (id != 0) return id;
    last = absl::UnavailableError(reply->body);
  }
  return last;
}

}  // namespace

absl::StatusOr<DamagedPart> Repair(server::Host& host, const Config& config, Damage damage) {
  Repairer repairer(host, config, std::move(damage));
  ETCDD_RETURN_IF_ERROR(repairer.Run());
  return repairer.part();
}

}  // namespace etcdd::healing
