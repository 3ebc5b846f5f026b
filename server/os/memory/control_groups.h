#pragma once

// Finds the cgroups (v1 and v2) that hold the limits of this process.
//
// Reads files below /proc and /sys when asked; a missing or odd one counts as no group.

#include <string>
#include <string_view>
#include <vector>

#include "server/base/file_system.h"

namespace etcdd::server {

struct ControlGroup {
  bool v2 = false;
  std::string directory;  // of the process's own group
  std::string top;        // where the mounted hierarchy begins: `directory` or above it

  // `directory` and all above it, up to `top`: the limits of each hold.
  std::vector<std::string> Upwards() const;
};

// `controller`: "memory" or "cpu". Groups that no mount shows are left out.
std::vector<ControlGroup> OwnControlGroups(const char* controller, base::FileSystem& fs);
// The same from the texts of /proc/self/cgroup and /proc/self/mountinfo.
std::vector<ControlGroup> FindControlGroups(const char* controller, std::string_view cgroup,
                                            std::string_view mounts);

}  // namespace etcdd::server
