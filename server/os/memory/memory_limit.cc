#include "server/os/memory/memory_limit.h"

#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "server/os/memory/control_groups.h"

namespace etcdd::server {
namespace {

constexpr char kMemInfo[] = "/proc/meminfo";
// What the kernel writes for "no limit" is a little below 2^63, rounded to whole pages.
constexpr uint64_t kNoLimitBytes = uint64_t{1} << 60;

// The number behind `name` in lines such as "MemTotal:  123 kB" or "limit 123"; 0: none.
uint64_t NumberBehind(std::string_view name, const std::string& text) {
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<absl::string_view> words =
        absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
    uint64_t number = 0;
    if (words.size() >= 2 && words[0] == absl::string_view(name.data(), name.size()) &&
        absl::SimpleAtoi(words[1], &number)) {
      return number;
    }
  }
  return 0;
}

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
      if (absl::SimpleAtoi(absl::StripAsciiWhitespace(ReadKernelFile(fs, path)), &bytes)) {
        Take(bytes, path, limit);
      }
    }
  }
  if (group.v2) return;
  // With the groups that a container cannot see.
  const std::string path = base::JoinPath(group.directory, "memory.stat");
  Take(NumberBehind("hierarchical_memory_limit", ReadKernelFile(fs, path)), path, limit);
}

}  // namespace

MemoryLimit FindGroupLimit(base::FileSystem& fs) {
  MemoryLimit limit;
  for (const ControlGroup& group : OwnControlGroups("memory", fs)) TakeLimitOf(fs, group, &limit);
  return limit;
}

MemoryLimit FindMemoryLimit(base::FileSystem& fs) {
  MemoryLimit limit = FindGroupLimit(fs);
  const uint64_t machine = NumberBehind("MemTotal:", ReadKernelFile(fs, kMemInfo)) * 1024;
  Take(OwnPartOfMachine(machine), kMemInfo, &limit);
  return limit;
}

}  // namespace etcdd::server
