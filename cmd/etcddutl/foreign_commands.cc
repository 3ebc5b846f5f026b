#include "cmd/etcddutl/foreign_commands.h"

#include <string>
#include <string_view>
#include <vector>

namespace etcdd::utl {
namespace {

struct Advice {
  std::string_view commands;  // of bbolt, each between blanks
  const char* text;
};

constexpr Advice kInsteadOfBbolt[] = {
    {" check surgery ",
     "etcdd's data is not in a bbolt file. `etcddutl check DATA-DIR` checks a stopped member, and "
     "`etcddutl salvage` saves its undamaged data. `etcddutl check FILE` checks a backup"},
    {" compact ",
     "etcdd's storage gives space back while a member runs: nothing is to be compacted"},
    {" buckets dump get inspect keys page page-item pages ",
     "etcdd's data is not in a bbolt file. Ask a running member: `etcdctl get --prefix ''`. For a "
     "stopped one, `etcddutl snapshot export DATA-DIR FILE` writes a bbolt file that bbolt reads"},
};
constexpr char kInsteadOfOthers[] =
    "etcdd's data is not in a bbolt file. `etcddutl snapshot status PATH` says what a backup or "
    "the data directory of a stopped member holds";

absl::Status BboltAdvice(const std::string& word) {
  const std::string command = " " + word + " ";
  for (const Advice& advice : kInsteadOfBbolt) {
    if (advice.commands.find(command) != std::string_view::npos) {
      return absl::FailedPreconditionError(advice.text);
    }
  }
  return absl::FailedPreconditionError(kInsteadOfOthers);
}

// etcdutl's `backup` has no commands below it, and begins with one of these flags.
bool IsBackupOfV2(const std::vector<std::string>& words) {
  if (words.front() != "backup" || words.size() == 1) return false;
  for (const char* flag : {"--data-dir", "--wal-dir", "--backup-", "--with-v3"}) {
    if (words[1].starts_with(flag)) return true;
  }
  return false;
}

}  // namespace

absl::Status RefuseForeignCommand(const std::vector<std::string>& words) {
  if (words.empty()) return absl::OkStatus();
  if (words.front() == "bbolt") return BboltAdvice(words.size() > 1 ? words[1] : "");
  if (!IsBackupOfV2(words)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "there is no v2 data to back up. Use `etcdctl snapshot save FILE` with a running member, "
      "`etcddutl snapshot export DATA-DIR FILE` with a stopped one. For the archive of "
      "--backup-url, see `etcddutl backup --help`");
}

}  // namespace etcdd::utl
