#include "cmd/etcddutl/archive/archive_commands.h"

#include <limits>
#include <memory>

#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/member_flags.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/number_flags.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {

void AddArchiveRestoreFlags(CLI::App& command, BackupFlags& flags) {
  AddRecoveryTargetFlags(command, flags.target);
  command
      .add_option_function<uint64_t>(
          "--log-index", [&flags](uint64_t index) { flags.target.log_index = index; },
          "Restore up to this raft index. Use the value that the first member's restore printed")
      ->transform(Decimal())
      ->excludes("--revision", "--time");
  AddMemberFlags(command, flags.member);
  command.add_flag("--keep-revision", flags.keep_revision,
                   "Keep the revision and history. By default the revision is bumped past all in "
                   "the archive and the old data, and marked as compacted, as Kubernetes needs");
  command
      .add_option_function<int64_t>(
          "--raise-to", [&flags](int64_t revision) { flags.raise_to = revision; },
          "Bump the revision to this value. Use the value that the first member's restore printed")
      ->transform(Decimal())
      ->check(CLI::Range(int64_t{1}, std::numeric_limits<int64_t>::max() / 2).description(""))
      ->excludes("--keep-revision");
  command.add_flag("--skip-hash-check", flags.member.skip_hash_check,
                   "Do not compare with the cluster's recorded hash. Checksums are still verified");
  command
      .add_option("--to-file", flags.to_file, "Write a snapshot file instead of a data directory")
      ->check([](const std::string& text) { return text.empty() ? "the name is empty" : ""; })
      ->excludes("--data-dir", "--wal-dir", "--name", "--initial-cluster",
                 "--initial-cluster-token", "--initial-advertise-peer-urls",
                 "--set-aside-old-data");
  command
      .add_option("--target-version", flags.target_version,
                  "Write the snapshot file for this version of etcd, such as 3.5")
      ->needs("--to-file");
  command
      .add_option("--scratch-dir", flags.scratch_dir,
                  "Directory for temporary files (default: the directory of --to-file)")
      ->needs("--to-file");
}

void AddArchiveFlags(CLI::App& command, ArchiveFlags& flags) {
  command.add_option("--key-file", flags.key_file, "Key file of an encrypted archive");
  command.add_option("--timeline", flags.timeline,
                     "Use only this timeline. Give its name from `backup list`, or a prefix of it");
}

void AddRecoveryTargetFlags(CLI::App& command, RecoveryTargetFlags& flags) {
  command
      .add_option_function<int64_t>(
          "--revision", [&flags](int64_t revision) { flags.revision = revision; },
          "Go back to the state right after this revision")
      ->transform(Decimal());
  command
      .add_option_function<std::string>(
          "--time", [&flags](const std::string& time) { flags.time = time; },
          "Go back to this time: -10m for ten minutes ago, or 2026-12-26T10:15:00Z")
      ->excludes("--revision");
}

void AddArchiveCommands(CLI::App& app, const std::string& form,
                        std::function<absl::Status()>& run) {
  CLI::App& backup =
      *app.add_subcommand("backup", "List, verify and prune the archive at --backup-url");
  const auto flags = std::make_shared<BackupFlags>();
  const auto add = [&](const char* name, const char* help,
                       absl::Status (*work)(const BackupFlags&, const std::string&)) -> CLI::App& {
    CLI::App& command = *backup.add_subcommand(name, help);
    command.add_option("URL", flags->archive.url, "Archive: file:///PATH or s3://BUCKET/PREFIX");
    AddSettingsFlags(command);
    AddArchiveFlags(command, flags->archive);
    const auto with_settings = [flags, work, &form, &command] {
      ETCDD_RETURN_IF_ERROR(command.get_name() == "restore"
                                ? ApplyRestoreSettings(command, flags->member,
                                                       !flags->to_file.empty(), &flags->own_archive)
                                : ApplySettings(command, &flags->own_archive));
      if (!flags->archive.url.empty()) return work(*flags, form);
      return absl::FailedPreconditionError(
          "URL is required: give it, or an --env-file or --config-file that sets the backup URL");
    };
    command.callback([with_settings, &run] { run = with_settings; });
    return command;
  };
  add("list", "List the revisions and times that can be restored", BackupList);

  CLI::App& verify =
      add("verify", "Check all files, and test a restore of the latest base backup", BackupVerify);
  verify.add_flag("--all-chains", flags->all_chains, "Also test the older base backups");
  verify.add_option("--scratch-dir", flags->scratch_dir,
                    "Directory for temporary files (default: $TMPDIR or /var/tmp)");

  CLI::App& prune = add("prune", "Delete expired backups", BackupPrune);
  prune.add_flag("--dry-run", flags->dry_run, "Print what would be deleted");
  prune.add_flag("--yes", flags->yes,
                 "Do not ask for confirmation. --timeline without --retention deletes that whole "
                 "timeline; prefer `backup delete-timeline`");
  prune
      .add_option_function<std::string>(
          "--retention", [flags](const std::string& text) { flags->retention = ParseAge(text); },
          "Keep this period restorable, such as 1d (default: the longest --backup-retention that "
          "the timeline has had)")
      ->check([](const std::string& text) {
        return ParseAge(text).has_value() ? "" : "give a time with its unit, such as 7d or 12h";
      });
  prune
      .add_flag("--accept-loss", flags->accept_loss,
                "The same as `backup accept-loss`. The --timeline is kept")
      ->excludes("--retention", "--yes");

  AddLostWritesCommand(backup, run);

  CLI::App& accept =
      add("accept-loss",
          "Give up the writes in a gap, or those that a failover or a restore has left behind",
          BackupAcceptLoss);
  // --timeline would not say whether the timeline is kept or given up.
  accept.remove_option(accept.get_option("--timeline"));
  accept.add_option("--keep-timeline", flags->archive.timeline,
                    "The timeline of the cluster that goes on. Members delete the writes that it "
                    "lacks once those have expired");
  accept.add_flag("--dry-run", flags->dry_run, "Print what would be given up");
  accept.add_flag("--yes", kUnusedYesHelp);

  CLI::App& erase =
      add("delete-timeline", "Delete all backups of one timeline", BackupDeleteTimeline);
  erase.get_option("--timeline")
      ->description("The timeline to delete, from `backup list`")
      ->required()
      ->check([](const std::string& text) { return text.empty() ? "the name is empty" : ""; });
  erase.add_flag("--dry-run", flags->dry_run, "Print what would be deleted");
  erase.add_flag("--yes", flags->yes, kYesHelp);
  erase.add_flag("--force", flags->force,
                 "Delete it even if it may be in use, or holds writes that no other timeline has");

  AddArchiveRestoreFlags(
      add("restore", "Restore a point in time (default: the latest) to a new data directory",
          BackupRestore),
      *flags);
}

}  // namespace etcdd::utl
