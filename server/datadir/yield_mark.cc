#include "server/datadir/yield_mark.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/config/file_names.h"

namespace etcdd::server {

std::string YieldMarkPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kYieldMarkName);
}

std::optional<YieldMark> ReadYieldMark(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(YieldMarkPath(dir))) return std::nullopt;
  const std::string content = base::ReadFile(fs, YieldMarkPath(dir)).value_or("");
  const std::vector<std::string> fields =
      absl::StrSplit(Abseil(base::WithoutChecksum(content).value_or("")), absl::MaxSplits(' ', 2));
  YieldMark mark{.evidence = "a new cluster, but a peer knows this member from another cluster"};
  if (fields.size() == 3 && absl::SimpleHexAtoi(fields[0], &mark.listed_id)) {
    mark.has_writes = fields[1] != "0";
    mark.evidence = fields[2];
  }
  return mark;
}

absl::Status WriteYieldMark(base::FileSystem& fs, const DataDir& dir, const YieldMark& mark) {
  const std::string text =
      absl::StrCat(base::LogId(mark.listed_id), mark.has_writes ? " 1 " : " 0 ", mark.evidence);
  return base::WriteDurably(fs, YieldMarkPath(dir), base::WithChecksum(text));
}

}  // namespace etcdd::server
