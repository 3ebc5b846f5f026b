#include "server/lifecycle/repair/rejoin.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/lifecycle/repair/log_rate_limiter.h"
#include "server/lifecycle/repair/member_log.h"
#include "server/lifecycle/repair/owner.h"
#include "server/member/replacement.h"
#include "server/start/bootstrap_id_file.h"
#include "server/start/damage.h"
#include "server/start/join.h"
#include "wal/wal.h"

namespace etcdd::repair {
namespace {

// To replace a member is to remove one and to add one.
constexpr int kRequestsToReplace = 2;

std::string HowToAdd(const server::Config& config) {
  return absl::StrCat(
      "move ", config.data_dir, config.wal_dir.empty() ? "" : " and ", config.wal_dir,
      " away, run `etcdctl member add ", config.name,
      " --peer-urls=", absl::StrJoin(UrlTexts(config.initial_advertise_peer_urls), ","),
      "`, and start the member with the variables that it prints");
}

class Leaver {
 public:
  Leaver(server::Host& host, const server::Config& config, Damage damage)
      : host_(host),
        fs_(host.fs()),
        config_(config),
        dir_(config.data_dir, config.wal_dir),
        damage_(std::move(damage)) {}

  absl::Status Run() {
    ETCDD_RETURN_IF_ERROR(damage_.new_id == 0 ? GetNewId() : CheckNewId());
    ETCDD_RETURN_IF_ERROR(RemoveFiles());
    damage_.cleared = true;
    ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
    ETCDD_LOG(kInfo, "this member joins its cluster again; its old files are removed",
              {{"local-member-id", base::LogId(damage_.new_id)}});
    return absl::OkStatus();
  }

 private:
  absl::Status Refusal(absl::string_view why, absl::string_view remedy) const {
    return absl::FailedPreconditionError(absl::StrCat(damage_.found, ". ", why, ". ", remedy));
  }

  // Who this member is, if its files prove both that and the damage.
  absl::StatusOr<Owner> CheckFiles() const {
    ETCDD_ASSIGN_OR_RETURN(const std::optional<Owner> owner, FindOwner(fs_, dir_));
    const absl::Status log = CheckLogAgain(fs_, dir_, damage_);
    if (log.ok())
      return Refusal("The log is whole when it is read again", "Start the member again");
    if (!server::PartDamagedBy(log).has_value()) return log;
    if (!wal::Wal::Exists(fs_, dir_.WalDir())) {
      return Refusal(
          absl::StrCat("If the disk of ", dir_.WalDir(), " is not mounted, or --wal-dir is wrong, ",
                       "mend that and start the member again: nothing was changed"),
          HowToReplace(config_, owner.has_value() ? owner->member_id : 0));
    }
    if (!owner.has_value()) {
      return Refusal("No readable file says which member this is", HowToReplace(config_, 0));
    }
    const std::string& last_dir = owner->place.data_dir;
    if (!last_dir.empty() && last_dir != host_.Locate(dir_.root()).path) {
      return Refusal(absl::StrCat("This may be a copy: member ", base::LogId(owner->member_id),
                                  " last ran in ", last_dir),
                     absl::StrCat("If you have moved the directory, run `rm ", OwnerPath(dir_),
                                  "` and start the member again"));
    }
    const absl::Status place = CheckLogPlace(host_, dir_, *owner);
    if (!place.ok()) return Refusal("Nothing was changed", place.message());
    return *owner;
  }

