// `etcddutl set-aside`: empties the data directory of a stopped member, and keeps its files.

#include <cstdio>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/status_macros.h"
#include "server/datadir/own_dir.h"
#include "server/datadir/owner.h"
#include "server/datadir/set_aside.h"
#include "wal/wal.h"

namespace etcdd::utl {
namespace {

absl::Status SetAsideFiles(const server::DataDir& dir) {
  if (dir.root().empty()) {
    return absl::InvalidArgumentError("give --data-dir, --env-file or --config-file");
  }
  // Files that root makes in a held directory get the directory's owner.
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(dir));
  // Only the WAL is left if the data disk was replaced.
  const bool has_wal = wal::Wal::Exists(*fs, dir.WalDir());
  if (absl::IsNotFound(fs->List(has_wal ? dir.root() : dir.MemberDir()).status())) {
    return absl::NotFoundError(ForTerminal(absl::StrCat(
        dir.root(), " holds no member. Check the path, and that its disk is mounted")));
  }
  const auto owner = server::FindStorageOwner(*fs, dir).value_or(std::nullopt);
  if (!has_wal && owner && !owner->place.wal_dir.empty() &&
      wal::Wal::Exists(*fs, owner->place.wal_dir)) {
    return absl::FailedPreconditionError(ForTerminal(absl::StrCat(
        "this member's WAL is in ", owner->place.wal_dir, ". Give that as --wal-dir")));
  }
  ETCDD_ASSIGN_OR_RETURN(const std::string aside, server::SetAsideMember(*fs, dir));
  const std::string result =
      aside.empty() ? dir.root() + " is empty already" : "the old data is in " + aside;
  std::puts(ForTerminal(result).c_str());
  return absl::OkStatus();
}

}  // namespace

void AddSetAsideCommand(CLI::App& app, std::function<absl::Status()>& run) {
  struct SetAsideFlags {
    std::string data_dir;
    std::string wal_dir;
  };
  CLI::App& command = *app.add_subcommand(
      "set-aside", "Move a stopped member's files out of the way, so that it starts without data");
  const auto flags = std::make_shared<SetAsideFlags>();
  AddSettingsFlags(command);
  command.add_option("--data-dir", flags->data_dir, "Data directory");
  command.add_option("--wal-dir", flags->wal_dir, "WAL directory, if the member has its own");
  command.add_flag("--yes", kUnusedYesHelp);
  command.callback([&run, &command, flags] {
    run = [&command, flags]() -> absl::Status {
      ETCDD_RETURN_IF_ERROR(ApplySettings(command));
      return SetAsideFiles(server::DataDir(flags->data_dir, flags->wal_dir));
    };
  });
}

}  // namespace etcdd::utl
