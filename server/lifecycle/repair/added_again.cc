#include "server/lifecycle/repair/added_again.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/aside_dir.h"
#include "server/config/restored_mark.h"
#include "server/lifecycle/repair/log_rate_limiter.h"
#include "server/lifecycle/repair/owner.h"
#include "server/lifecycle/repair/rejoin.h"
#include "server/member/replacement.h"
#include "server/start/bootstrap_id_file.h"
#include "server/start/join.h"

namespace etcdd::repair {
namespace {

// The name of a new pod may need some time to resolve to its address.
constexpr absl::Duration kOwnUrlWaitMax = absl::Seconds(30);

// A copy of the directory must not take the id that is meant for another process.
absl::Status CheckAnswersAtOwnUrls(server::Host& host, const server::Config& config) {
  const std::string token = AnswerWithToken(host);
  const absl::Duration end = host.clock().Monotonic() + kOwnUrlWaitMax;
  do {
    const auto reply =
        host.Ask(UrlTexts(config.initial_advertise_peer_urls),
                 {"GET", server::kIdentityPath, {}, {}, {}}, config.timeouts().Question());
    if (reply.ok() && absl::StripAsciiWhitespace(reply->body) == token) return absl::OkStatus();
  } while (host.clock().Monotonic() < end && host.Wait(kRetryInterval));
  return absl::FailedPreconditionError(
      "this process is not reached at its peer URLs. If it is the member that was added, start it "
      "with an empty data directory");
}

absl::Status ConfirmAddedAgain(server::Host& host, const server::Config& config,
                               const Damage& damage) {
  ETCDD_RETURN_IF_ERROR(host.Listen(config));
  // Only the cluster of these files can confirm it: a restored or forced one may lack their writes.
  const server::DataDir dir(config.data_dir, config.wal_dir);
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host, dir, damage.cluster_id, damage.member_id));
  ETCDD_RETURN_IF_ERROR(FindNewMembership(host, config, damage).status());
  const std::string mark = server::RestoredMarkPath(dir);
  if (host.fs().Exists(mark)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "its data was restored and has not served yet. To set it aside, run `rm ", mark, "`"));
  }
  if (!config.auto_repair) {
    return absl::FailedPreconditionError("to set its old data aside, give --auto-repair=true");
  }
  return CheckAnswersAtOwnUrls(host, config);
}

absl::Status MoveMemberFiles(base::FileSystem& fs, const server::DataDir& dir,
                             const std::string& aside) {
  const std::string snap = base::JoinPath(aside, "snap");
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, aside));
  ETCDD_ASSIGN_OR_RETURN(const std::string version, base::ReadFile(fs, dir.VersionFile()));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, base::JoinPath(aside, "etcdd.version"), version));
  // The operator may keep other files on the WAL's disk, and the next copy replaces this one.
  const std::string wal = base::JoinPath(aside, "wal");
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, wal));
  ETCDD_ASSIGN_OR_RETURN(const auto names, WalFiles(fs, dir));
  for (const std::string& name : names) {
    ETCDD_RETURN_IF_ERROR(
        base::MoveFile(fs, base::JoinPath(dir.WalDir(), name), base::JoinPath(wal, name)));
  }
  if (fs.Exists(dir.WalDir())) ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.WalDir()));
  const std::string home = server::BackendHome(fs, dir.SnapDir());
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, home, snap + home.substr(dir.SnapDir().size())));
  return base::MoveContents(fs, dir.SnapDir(), snap);
}

}  // namespace

bool SaysRemoved(const absl::Status& status) {
  return absl::StrContains(status.message(), "has been permanently removed from the cluster");
}

