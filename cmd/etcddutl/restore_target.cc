#include "cmd/etcddutl/restore_target.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/scratch_dir.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/check_dir.h"
#include "server/backup/data_dir_draft.h"
#include "server/backup/replay/next_revision.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/own_dir.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "wal/wal.h"

namespace etcdd::utl {
namespace {

// Of etcdd.service.
constexpr char kServiceUser[] = "etcdd";

// Gives the directories that are new or root's to the data directory's owner, or to the service's
// user if that is root. What root then makes in them gets the same owner (held_paths.h).
absl::Status GiveToService(base::FileSystem& fs, const server::DataDir& dir) {
  struct stat owner {};
  if (stat(dir.root().c_str(), &owner) != 0 || owner.st_uid == 0) {
    const passwd* const user = getpwnam(kServiceUser);
    if (user == nullptr) return absl::OkStatus();
    owner.st_uid = user->pw_uid;
    owner.st_gid = user->pw_gid;
  }
  std::vector<std::string> paths = {dir.root(),
                                    dir.MemberDir(),
                                    dir.LockFile(),
                                    dir.SnapDir(),
                                    server::BackendHome(fs, dir.SnapDir()),
                                    base::WithoutLastSlashes(dir.WalDir())};
  for (const std::string& top : {dir.root(), base::WithoutLastSlashes(dir.WalDir())}) {
    if (top.starts_with(dir.root() + "/member/")) continue;
    for (std::string path = top; !fs.Exists(path); path = base::ParentOf(path)) {
      paths.push_back(path);
    }
    ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, top));
  }
  for (const std::string& path : paths) {
    struct stat info {};
    if (lstat(path.c_str(), &info) != 0) continue;
    const bool is_link = S_ISLNK(info.st_mode);
    if (is_link && info.st_uid != 0) break;  // another user's link may lead anywhere
    if (stat(path.c_str(), &info) != 0 || info.st_uid != 0) continue;
    // Root in a container may lack the right. WarnIfOwnedByRoot then names the command to run.
    if ((is_link ? chown : lchown)(path.c_str(), owner.st_uid, owner.st_gid) != 0) break;
  }
  return absl::OkStatus();
}

// Whether the restore replaces a member. An error: something is in its way.
absl::StatusOr<bool> ReplacesMember(base::FileSystem& fs, const server::DataDir& target,
                                    const RestoreFlags& flags) {
  const bool has_member = fs.Exists(target.MemberDir()) || wal::Wal::Exists(fs, target.WalDir());
  if (has_member && flags.set_aside_old_data) return true;
  const absl::Status free = backup::CheckFree(fs, "data-dir", target);
  if (free.ok()) return false;
  if (!has_member) return free;
  return absl::FailedPreconditionError(
      absl::StrCat(free.message(), ". --set-aside-old-data moves a stopped member's files"));
}

}  // namespace

std::string RaiseStep(int64_t raise_to) {
  if (raise_to == 0) return "Keep the revision, so clients that watch or cache may keep stale data";
  return absl::StrCat("Bump the revision to ", raise_to, ", and drop the history before it");
}

absl::Status ApproveRestore(const std::string& state, std::vector<std::string> steps,
                            const RestoreFlags& flags) {
  base::FileSystem& fs = *ThisMachine().fs;
  const server::DataDir target(flags.DataDirOrDefault(), flags.wal_dir);
  ETCDD_ASSIGN_OR_RETURN(const bool replaces, ReplacesMember(fs, target, flags));
  steps.insert(steps.begin(),
               {absl::StrCat("Restore ", state, " to ", target.root()),
                absl::StrCat("Make ", flags.name,
                             " a member of a new cluster, which lacks all later writes")});
  if (replaces) steps.emplace_back("Move the old data to member.replaced.N");
  if (flags.IsDryRun()) {
    std::fputs(PlanText(steps).c_str(), stderr);
    return absl::OkStatus();
  }
  // This spares the operator a question about a running member.
  if (replaces && absl::IsFailedPrecondition(backup::LockUnused(fs, target).status())) {
    return absl::FailedPreconditionError(
        absl::StrCat("another process uses ", target.root(), " or its WAL: stop the member first"));
  }
  if (replaces && flags.asks && !flags.yes) return Confirm(steps, /*yes=*/false);
  if (flags.asks) std::fputs(PlanText(steps).c_str(), stderr);
  return absl::OkStatus();
}

