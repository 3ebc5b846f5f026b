#include "server/backup/archive/shipping/placement.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <optional>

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

}  // namespace

Placement PlacementOf(const std::string& archive_dir, const std::string& member_dir) {
  const std::optional<Inode> member = InodeOf(member_dir);
  std::optional<Inode> folder = InodeOf(archive_dir);
  if (!member.has_value() || !folder.has_value()) return Placement::kApart;
  if (folder->device != member->device) {
    const std::optional<Inode> disk = DiskOfPartition(folder->device);
    return disk.has_value() && disk == DiskOfPartition(member->device) ? Placement::kSameDisk
                                                                       : Placement::kApart;
  }
  for (std::string path = archive_dir + "/.."; folder != member; path += "/..") {
    const std::optional<Inode> parent = InodeOf(path);
    if (!parent.has_value() || parent == folder) return Placement::kSameDisk;
    folder = parent;
  }
  return Placement::kInside;
}

}  // namespace etcdd::archive
