#include "server/base/disk/permissions.h"

#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/seccomp.h"

namespace etcdd::base {
namespace {

constexpr char kAclAttribute[] = "system.posix_acl_access";

std::string ReadAcl(int fd) {
  if (!MayCall(SYS_fgetxattr)) return "";
  std::string acl(XATTR_SIZE_MAX, '\0');
  const ssize_t size = fgetxattr(fd, kAclAttribute, acl.data(), acl.size());
  return size < 0 ? "" : acl.substr(0, static_cast<size_t>(size));
}

bool WriteAcl(int fd, const std::string& acl) {
  return MayCall(SYS_fsetxattr) && fsetxattr(fd, kAclAttribute, acl.data(), acl.size(), 0) == 0;
}

bool ChangeOwner(int fd, uid_t owner, gid_t group) {
  return MayCall(SYS_fchown) && fchown(fd, owner, group) == 0;
}

}  // namespace

std::optional<Permissions> PermissionsOf(const File& file) {
  const auto* const real = dynamic_cast<const SystemFile*>(&file);
  struct stat info {};
  if (real == nullptr || fstat(real->descriptor(), &info) != 0) return std::nullopt;
  return Permissions{info.st_uid, info.st_gid, info.st_mode & ACCESSPERMS,
                     ReadAcl(real->descriptor())};
}

absl::Status SetPermissions(File& file, const std::optional<Permissions>& wanted) {
  const auto* const real = dynamic_cast<const SystemFile*>(&file);
  if (real == nullptr || !wanted.has_value()) return absl::OkStatus();
  const int fd = real->descriptor();
  struct stat now {};
  struct stat named {};
  // Root must not give away a file that someone has linked into the directory.
  if (fstat(fd, &now) != 0 || lstat(real->path().c_str(), &named) != 0 ||
      now.st_dev != named.st_dev || now.st_ino != named.st_ino || now.st_nlink != 1) {
    return absl::FailedPreconditionError(
        absl::StrCat(real->path(), " is a link or was moved. Set its owner and mode yourself"));
  }
  std::vector<std::string> failed;
  if (now.st_gid != wanted->group && !ChangeOwner(fd, now.st_uid, wanted->group)) {
    failed.push_back(absl::StrCat("group ", wanted->group));
  } else if (!wanted->acl.empty() && !WriteAcl(fd, wanted->acl)) {
    failed.emplace_back("ACL");
  }
  mode_t mode = wanted->mode | S_IRUSR | S_IWUSR;
  // The group's bits were meant for other users, so this group gets only what everyone has.
  if (!failed.empty()) mode &= S_IRWXU | ((mode & S_IRWXO) << 3) | S_IRWXO;
  const bool has_mode = wanted->acl.empty() && (now.st_mode & ACCESSPERMS) == mode;
  if (!has_mode && !(MayCall(SYS_fchmod) && fchmod(fd, mode) == 0)) failed.emplace_back("mode");
  // The owner comes last, because only the owner may do the steps above.
  if (now.st_uid != wanted->owner && !ChangeOwner(fd, wanted->owner, static_cast<gid_t>(-1))) {
    failed.push_back(absl::StrCat("owner ", wanted->owner));
  }
  if (failed.empty()) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat("cannot set the ", absl::StrJoin(failed, " and the "), " of ", real->path(),
                   ". Set that yourself. To keep it, this user must own the file and be in its "
                   "group, and no seccomp filter may forbid the change"));
}

}  // namespace etcdd::base