replay::DiskRevisions OldRevisions(const RestoreFlags& flags) {
  replay::ReplayOptions place;
  place.fs = ThisMachine().fs;
  return replay::ReadDiskRevisions(place, server::DataDir(flags.DataDirOrDefault(), flags.wal_dir));
}

absl::StatusOr<std::string> RestoreInto(
    const RestoreFlags& flags,
    absl::FunctionRef<absl::Status(base::FileSystem&, const server::DataDir&)> make) {
  if (flags.IsDryRun()) {
    ETCDD_ASSIGN_OR_RETURN(const auto scratch, ScratchDir::Make(flags.scratch_parent));
    ETCDD_RETURN_IF_ERROR(make(*ThisMachine().fs, server::DataDir(scratch->PathOf("data"))));
    return std::string();
  }
  const server::DataDir target(flags.DataDirOrDefault(), flags.wal_dir);
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(target));
  const bool existed = fs->Exists(target.root());
  ETCDD_ASSIGN_OR_RETURN(const bool replaces, ReplacesMember(*fs, target, flags));
  if (flags.is_for_service && geteuid() == 0) ETCDD_RETURN_IF_ERROR(GiveToService(*fs, target));
  const auto make_in = [&](const server::DataDir& dir) { return make(*fs, dir); };
  absl::StatusOr<std::string> aside = std::string();
  if (replaces) {
    ETCDD_CHECK(flags.set_aside_old_data);
    aside = server::ReplaceMember(*fs, target, make_in);
  } else if (const absl::Status made = make_in(target); !made.ok()) {
    aside = made;
  }
  if (aside.ok()) server::WarnIfOwnedByRoot(target);
  if (!aside.ok() && !existed) rmdir(target.root().c_str());
  return aside;
}

absl::StatusOr<std::string> RestoreFileInto(const RestoreFlags& flags,
                                            const backup::RestoreOptions& options,
                                            const backup::Progress& progress) {
  return RestoreInto(flags, [&](base::FileSystem& fs, const server::DataDir& dir) {
    backup::Offline offline = ThisMachine();
    offline.fs = &fs;
    offline.progress = progress;
    return backup::Restore(offline, options, dir);
  });
}

std::string RestoreResult::FlagsForOthers() const {
  return absl::StrCat(state_flags,
                      raise_to == 0 ? "--keep-revision" : absl::StrCat("--raise-to ", raise_to),
                      members.flag.empty() ? "" : " ", members.flag);
}

std::string RestoreResult::Text(const RestoreFlags& flags) const {
  std::string text =
      absl::StrCat(flags.IsDryRun() ? "would restore " : "restored ", ForTerminal(state), " to ",
                   ForTerminal(file.empty() ? flags.DataDirOrDefault() : file), "\n", checks);
  if (flags.IsDryRun()) {
    return absl::StrCat(text, "the members would be ", ForTerminal(members.list),
                        "\nnothing was changed\n");
  }
  if (raise_to != 0) {
    absl::StrAppend(&text, "the revision is raised to ", raise_to, " and marked compacted\n");
  }
  if (!file.empty()) return text;
  if (raise_to == 0)
    absl::StrAppend(&text, "the revision is kept, so ", server::kRestartClients, "\n");
  if (!aside.empty()) absl::StrAppend(&text, "the old data is in ", ForTerminal(aside), "\n");
  if (flags.is_for_service) {
    absl::StrAppend(&text, "the members are ", ForTerminal(members.list), "\n");
  }
  return absl::StrCat(text, "restore the other members with: ", ForTerminal(FlagsForOthers()),
                      "\n");
}

}  // namespace etcdd::utl