  absl::Status GetNewId() {
    ETCDD_ASSIGN_OR_RETURN(const Owner owner, CheckFiles());
    damage_.member_id = owner.member_id;
    damage_.cluster_id = owner.cluster_id;
    ETCDD_LOG(kWarn,
              "the log is damaged; this member leaves its cluster and joins it again, since it may "
              "have forgotten what it acknowledged",
              {{"error", damage_.found}});
    if (damage_.found_while_running) ETCDD_RETURN_IF_ERROR(WriteNote(fs_, dir_, damage_));
    ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
    ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, owner.cluster_id, owner.member_id));
    const std::string token = AnswerWithToken(host_);
    LogRateLimiter log_limiter(host_.clock());
    while (true) {
      const absl::StatusOr<server::Successor> successor =
          AskOthers({owner.cluster_id, owner.member_id, damage_.applied_index, token});
      if (successor.ok()) {
        damage_.new_id = successor->id;
        // A learner of an unfinished repair had a vote, or had none, before that.
        if (!damage_.stays_learner.has_value()) damage_.stays_learner = successor->was_learner;
        return WriteNote(fs_, dir_, damage_);
      }
      if (!absl::IsUnavailable(successor.status())) return successor.status();
      if (log_limiter.IsDue()) {
        ETCDD_LOG(kWarn, "the other members cannot add this member again now; trying again",
                  {base::LogField(successor.status())});
      }
      if (!host_.Wait(kRetryInterval)) return absl::CancelledError("asked to stop");
      // The operator may have put the right files in place meanwhile.
      ETCDD_ASSIGN_OR_RETURN(const Owner present, CheckFiles());
      if (present.member_id != owner.member_id || present.cluster_id != owner.cluster_id) {
        return Refusal("The files were exchanged meanwhile", "Start the member again");
      }
    }
  }

  // Asks all, since one may know more than another. Unavailable: worth another try.
  absl::StatusOr<server::Successor> AskOthers(const server::ReplacementRequest& request) {
    absl::Status refused;
    std::vector<std::string> reasons;
    size_t unable = 0;
    for (const std::vector<std::string>& urls : damage_.others) {
      const auto reply = host_.Ask(urls, server::ReplacementQuestion(request),
                                   config_.timeouts().QuestionWithRequests(kRequestsToReplace));
      if (!host_.Wait(absl::ZeroDuration())) return absl::CancelledError("asked to stop");
      absl::StatusOr<server::Successor> answer = absl::UnavailableError("no answer");
      if (reply.ok()) answer = server::ParseReplacementReply(*reply);
      // A member of another cluster or history can never help.
      if (absl::IsFailedPrecondition(reply.status())) {
        answer = absl::UnimplementedError(reply.status().message());
      }
      if (answer.ok()) return answer;
      reasons.push_back(absl::StrCat(absl::StrJoin(urls, ","), ": ", answer.status().message()));
      if (absl::IsUnimplemented(answer.status())) {
        ++unable;
      } else if (!absl::IsUnavailable(answer.status())) {
        refused.Update(answer.status());
      }
    }
    const std::string all = absl::StrJoin(reasons, "; ");
    if (unable == damage_.others.size()) {
      return Refusal(absl::StrCat("No other member can replace this one (", all, ")"),
                     HowToReplace(config_, request.member_id));
    }
    if (refused.ok()) return absl::UnavailableError(all);
    const std::string why = absl::StrCat("It is not repaired: ", refused.message());
    if (absl::IsNotFound(refused)) {
      return Refusal(why, absl::StrCat("To add it again, ", HowToAdd(config_)));
    }
    if (absl::IsAlreadyExists(refused)) {
      return Refusal(why,
                     absl::StrCat(dir_.root(),
                                  " is a copy; do not start it. If the member's own directory is "
                                  "lost, use `etcdctl member remove` and `etcdctl member add`"));
    }
    return Refusal(why, HowToReplace(config_, request.member_id));
  }

  // The note says that the others have given a new id; it may be old, or lie beside other files.
  absl::Status CheckNewId() {
    ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
    ETCDD_ASSIGN_OR_RETURN(const auto cluster, FindClusterAgain(host_, config_, damage_));
    ETCDD_ASSIGN_OR_RETURN(const std::optional<Owner> owner, FindOwner(fs_, dir_));
    if (!owner.has_value()) return absl::OkStatus();
    const bool listed =
        std::ranges::count(cluster.members, owner->member_id, &membership::Member::id) > 0;
    if (!listed && owner->cluster_id == cluster.cluster_id) return absl::OkStatus();
    return Refusal(absl::StrCat("The files are of member ", base::LogId(owner->member_id),
                                ", which no repair has replaced"),
                   absl::StrCat("Run `rm ", NotePath(dir_), "` and start the member again"));
  }

