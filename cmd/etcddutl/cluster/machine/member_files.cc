#include "cmd/etcddutl/cluster/machine/member_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "server/backup/interop/import_etcd.h"
#include "server/base/disk/descriptor.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/datadir/set_aside.h"
#include "wal/wal.h"

namespace etcdd::utl::cluster {
namespace {

// The second has the certificates of --auto-tls.
constexpr const char* kMovedFolders[] = {"member", "fixtures"};

server::DataDir DirOf(const MemberPlace& place) {
  return server::DataDir(place.data_dir, place.wal_dir);
}

bool HasDatabaseOfEtcd(const MemberPlace& place) {
  std::error_code absent;
  return std::filesystem::is_regular_file(DirOf(place).EtcdDbFile(), absent);
}

bool IsSameDirectory(const MemberPlace& one, const MemberPlace& other) {
  std::error_code absent;
  return std::filesystem::equivalent(one.data_dir, other.data_dir, absent);
}

// Only what the other server's user owns changes hands. That user can put a link anywhere.
absl::Status ChangeOwnerBelow(const std::string& path, const MemberPlace& from,
                              const MemberPlace& to) {
  constexpr auto kFollow = std::filesystem::directory_options::follow_directory_symlink;
  constexpr int kDepthMax = 8;  // links may form a loop
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(path, kFollow, error), end;
       !error && it != end; it.increment(error)) {
    if (it.depth() == kDepthMax) it.disable_recursion_pending();
    struct stat found {};
    if (stat(it->path().c_str(), &found) != 0 || found.st_uid != from.user) continue;
    // A server that runs may have deleted the file.
    if (chown(it->path().c_str(), to.user, to.group) == 0 || errno == ENOENT) continue;
    return absl::ErrnoToStatus(errno, "cannot change the owner of " + it->path().string());
  }
  if (!error) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("cannot read ", path, ": ", error.message()));
}

// The data directory may hold the operator's own files, such as another program's.
absl::Status ChangeOwner(base::FileSystem& fs, const MemberPlace& from, const MemberPlace& to) {
  for (const std::string& path : {to.data_dir, base::JoinPath(to.data_dir, kMovedFolders[0]),
                                  base::JoinPath(to.data_dir, kMovedFolders[1]), to.wal_dir}) {
    struct stat found {};
    if (path.empty() || stat(path.c_str(), &found) != 0) continue;
    const bool is_named = path == to.data_dir || path == to.wal_dir;
    if ((is_named || found.st_uid == from.user) && chown(path.c_str(), to.user, to.group) != 0) {
      return absl::ErrnoToStatus(errno, "cannot change the owner of " + path);
    }
    if (path != to.data_dir) ETCDD_RETURN_IF_ERROR(ChangeOwnerBelow(path, from, to));
    const base::Descriptor folder(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    // After a power cut, a server must not find files that still have the earlier owner.
    if (folder.get() < 0 || syncfs(folder.get()) != 0) {
      return absl::ErrnoToStatus(errno, "cannot sync " + path);
    }
  }
  return fs.SyncDir(to.data_dir);
}

absl::Status Move(base::FileSystem& fs, const MemberPlace& from, const MemberPlace& to) {
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, to.data_dir));
  for (const char* name : kMovedFolders) {
    const std::string source = base::JoinPath(from.data_dir, name);
    const std::string target = base::JoinPath(to.data_dir, name);
    if (IsSameDirectory(from, to) || !fs.Exists(source)) continue;
    // The rename fails for a target that is not empty.
    ETCDD_RETURN_IF_ERROR(fs.Rename(source, target));
    ETCDD_RETURN_IF_ERROR(fs.SyncDir(to.data_dir));
    ETCDD_RETURN_IF_ERROR(fs.SyncDir(from.data_dir));
  }
  return absl::OkStatus();
}

// Gives the directory the first free name member.replaced.N in `parent`.
absl::Status RenameAside(base::FileSystem& fs, const std::string& path, const std::string& parent) {
  std::string target;
  for (int number = 1; target.empty() || fs.Exists(target); ++number) {
    target = absl::StrCat(parent, "/member.replaced.", number);
  }
  ETCDD_RETURN_IF_ERROR(fs.Rename(path, target));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(parent));
  return fs.SyncDir(base::ParentOf(path));
}

}  // namespace

