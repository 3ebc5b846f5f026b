#include "cmd/etcddutl/init/membership_log.h"

#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"

namespace etcdd::utl::init {

std::string CanonicalLog(const std::string& saved) {
  const std::string text = base::WithoutByteOrderMark(saved);
  std::string log;
  for (const absl::string_view line :
       absl::StrSplit(text, absl::ByAnyChar("\r\n"), absl::SkipWhitespace())) {
    absl::StrAppend(&log, absl::StripAsciiWhitespace(line), "\n");
  }
  return log;
}

absl::StatusOr<std::string> ReadMembershipLog(const ClusterDirectory& directory) {
  std::string longest;
  for (const Member& member : MembersOf(directory.members())) {
    const std::string file = base::JoinPath(member.name, kMembershipLog);
    if (!directory.Has(file)) continue;
    ETCDD_ASSIGN_OR_RETURN(const std::string saved, directory.Read(file));
    std::string log = CanonicalLog(saved);
    if (log.size() > longest.size()) longest = std::move(log);
  }
  return longest;
}

std::string WithChange(const std::string& log, const MembershipChange& change,
                       const std::string& peer_url) {
  const std::string line =
      absl::StrCat(change.is_addition ? "add " : "remove ", change.name, " ", peer_url, "\n");
  return log.ends_with(line) ? log : log + line;
}

std::map<std::string, MembershipChange> LastChangeByUrl(const std::string& log) {
  std::map<std::string, MembershipChange> changes;
  for (const absl::string_view line : absl::StrSplit(log, '\n')) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    if (words.size() != 3 || !CheckName(words[1]).ok()) continue;
    changes[words[2]] = {words[0] == "add", words[1]};
  }
  return changes;
}

}  // namespace etcdd::utl::init
