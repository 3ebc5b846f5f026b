#include "server/os/memory/cpu_quota.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "server/base/text/kernel_files.h"
#include "server/os/memory/control_groups.h"

namespace etcdd::server {

int ProcessorsWithinQuota(int processors, base::FileSystem& fs) {
  int64_t usable = processors;
  for (const ControlGroup& group : OwnControlGroups("cpu", fs)) {
    for (const std::string& directory : group.Upwards()) {
      const auto read = [&](const char* name) {
        return base::ReadKernelFile(fs, base::JoinPath(directory, name));
      };
      // QUOTA PERIOD, in microseconds. No quota is "max", or -1 in version 1.
      const std::string text =
          group.v2 ? read("cpu.max") : read("cpu.cfs_quota_us") + " " + read("cpu.cfs_period_us");
      const std::vector<std::string> words =
          absl::StrSplit(text, absl::ByAnyChar(" \n"), absl::SkipEmpty());
      int64_t quota = 0;
      int64_t period = 0;
      if (words.size() == 2 && absl::SimpleAtoi(words[0], &quota) && quota > 0 &&
          absl::SimpleAtoi(words[1], &period) && period > 0) {
        usable = std::min(usable, (quota - 1) / period + 1);
      }
    }
  }
  return static_cast<int>(usable);
}

}  // namespace etcdd::server