absl::StatusOr<bool> IsConverted(base::FileSystem& fs, const MemberPlace& etcd,
                                 const MemberPlace& etcdd) {
  // The take-over renames that file when it has all that it needs.
  if (HasDatabaseOfEtcd(etcd) || HasDatabaseOfEtcd(etcdd)) return false;
  if (fs.Exists(DirOf(etcdd).SnapDir()) && wal::Wal::Exists(fs, DirOf(etcdd).WalDir())) return true;
  return absl::FailedPreconditionError(absl::StrCat("the member's data is neither in ",
                                                    etcd.data_dir, " nor in ", etcdd.data_dir,
                                                    ". Check that its disk is mounted"));
}

absl::Status CheckNothingIsInTheWay(base::FileSystem& fs, const MemberPlace& etcd,
                                    const MemberPlace& etcdd) {
  for (const char* name : kMovedFolders) {
    const std::string target = base::JoinPath(etcdd.data_dir, name);
    if (IsSameDirectory(etcd, etcdd) || !fs.Exists(base::JoinPath(etcd.data_dir, name)) ||
        fs.List(target).value_or(std::vector<std::string>()).empty()) {
      continue;
    }
    return absl::FailedPreconditionError(
        absl::StrCat(target, " has files of an earlier member. Move it away"));
  }
  return absl::OkStatus();
}

absl::Status GiveToEtcdd(base::FileSystem& fs, const MemberPlace& etcd, const MemberPlace& etcdd) {
  ETCDD_RETURN_IF_ERROR(Move(fs, etcd, etcdd));
  return ChangeOwner(fs, etcd, etcdd);
}

absl::Status GiveToEtcd(base::FileSystem& fs, const MemberPlace& etcd, const MemberPlace& etcdd) {
  // If etcd still has its data, what lies in etcdd's directory is not that member's.
  if (!HasDatabaseOfEtcd(etcd)) {
    ETCDD_RETURN_IF_ERROR(Move(fs, etcdd, etcd));
  } else if (const std::string from = base::JoinPath(etcdd.data_dir, kMovedFolders[1]),
             to = base::JoinPath(etcd.data_dir, kMovedFolders[1]);
             fs.Exists(from) && !fs.Exists(to)) {
    ETCDD_RETURN_IF_ERROR(fs.Rename(from, to));
  }
  return ChangeOwner(fs, etcdd, etcd);
}

absl::Status SetAsideForEtcd(base::FileSystem& fs, const MemberPlace& etcd,
                             const MemberPlace& etcdd) {
  const server::DataDir dir = DirOf(etcdd);
  if (fs.Exists(dir.MemberDir())) {
    ETCDD_RETURN_IF_ERROR(server::SetAsideMember(fs, dir).status());
    if (const std::string kept = backup::KeptMemberDir(fs, dir); fs.Exists(kept)) {
      // A rename works only within a volume.
      const std::string parent = base::ParentOf(kept);
      const bool can_leave = parent == dir.MemberDir() && !base::IsVolume(fs, parent);
      ETCDD_RETURN_IF_ERROR(RenameAside(fs, kept, can_leave ? dir.root() : parent));
    }
    ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs, dir.LockFile()));
    // Each stays if it is a volume, or has files of the operator.
    for (const char* name : {"snap", "wal"}) rmdir(base::JoinPath(dir.MemberDir(), name).c_str());
  }
  // What is left is the operator's, or was set aside earlier. It must not move to etcd's directory.
  if (!IsSameDirectory(etcd, etcdd) && fs.Exists(dir.MemberDir()) &&
      rmdir(dir.MemberDir().c_str()) != 0) {
    ETCDD_RETURN_IF_ERROR(RenameAside(fs, dir.MemberDir(), dir.root()));
  }
  // The operator may have moved etcdd's WAL since the switch.
  if (fs.Exists(DirOf(etcd).EtcdDbFile()) || fs.Exists(DirOf(etcd).VersionFile()) ||
      wal::Wal::Exists(fs, DirOf(etcd).WalDir())) {
    return absl::FailedPreconditionError(absl::StrCat("etcd must join without data, but ",
                                                      etcd.data_dir, " or ", DirOf(etcd).WalDir(),
                                                      " has some. Move it away"));
  }
  return fs.SyncDir(dir.root());
}

}  // namespace etcdd::utl::cluster