absl::StatusOr<bool> SetAsideIfAddedAgain(server::Host& host, const server::Config& config,
                                          Damage damage) {
  base::FileSystem& fs = host.fs();
  const server::DataDir dir(config.data_dir, config.wal_dir);
  if (!damage.added_again) {
    ETCDD_ASSIGN_OR_RETURN(const std::optional<Owner> owner, FindOwner(fs, dir));
    if (owner.has_value()) {
      damage.member_id = owner->member_id;
      damage.cluster_id = owner->cluster_id;
    }
    if (const absl::Status added = ConfirmAddedAgain(host, config, damage); !added.ok()) {
      if (absl::IsNotFound(added)) return false;
      ETCDD_LOG(kWarn, "this member was added again, but cannot join", {base::LogField(added)});
      return false;
    }
    // The note says that whatever is set aside belongs to this copy, so the older one goes first.
    const std::string older = AsideDir(fs, dir, server::kRemovedMemberName);
    ETCDD_RETURN_IF_ERROR(fs.RemoveTree(older));
    ETCDD_RETURN_IF_ERROR(fs.SyncDir(base::ParentOf(older)));
    damage.part = server::DamagedPart::kLog;
    damage.stays_learner.reset();
    damage.new_id = 0;  // the operator may remove and add the member once more before it has joined
    damage.cleared = false;
    damage.added_again = true;
    ETCDD_RETURN_IF_ERROR(WriteNote(fs, dir, damage));
  }
  const std::string aside = AsideDir(fs, dir, server::kRemovedMemberName);
  ETCDD_RETURN_IF_ERROR(MoveMemberFiles(fs, dir, aside));
  damage.cleared = true;
  ETCDD_RETURN_IF_ERROR(WriteNote(fs, dir, damage));
  ETCDD_LOG(kWarn, "this member was removed and added again; its old data is set aside",
            {{"former-member-id", base::LogId(damage.member_id)}, {"path", aside}});
  return true;
}

absl::StatusOr<server::JoinedCluster> FindNewMembership(server::Host& host,
                                                        const server::Config& config,
                                                        const Damage& damage) {
  const auto ask_anyone = absl::bind_front(&server::Host::Ask, &host);
  const auto ask = server::InCluster(damage.cluster_id, ask_anyone);
  const std::vector<std::string> own = UrlTexts(config.initial_advertise_peer_urls);
  std::vector<std::vector<std::string>> peers = damage.others;
  for (const membership::Member& other : server::OtherMembers(config)) {
    if (std::ranges::count(peers, other.peer_urls) == 0) peers.push_back(other.peer_urls);
  }
  absl::StatusOr<server::JoinedCluster> joined = absl::NotFoundError(absl::StrCat(
      "no member of cluster ", base::LogId(damage.cluster_id), " lists a new member at ",
      absl::StrJoin(own, ","), ". Start the other members, and see `etcdctl member list`"));
  for (const std::vector<std::string>& urls : peers) {
    if (!host.Wait(absl::ZeroDuration())) break;
    const auto reply = ask(urls, {"GET", "/members", {}, {}, {}}, config.timeouts().Question());
    if (!reply.ok() || membership::MemberIdFromText(reply->cluster_id) != damage.cluster_id)
      continue;
    const auto members = membership::MembersFromJson(reply->body);
    if (!members.ok() ||
        std::ranges::count(*members, damage.member_id, &membership::Member::id) > 0) {
      continue;
    }
    const auto self = std::ranges::find_if(*members, [&](const membership::Member& one) {
      return one.client_urls.empty() &&
             (std::ranges::is_permutation(one.peer_urls, own) || host.SameUrls(one.peer_urls, own));
    });
    if (self == members->end()) continue;
    // --initial-cluster may be as old as the cluster. This is what `member add` prints.
    server::Config joining = config;
    joining.initial_cluster.clear();
    for (const membership::Member& one : *members) {
      ETCDD_ASSIGN_OR_RETURN(auto at, server::ParseUrlList(absl::StrJoin(one.peer_urls, ",")));
      joining.initial_cluster.push_back(
          {one.id == self->id ? config.name : base::LogId(one.id), std::move(at)});
    }
    joined = server::JoinCluster(joining, ask, absl::bind_front(&server::Host::SameUrls, &host));
    if (!joined.ok()) continue;
    if (joined->member_id == self->id) break;
    joined = absl::UnavailableError("the peers list different members; start this one again");
  }
  return joined;
}

}  // namespace etcdd::repair