  absl::Status RemoveFiles() {
    ETCDD_CHECK(damage_.new_id != 0);
    ETCDD_CHECK(damage_.new_id != damage_.member_id);
    ETCDD_ASSIGN_OR_RETURN(const auto names, WalFiles(fs_, dir_));
    for (const std::string& name : names) {
      ETCDD_RETURN_IF_ERROR(fs_.RemoveTree(base::JoinPath(dir_.WalDir(), name)));
    }
    if (fs_.Exists(dir_.WalDir())) ETCDD_RETURN_IF_ERROR(fs_.SyncDir(dir_.WalDir()));
    ETCDD_RETURN_IF_ERROR(server::RemoveBackendDirs(fs_, dir_.SnapDir()));
    return base::RemoveContents(fs_, dir_.SnapDir());
  }

  server::Host& host_;
  base::FileSystem& fs_;
  const server::Config& config_;
  const server::DataDir dir_;
  Damage damage_;
};

}  // namespace

absl::Status LeaveCluster(server::Host& host, const server::Config& config, Damage damage) {
  return Leaver(host, config, std::move(damage)).Run();
}

absl::StatusOr<server::JoinedCluster> FindClusterAgain(server::Host& host,
                                                       const server::Config& config,
                                                       const Damage& damage) {
  const std::string name = absl::StrCat("member ", base::LogId(damage.new_id));
  if (config.force_new_cluster) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a repair has made this ", name, ", which has no data yet. Start it without ",
        "--force-new-cluster. If the majority is lost, give that flag to another member"));
  }
  // A URL may have gone to a member of another cluster, which knows nothing of this one.
  const auto ask_anyone = absl::bind_front(&server::Host::Ask, &host);
  const auto ask = server::InCluster(damage.cluster_id, ask_anyone);
  std::vector<std::string> urls;
  for (const auto& one : damage.others) urls.insert(urls.end(), one.begin(), one.end());
  absl::StatusOr<server::JoinedCluster> cluster;
  LogRateLimiter log_limiter(host.clock());
  while (true) {
    cluster = server::JoinAgain(urls, damage.new_id, config.timeouts(), ask);
    if (!absl::IsUnavailable(cluster.status())) break;
    if (log_limiter.IsDue()) {
      ETCDD_LOG(kWarn, "this member cannot find its cluster to join it again; trying again",
                {{"peer-urls", urls}, base::LogField(cluster.status())});
    }
    if (!host.Wait(kRetryInterval)) return absl::CancelledError("asked to stop");
  }
  if (!cluster.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("a repair has made this ", name, ", which has been permanently removed from ",
                     "the cluster. To add it again, ", HowToAdd(config)));
  }
  const auto self = std::ranges::find(cluster->members, damage.new_id, &membership::Member::id);
  if (self->client_urls.empty()) return cluster;
  return absl::FailedPreconditionError(
      absl::StrCat(name, " has run with other files than those in ", config.data_dir,
                   ". If this is a copy, do not start it. ", HowToReplace(config, damage.new_id)));
}

std::string AnswerWithToken(server::Host& host) {
  std::string token =
      absl::StrCat(server::kRepairTokenPrefix, absl::ToUnixNanos(host.clock().Wall()), "-",
                   absl::ToInt64Nanoseconds(host.clock().Monotonic()));
  host.RefuseWith(token);
  return token;
}

absl::StatusOr<std::vector<std::string>> WalFiles(base::FileSystem& fs,
                                                  const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<std::string> names, base::Contents(fs, dir.WalDir()));
  std::erase_if(names, [](const std::string& name) {
    return !name.ends_with(".wal") && !name.ends_with(".wal.broken") && !name.ends_with(".tmp");
  });
  return names;
}

std::string HowToReplace(const server::Config& config, uint64_t id) {
  return absl::StrCat("To replace the member, run `etcdctl member remove ",
                      id == 0 ? "ID` (see `etcdctl member list`)" : base::LogId(id) + "`", ", ",
                      HowToAdd(config));
}

}  // namespace etcdd::repair
