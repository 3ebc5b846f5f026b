#include "server/os/memory/memory_limit.h"

#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "server/base/abseil.h"
#include "server/base/text/kernel_files.h"
#include "server/os/memory/control_groups.h"

namespace etcdd::server {
namespace {

constexpr char kMemInfo[] = "/proc/meminfo";
// What the kernel writes for "no limit" is a little below 2^63, rounded to whole pages.
constexpr uint64_t kNoLimitBytes = uint64_t{1} << 60;

// Takes `bytes` when it is a limit and less than the one so far.
void Take(uint64_t bytes, std::string source, MemoryLimit* limit) {
  if (bytes == 0 || bytes >= kNoLimitBytes) return;
  if (limit->bytes != 0 && limit->bytes <= bytes) return;
  *limit = {bytes, std::move(source)};
}

void TakeLimitOf(base::FileSystem& fs, const ControlGroup& group, MemoryLimit* limit) {
  std::vector<std::string> names = {"memory.limit_in_bytes"};
  // Above `high` the kernel slows a group down rather than end it.
  if (group.v2) names = {"memory.max", "memory.high"};
  for (const std::string& directory : group.Upwards()) {
    for (const std::string& name : names) {
      const std::string path = base::JoinPath(directory, name);
      uint64_t bytes = 0;
      if (absl::SimpleAtoi(base::ReadKernelFile(fs, path), &bytes)) Take(bytes, path, limit);
    }
  }
  if (group.v2) return;
  // With the groups that a container cannot see.
  const std::string path = base::JoinPath(group.directory, "memory.stat");
  Take(base::NumberBehind("hierarchical_memory_limit", base::ReadKernelFile(fs, path)), path,
       limit);
}

}  // namespace

MemoryLimit FindGroupLimit(base::FileSystem& fs) {
  MemoryLimit limit;
  for (const ControlGroup& group : OwnControlGroups("memory", fs)) TakeLimitOf(fs, group, &limit);
  return limit;
}

uint64_t ParseMemorySize(std::string_view text) {
  absl::string_view size = absl::StripAsciiWhitespace(Abseil(text));
  if (size.empty()) return 0;
  const size_t unit = std::string_view("KMGT").find(size.back());
  const size_t shift = unit == std::string_view::npos ? 0 : 10 * (unit + 1);
  if (shift != 0) size.remove_suffix(1);
  uint64_t number = 0;
  return absl::SimpleAtoi(size, &number) && number < (kNoLimitBytes >> shift) ? number << shift : 0;
}

MemoryLimit FindMemoryLimit(base::FileSystem& fs) {
  MemoryLimit limit = FindGroupLimit(fs);
  const uint64_t machine =
      base::NumberBehind("MemTotal:", base::ReadKernelFile(fs, kMemInfo)) * 1024;
  Take(OwnPartOfMachine(machine), kMemInfo, &limit);
  return limit;
}

}  // namespace etcdd::server
