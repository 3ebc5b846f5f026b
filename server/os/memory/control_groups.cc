#include "server/os/memory/control_groups.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "server/base/text/kernel_files.h"

namespace etcdd::server {
namespace {

// In mountinfo a blank in a path is \040, and so on.
std::string Unescaped(absl::string_view path) {
  std::string result;
  return absl::CUnescape(path, &result) ? result : std::string(path);
}

struct Mount {
  bool v2 = false;
  std::string root;  // the group that is shown at `point`
  std::string point;
};

bool Lists(absl::string_view list, absl::string_view item) {
  for (const absl::string_view each : absl::StrSplit(list, ',')) {
    if (each == item) return true;
  }
  return false;
}

std::vector<Mount> MountsOf(absl::string_view controller, std::string_view mounts) {
  std::vector<Mount> found;
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(mounts.data(), mounts.size()), '\n')) {
    // ID PARENT DEVICE ROOT POINT OPTIONS [MORE...] - TYPE SOURCE SUPER-OPTIONS (proc(5))
    const std::vector<absl::string_view> halves = absl::StrSplit(line, absl::MaxSplits(" - ", 1));
    if (halves.size() != 2) continue;
    const std::vector<absl::string_view> place = absl::StrSplit(halves[0], ' ');
    const std::vector<absl::string_view> kind = absl::StrSplit(halves[1], ' ');
    if (place.size() < 5 || kind.size() < 3) continue;
    const bool v2 = kind[0] == "cgroup2";
    if (!v2 && !(kind[0] == "cgroup" && Lists(kind[2], controller))) continue;
    found.push_back({v2, Unescaped(place[3]), Unescaped(place[4])});
  }
  return found;
}

// The directory of `group` below the mount. A container may be told its group's name as the host
// knows it, and then sees that group at the mount itself.
std::string DirectoryOf(const std::string& group, const Mount& mount) {
  const std::string root = mount.root == "/" ? "" : mount.root;
  const bool below = group.compare(0, root.size(), root) == 0 &&
                     (group.size() == root.size() || group[root.size()] == '/') &&
                     group.find("/..") == std::string::npos;
  if (!below) return mount.point;
  std::string rest = group.substr(root.size());
  if (rest == "/") rest.clear();
  return mount.point + rest;
}

}  // namespace

std::vector<std::string> ControlGroup::Upwards() const {
  std::vector<std::string> all = {directory};
  while (all.back().size() > top.size()) all.push_back(all.back().substr(0, all.back().rfind('/')));
  return all;
}

std::vector<ControlGroup> FindControlGroups(const char* controller, std::string_view cgroup,
                                            std::string_view mounts) {
  std::vector<ControlGroup> groups;
  const std::vector<Mount> known = MountsOf(controller, mounts);
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(cgroup.data(), cgroup.size()), '\n')) {
    // HIERARCHY:CONTROLLERS:GROUP, and 0::GROUP for v2 (cgroups(7))
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() != 3) continue;
    const bool v2 = fields[0] == "0" && fields[1].empty();
    if (!v2 && !Lists(fields[1], controller)) continue;
    const auto mount =
        std::find_if(known.begin(), known.end(), [v2](const Mount& each) { return each.v2 == v2; });
    if (mount == known.end()) continue;
    groups.push_back({v2, DirectoryOf(fields[2], *mount), mount->point});
  }
  return groups;
}

std::vector<ControlGroup> OwnControlGroups(const char* controller, base::FileSystem& fs) {
  return FindControlGroups(controller, base::ReadKernelFile(fs, "/proc/self/cgroup"),
                           base::ReadKernelFile(fs, "/proc/self/mountinfo"));
}

}  // namespace etcdd::server
