#include "cmd/etcddutl/archive/archive_commands.h"

#include <limits>
#include <memory>

#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/member_flags.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/number_flags.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

void AddArchiveRestoreFlags(CLI::App& command, BackupFlags& flags) {
  AddRecoveryTargetFlags(command, flags.target);
  command
      .add_option_function<uint64_t>(
          "--log-index", [&flags](uint64_t index) { flags.target.log_index = index; },
          "The state behind this entry of the log, as another member's restore has printed it")
      ->transform(Decimal())
      ->excludes("--revision", "--time");
  AddMemberFlags(command, flags.member);
  command.add_flag("--keep-revision", flags.keep_revision,
                   "Keep revision and history. Without it the revision is raised above all in the "
                   "archive and marked as compacted, as Kubernetes needs");
  command
      .add_option_function<int64_t>(
          "--raise-to", [&flags](int64_t revision) { flags.raise_to = revision; },
          "Raise the revision to this one")
      ->transform(Decimal())
      ->check(CLI::Range(int64_t{1}, std::numeric_limits<int64_t>::max() / 2).description(""))
      ->excludes("--keep-revision");
  command.add_flag("--skip-hash-check", flags.member.skip_hash_check,
                   "Do not compare with the live cluster's hash; the files are still checked");
  command
      .add_option("--to-file", flags.to_file, "Write a backup file of etcd, not a data directory")
      ->check([](const std::string& text) { return text.empty() ? "the name is empty" : ""; })
      ->excludes("--data-dir", "--wal-dir", "--name", "--initial-cluster",
                 "--initial-cluster-token", "--initial-advertise-peer-urls",
                 "--set-aside-old-data");
  command
      .add_option("--target-version", flags.target_version,
                  "Version of the etcd that will read the file, such as 3.5")
      ->needs("--to-file");
  command
      .add_option("--scratch-dir", flags.scratch_dir,
                  "Where to replay for the file; beside it when not given")
      ->needs("--to-file");
}

}  // namespace

void AddArchiveFlags(CLI::App& command, ArchiveFlags& flags) {
  command.add_option("--key-file", flags.key_file, "File with the key of an encrypted archive");
  command.add_option("--timeline", flags.timeline,
                     "Use this timeline alone: its name in `backup list`, or the beginning of it");
}

void AddRecoveryTargetFlags(CLI::App& command, RecoveryTargetFlags& flags) {
  command
      .add_option_function<int64_t>(
          "--revision", [&flags](int64_t revision) { flags.revision = revision; },
          "The state right after this revision was written")
      ->transform(Decimal());
  command
      .add_option_function<std::string>(
          "--time", [&flags](const std::string& time) { flags.time = time; },
          "The state at this time: 2026-12-26T10:15:00Z, or -10m for ten minutes ago")
      ->excludes("--revision");
}

void AddArchiveCommands(CLI::App& app, const std::string& form,
                        std::function<absl::Status()>& run) {
  CLI::App& backup =
      *app.add_subcommand("backup", "List, verify, restore and prune the archive of --backup-url");
  const auto flags = std::make_shared<BackupFlags>();
  const auto add = [&](const char* name, const char* help,
                       absl::Status (*work)(const BackupFlags&, const std::string&)) -> CLI::App& {
    CLI::App& command = *backup.add_subcommand(name, help);
    command.add_option("URL", flags->archive.url, "file:///PATH or s3://BUCKET/PREFIX");
    AddSettingsFlags(command);
    AddArchiveFlags(command, flags->archive);
    const auto with_settings = [flags, work, &form, &command] {
      ETCDD_RETURN_IF_ERROR(ApplySettings(command));
      flags->member.is_for_service = HasSettings(command);
      if (!flags->archive.url.empty()) return work(*flags, form);
      return absl::FailedPreconditionError(
          "URL is required: give it, or an --env-file or --config-file that sets the backup URL");
    };
    command.callback([with_settings, &run] { run = with_settings; });
    return command;
  };
  add("list", "Print what can be restored, from when to when", BackupList);

  CLI::App& verify =
      add("verify", "Read all files, and restore the newest chain in scratch space", BackupVerify);
  verify.add_flag("--all-chains", flags->all_chains, "Restore the older chains, too");
  verify.add_option("--scratch-dir", flags->scratch_dir,
                    "Where to restore; $TMPDIR or /var/tmp when not given");

  CLI::App& prune = add("prune", "Delete expired files, or all of the --timeline", BackupPrune);
  prune.add_flag("--dry-run", flags->dry_run, "Print what would be deleted");
  prune.add_flag("--yes", flags->yes, "Confirm that all of the --timeline is deleted");
  prune
      .add_option_function<std::string>(
          "--retention", [flags](const std::string& text) { flags->retention = ParseAge(text); },
          "Keep this much time restorable; by default the longest --backup-retention that it has "
          "had")
      ->check([](const std::string& text) {
        return ParseAge(text).has_value() ? "" : "give a time with its unit, such as 7d or 12h";
      });

  AddArchiveRestoreFlags(
      add("restore", "Restore a moment, by default the newest, as the directory of a new member",
          BackupRestore),
      *flags);
}

}  // namespace etcdd::utl
