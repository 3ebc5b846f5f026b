// The flags of etcddutl backup lost-writes.

#include <cstdint>
#include <limits>
#include <memory>

#include "cmd/etcddutl/archive/archive_commands.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/number_flags.h"
#include "cmd/etcddutl/undo/lost/lost_writes.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {

void AddLostWritesCommand(CLI::App& backup, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<undo::LostWritesFlags>();
  CLI::App& command = *backup.add_subcommand(
      "lost-writes", "List the writes that a failover or a restore has lost, and put them back");
  command.add_option("URL", flags->archive.url, "Archive: file:///PATH or s3://BUCKET/PREFIX");
  AddSettingsFlags(command);  // they may be those of an old member, so they name no endpoint
  AddArchiveFlags(command, flags->archive);
  command.get_option("--timeline")
      ->description("The old timeline (default: the one that the running cluster has left last)");
  command
      .add_option("--old-data-dir", flags->old_data_dir,
                  "Read the old history from this directory of a stopped member. It may have "
                  "writes that the archive lacks")
      ->check([](const std::string& text) { return text.empty() ? "the name is empty" : ""; });
  command
      .add_option("--old-wal-dir", flags->old_wal_dir,
                  "WAL directory of that member, if it is separate")
      ->needs("--old-data-dir");
  command
      .add_option_function<int64_t>(
          "--branch-revision", [flags](int64_t revision) { flags->branch_revision = revision; },
          "The last revision that both histories share (default: found from the archive and the "
          "keys)")
      ->transform(Decimal())
      ->check(CLI::Range(int64_t{1}, std::numeric_limits<int64_t>::max()).description(""));
  command.add_option("--prefix", flags->prefix, "Only list and put back the keys with this prefix");
  command.add_flag("--put-back", flags->put_back,
                   "Repeat the lost writes to keys that the cluster has not changed since");
  command.add_flag("--yes", kUnusedYesHelp);
  command.add_flag("--without-lease", flags->without_lease,
                   "Also put back keys whose lease is gone. They get no lease and never expire");
  command.add_flag("--include-unchecked", flags->include_unchecked,
                   "Also create keys that the cluster may have deleted in compacted revisions");
  command.add_option("--scratch-dir", flags->scratch_dir,
                     "Directory for temporary files (default: $TMPDIR or /var/tmp)");
  const Connection connection(command);
  const auto work = [flags, connection, &command]() -> absl::Status {
    ETCDD_RETURN_IF_ERROR(ApplySettings(command));
    if (flags->archive.url.empty() &&
        (flags->old_data_dir.empty() || !flags->archive.timeline.empty())) {
      return absl::FailedPreconditionError(
          "URL is required: give it, or an --env-file or --config-file that sets the backup URL. "
          "Without an archive, give --old-data-dir and no --timeline");
    }
    ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect(/*changes_data=*/flags->put_back));
    return undo::LostWrites(*flags, *client, connection.Form());
  };
  command.callback([work, &run] { run = work; });
}

}  // namespace etcdd::utl
