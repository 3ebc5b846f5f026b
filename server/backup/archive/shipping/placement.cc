#include "server/backup/archive/shipping/placement.h"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#include <optional>
#include <set>

#include "absl/strings/str_cat.h"

namespace etcdd::archive {
namespace {

struct Inode {
  dev_t device = 0;
  ino_t number = 0;

  bool operator==(const Inode&) const = default;
};

std::optional<Inode> InodeOf(const std::string& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return std::nullopt;
  return Inode{info.st_dev, info.st_ino};
}

// The disk's folder in sysfs; nullopt unless `device` is a partition.
std::optional<Inode> DiskOfPartition(dev_t device) {
  const std::string folder = absl::StrCat("/sys/dev/block/", major(device), ":", minor(device));
  return InodeOf(folder + "/partition").has_value() ? InodeOf(folder + "/..") : std::nullopt;
}

// Any other file system may be a share.
bool IsLocal(const std::string& path) {
  constexpr int64_t kZfsMagic = 0x2fc12fc1;
  const std::set<int64_t> local = {EXT4_SUPER_MAGIC,     XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,
                                   F2FS_SUPER_MAGIC,     kZfsMagic,       MSDOS_SUPER_MAGIC,
                                   EXFAT_SUPER_MAGIC,    TMPFS_MAGIC,     RAMFS_MAGIC,
                                   OVERLAYFS_SUPER_MAGIC};
  struct statfs info {};
  return statfs(path.c_str(), &info) == 0 && local.contains(info.f_type);
}

// Each subvolume has a device number of its own. The kernel mixes the subvolume's id only into the
// second word of the file system's id.
bool ShareBtrfs(const std::string& one, const std::string& other) {
  struct statfs first {};
  struct statfs second {};
  return statfs(one.c_str(), &first) == 0 && statfs(other.c_str(), &second) == 0 &&
         first.f_type == BTRFS_SUPER_MAGIC && second.f_type == BTRFS_SUPER_MAGIC &&
         first.f_fsid.__val[0] == second.f_fsid.__val[0];
}

}  // namespace

Placement PlacementOf(const std::string& archive_dir, const std::string& member_dir) {
  const std::optional<Inode> member = InodeOf(member_dir);
  std::optional<Inode> folder = InodeOf(archive_dir);
  if (!member.has_value() || !folder.has_value()) return Placement::kApart;
  if (folder->device != member->device) {
    if (ShareBtrfs(archive_dir, member_dir)) return Placement::kSameDisk;
    const std::optional<Inode> disk = DiskOfPartition(folder->device);
    if (disk.has_value() && disk == DiskOfPartition(member->device)) return Placement::kSameDisk;
    return IsLocal(archive_dir) ? Placement::kSameMachine : Placement::kApart;
  }
  for (std::string path = archive_dir + "/.."; folder != member; path += "/..") {
    const std::optional<Inode> parent = InodeOf(path);
    if (!parent.has_value() || parent == folder) return Placement::kSameDisk;
    folder = parent;
  }
  return Placement::kInside;
}

}  // namespace etcdd::archive
