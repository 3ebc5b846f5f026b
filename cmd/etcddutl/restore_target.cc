#include "cmd/etcddutl/restore_target.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <vector>

#include "absl/strings/str_cat.h"
#include "server/backup/data_dir_draft.h"
#include "server/base/disk/directories.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/own_dir.h"
#include "server/datadir/set_aside.h"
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

}  // namespace

absl::StatusOr<std::string> RestoreInto(
    const RestoreFlags& flags,
    absl::FunctionRef<absl::Status(base::FileSystem&, const server::DataDir&)> make) {
  const server::DataDir target(flags.DataDirOrDefault(), flags.wal_dir);
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(target));
  const bool existed = fs->Exists(target.root());
  const bool has_member = fs->Exists(target.MemberDir()) || wal::Wal::Exists(*fs, target.WalDir());
  const bool replaces = has_member && flags.set_aside_old_data;
  if (const absl::Status free = backup::CheckFree(*fs, "data-dir", target);
      !free.ok() && !replaces) {
    if (!has_member) return free;
    return absl::FailedPreconditionError(
        absl::StrCat(free.message(), ". --set-aside-old-data moves a stopped member's files"));
  }
  if (flags.is_for_service && geteuid() == 0) ETCDD_RETURN_IF_ERROR(GiveToService(*fs, target));
  const auto make_in = [&](const server::DataDir& dir) { return make(*fs, dir); };
  absl::StatusOr<std::string> aside = std::string();
  if (replaces) {
    aside = server::ReplaceMember(*fs, target, make_in);
  } else if (const absl::Status made = make_in(target); !made.ok()) {
    aside = made;
  }
  if (aside.ok()) server::WarnIfOwnedByRoot(target);
  if (!aside.ok() && !existed) rmdir(target.root().c_str());
  return aside;
}

}  // namespace etcdd::utl
