#include "cmd/etcddutl/cluster/machine/file_access.h"

#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <string>
#include <system_error>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

// The tarball's programs load only glibc, and a machine may lack setfacl. So this writes the
// kernel's own format, whose numbers are little-endian.
static_assert(BYTE_ORDER == LITTLE_ENDIAN);
using AclEntry = posix_acl_xattr_entry;

constexpr char kAclAttribute[] = "system.posix_acl_access";
constexpr size_t kAclBytesMax = 1 << 16;
constexpr auto kNoId = static_cast<uint32_t>(ACL_UNDEFINED_ID);

std::vector<AclEntry> AclOf(const std::string& path, mode_t mode) {
  std::string bytes(kAclBytesMax, '\0');
  const ssize_t size = getxattr(path.c_str(), kAclAttribute, bytes.data(), bytes.size());
  constexpr size_t kHeaderBytes = sizeof(posix_acl_xattr_header);
  if (size <= static_cast<ssize_t>(kHeaderBytes)) {
    const auto bits = [mode](int shift) { return static_cast<uint16_t>((mode >> shift) & 7); };
    return {{ACL_USER_OBJ, bits(6), kNoId},
            {ACL_GROUP_OBJ, bits(3), kNoId},
            {ACL_OTHER, bits(0), kNoId}};
  }
  std::vector<AclEntry> entries((static_cast<size_t>(size) - kHeaderBytes) / sizeof(AclEntry));
  std::memcpy(entries.data(), &bytes[kHeaderBytes], entries.size() * sizeof(AclEntry));
  return entries;
}

// The mask limits all groups and named users. Its new bit must reach only this user.
void AddToAcl(uint32_t user, uint16_t permission, mode_t mode, std::vector<AclEntry>& entries) {
  const auto mask = static_cast<uint16_t>((mode >> 3) & 7);
  uint16_t own = permission;
  for (AclEntry& each : entries) {
    if (each.e_tag != ACL_USER_OBJ && each.e_tag != ACL_OTHER) each.e_perm &= mask;
    if (each.e_tag == ACL_USER && each.e_id == user) own |= each.e_perm;
  }
  std::erase_if(entries, [user](const AclEntry& each) {
    return each.e_tag == ACL_MASK || (each.e_tag == ACL_USER && each.e_id == user);
  });
  entries.push_back({ACL_USER, own, user});
  entries.push_back({ACL_MASK, static_cast<uint16_t>(mask | permission), kNoId});
  std::ranges::sort(entries, {},
                    [](const AclEntry& each) { return std::tuple(each.e_tag, each.e_id); });
}

bool Passes(Account account, const std::string& groups, const char* test, const std::string& path) {
  return RunProgram({"setpriv", absl::StrCat("--reuid=", account.user),
                     absl::StrCat("--regid=", account.group),
                     groups.empty() ? "--init-groups"
                                    : "--groups=" + absl::StrReplaceAll(groups, {{" ", ","}}),
                     "test", test, path})
      .ok();
}

bool OwnsDirectoryAbove(Account account, std::filesystem::path path) {
  while (path.has_relative_path()) {
    path = path.parent_path();
    struct stat found {};
    if (stat(path.c_str(), &found) == 0 && found.st_uid == account.user) return true;
  }
  return false;
}

absl::Status Allow(Account account, const std::string& path, uint16_t permission) {
  if (Passes(account, "", permission == ACL_READ ? "-r" : "-x", path)) return absl::OkStatus();
  struct stat found {};
  if (stat(path.c_str(), &found) != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("the settings name ", path, ": ", std::strerror(errno),
                     ". Put that file on the machine, and repeat the command"));
  }
  std::vector<AclEntry> entries = AclOf(path, found.st_mode);
  AddToAcl(account.user, permission, found.st_mode, entries);
  const posix_acl_xattr_header header{POSIX_ACL_XATTR_VERSION};
  std::string bytes(reinterpret_cast<const char*>(&header), sizeof header);
  bytes.append(reinterpret_cast<const char*>(entries.data()), entries.size() * sizeof(AclEntry));
  if (setxattr(path.c_str(), kAclAttribute, bytes.data(), bytes.size(), 0) == 0) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("cannot give the user etcdd access to ", path, ": ", std::strerror(errno),
                   ". Give it access, such as through the file's group, and repeat the command"));
}

}  // namespace

bool CanRead(Account account, const std::string& path, const std::string& groups) {
  return Passes(account, groups, "-r", path);
}

absl::Status AllowPassage(Account account, const std::string& path) {
  if (OwnsDirectoryAbove(account, path)) return absl::OkStatus();
  std::error_code absent;
  // The target of a link has other directories above it.
  for (const std::filesystem::path& each :
       {std::filesystem::weakly_canonical(path, absent), std::filesystem::path(path)}) {
    std::filesystem::path above;
    for (const std::filesystem::path& part : each.parent_path()) {
      above /= part;
      if (!std::filesystem::exists(above, absent)) break;
      ETCDD_RETURN_IF_ERROR(Allow(account, above, ACL_EXECUTE));
    }
  }
  return absl::OkStatus();
}

absl::Status AllowReading(Account account, const std::string& path) {
  if (OwnsDirectoryAbove(account, path) || CanRead(account, path, "")) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(AllowPassage(account, path));
  return Allow(account, path, ACL_READ);
}

}  // namespace etcdd::utl::cluster
