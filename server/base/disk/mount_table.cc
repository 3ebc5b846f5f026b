#include "server/base/disk/mount_table.h"

#include <mntent.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/disk/files.h"

namespace etcdd::base {
namespace {

// "/a//b/." becomes "/a/b/", so that a path begins with each directory above it.
std::string WithOneLastSlash(const std::string& path) {
  std::string plain = "/";
  for (const absl::string_view name : absl::StrSplit(path, '/', absl::SkipEmpty())) {
    if (name != ".") absl::StrAppend(&plain, name, "/");
  }
  return plain;
}

// The absolute form of `path`, which need not exist.
std::string WithoutLinks(const std::string& path) {
  const std::string whole = path.starts_with('/') ? path : "./" + path;
  std::array<char, PATH_MAX> resolved{};
  for (size_t end = whole.size(); end != 0 && end != std::string::npos;
       end = whole.rfind('/', end - 1)) {
    if (realpath(whole.substr(0, end).c_str(), resolved.data()) != nullptr) {
      return WithOneLastSlash(resolved.data() + whole.substr(end));
    }
  }
  return WithOneLastSlash(whole);
}

// Empty if the table cannot be read.
std::set<std::string> ReadMountPoints(const char* table) {
  constexpr int kMountLineBytesMax = 16 << 10;
  std::set<std::string> points;
  FILE* const file = setmntent(table, "r");
  if (file == nullptr) return points;
  std::string line(kMountLineBytesMax, '\0');
  mntent entry{};
  while (getmntent_r(file, &entry, line.data(), kMountLineBytesMax) != nullptr) {
    if (entry.mnt_dir[0] == '/') points.insert(WithOneLastSlash(entry.mnt_dir));
  }
  endmntent(file);
  return points;
}

// The mount points that the administrator has set up, each with the file that says so.
std::map<std::string, std::string> ConfiguredMountPoints(FileSystem& fs) {
  constexpr char kFstab[] = "/etc/fstab";
  constexpr char kUnits[] = "/etc/systemd/system";
  std::map<std::string, std::string> points;
  for (const std::string& point : ReadMountPoints(kFstab)) points[point] = kFstab;
  for (const std::string& name : fs.List(kUnits).value_or(std::vector<std::string>())) {
    if (!name.ends_with(".mount")) continue;
    const std::string unit = JoinPath(kUnits, name);
    const std::string text = ReadFile(fs, unit).value_or("");
    for (const absl::string_view line : absl::StrSplit(text, '\n')) {
      const std::pair<absl::string_view, absl::string_view> setting =
          absl::StrSplit(line, absl::MaxSplits('=', 1));
      if (absl::StripAsciiWhitespace(setting.first) != "Where") continue;
      points[WithOneLastSlash(std::string(absl::StripAsciiWhitespace(setting.second)))] = unit;
    }
  }
  return points;
}

}  // namespace

std::optional<MissingMount> FindMissingMount(FileSystem& fs, const std::string& directory) {
  const std::string resolved = WithoutLinks(directory);
  const std::string path = directory.starts_with('/') ? WithOneLastSlash(directory) : resolved;
  for (const auto& [point, file] : ConfiguredMountPoints(fs)) {
    if (point == "/" || (!path.starts_with(point) && !resolved.starts_with(point))) continue;
    const std::set<std::string> mounted = ReadMountPoints("/proc/self/mounts");
    // The directory may be on a disk of its own below that point.
    const std::string place = WithoutLinks(point);
    const auto covers = [&](const std::string& one) {
      return one == place || (one.starts_with(place) && resolved.starts_with(one));
    };
    if (!mounted.empty() && std::ranges::none_of(mounted, covers)) return MissingMount{point, file};
  }
  return std::nullopt;
}

}  // namespace etcdd::base
