// `etcddutl restore`: chooses safe defaults, and runs the restore of an archive or of a snapshot.

#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcddutl/archive/archive_commands.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/restore_loss.h"
#include "cmd/etcddutl/restore_options.h"
#include "cmd/etcddutl/restore_target.h"
#include "cmd/etcddutl/restore_warning.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/store/hash_kv.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/backup_file.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

constexpr char kRestoreExamples[] = R"(Examples:
  # Try the restore while the cluster runs. Without --time, it takes the latest state.
  etcddutl restore --env-file /etc/default/etcdd --time -10m --dry-run
  # Stop all members. Then restore one, from the archive or from a snapshot file.
  etcddutl restore --env-file /etc/default/etcdd --time -10m
  etcddutl restore --env-file /etc/default/etcdd backup.db
  # On each other machine, give the flags that it prints in place of --time. Start the members.
  # The old data stays in member.replaced.N. To replace data, a script needs --yes.)";

struct SnapshotPlan {
  int64_t revision = 0;
  uint32_t hash = 0;
  int64_t raise_to = 0;  // 0: the revision is kept
  membership::RevisionReuse reuse = membership::RevisionReuse::kNone;
  int64_t replaced_revision = 0;
  RestoreWarnings warnings = {};
};

absl::StatusOr<SnapshotPlan> PlanSnapshot(const BackupFlags& flags) {
  const RestoreFlags& member = flags.member;
  ETCDD_ASSIGN_OR_RETURN(
      auto reader, backup::OpenBackup(*ThisMachine().fs, member.path, member.skip_hash_check));
  ETCDD_RETURN_IF_ERROR(reader->Check());
  const bolt::FileView view(std::move(reader));
  ETCDD_ASSIGN_OR_RETURN(const int64_t revision, mvcc::LastRevision(view));
  ETCDD_ASSIGN_OR_RETURN(const mvcc::HashKvResult hashed, mvcc::HashKvOf(view, 0));
  SnapshotPlan plan{revision, hashed.hash};
  ETCDD_ASSIGN_OR_RETURN(const RestoreRevision next,
                         RevisionOfRestore(flags, {.restored = revision}, &plan.warnings));
  plan.raise_to = next.raise_to;
  plan.reuse = next.reuse;
  plan.replaced_revision = next.replaced;
  if (!flags.own_archive.url.empty()) {
    plan.warnings.push_back(
        {RestoreWarning::Kind::kNeedsNewArchive,
         "the archive will not know that this cluster replaces the old one. Give all members a new "
         "--backup-url before you start them"});
  }
  return plan;
}

absl::Status RestoreSnapshotFile(const BackupFlags& flags, bool is_json) {
  ETCDD_ASSIGN_OR_RETURN(const SnapshotPlan plan, PlanSnapshot(flags));
  PrintRestoreWarnings(plan.warnings);
  const RestoreFlags& member = flags.member;
  ChosenMembers members;
  ETCDD_ASSIGN_OR_RETURN(backup::RestoreOptions options, OptionsOf(member, &members));
  options.reuse = plan.reuse;
  if (plan.raise_to != 0) {
    options.bump_revisions = static_cast<uint64_t>(plan.raise_to - plan.revision);
  }
  // Old members, and those that were restored to another state, get another cluster ID.
  absl::StrAppend(&options.cluster_token, "/", plan.revision, "/", plan.hash, "/", plan.raise_to);
  const std::string state = absl::StrCat("revision ", plan.revision, " of ", member.path);
  const RestoreLoss loss{plan.revision, plan.replaced_revision, 0, {}, /*is_exact=*/false};
  ETCDD_RETURN_IF_ERROR(
      ApproveRestore(state, {"Discard " + LossText(loss), RaiseStep(plan.raise_to)}, member));

  Work work(nullptr, "restoring");
  ETCDD_ASSIGN_OR_RETURN(const std::string aside,
                         RestoreFileInto(member, options, work.place().progress));
  work.WipeBar();
  RestoreWarnings warnings = WarningsOfKind(RestoreWarning::Kind::kMembers, members.warnings);
  PrintRestoreWarnings(warnings);
  warnings.insert(warnings.end(), plan.warnings.begin(), plan.warnings.end());
  const RestoreResult result{state, "", plan.raise_to, aside, members};
  const std::string text =
      is_json ? absl::StrCat(R"({"revision":)", plan.revision, R"(,"raisedTo":)",
                             plan.raise_to == 0 ? "null" : absl::StrCat(plan.raise_to),
                             R"(,"dataDir":)", JsonText(member.DataDirOrDefault()),
                             R"(,"flagsForOtherMembers":)", JsonText(result.FlagsForOthers()),
                             aside.empty() ? "" : R"(,"oldData":)" + JsonText(aside),
                             member.IsDryRun() ? R"(,"dryRun":true)" : "", ",",
                             WarningsAsJsonFields(warnings), "}\n")
              : result.Text(member);
  std::fputs(text.c_str(), stdout);
  return absl::OkStatus();
}

// Empty if `source` names a snapshot file.
std::string ArchiveUrlOf(const std::string& source) {
  if (absl::StrContains(source, "://")) return source;
  std::error_code error;
  if (!std::filesystem::is_directory(source, error)) return "";
  return "file://" + absl::StrReplaceAll(std::filesystem::canonical(source, error).string(),
                                         {{"%", "%25"}, {"?", "%3F"}, {"#", "%23"}, {" ", "%20"}});
}

// The settings fill `flags` through `command`.
absl::Status RunRestore(CLI::App& command, BackupFlags& flags, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  RestoreFlags& member = flags.member;
  ETCDD_RETURN_IF_ERROR(
      ApplyRestoreSettings(command, member, !flags.to_file.empty(), &flags.own_archive));
  if (member.path.empty()) {
    return absl::FailedPreconditionError(
        "BACKUP is required: give a snapshot file, an archive's URL, or an --env-file or "
        "--config-file that sets the backup URL");
  }
  if (flags.dry_run) member.scratch_parent = ScratchParent(flags.scratch_dir);
  flags.archive.url = ArchiveUrlOf(member.path);
  if (!flags.archive.url.empty()) return BackupRestore(flags, form);
  for (const char* flag : {"--time", "--revision", "--log-index", "--timeline", "--to-file"}) {
    if (command.count(flag) == 0) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        flag, " needs an archive, and ", ForTerminal(member.path), " is no URL or directory"));
  }
  return RestoreSnapshotFile(flags, is_json);
}

}  // namespace

void AddRestoreCommand(CLI::App& app, const std::string& form, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<BackupFlags>();
  flags->member.set_aside_old_data = true;
  flags->member.asks = true;
  CLI::App& command = *app.add_subcommand(
      "restore", "Restore the members of a stopped cluster from an archive or a snapshot file");
  command.footer(kRestoreExamples);
  command.add_option("BACKUP", flags->member.path,
                     "Snapshot file, or an archive's URL (default: the archive of the settings)");
  AddSettingsFlags(command);
  CLI::Option* const dry_run = command.add_flag(
      "--dry-run", flags->dry_run, "Print the plan, and try the restore in a temporary directory");
  AddArchiveFlags(command, flags->archive);
  AddArchiveRestoreFlags(command, *flags);
  dry_run->excludes("--to-file");
  command.get_option("--set-aside-old-data")
      ->description("On by default: old data goes to member.replaced.N");
  command.get_option("--skip-hash-check")
      ->description(
          "Ignore a snapshot's missing or wrong checksum, or the hash that an archive has "
          "recorded");
  command.get_option("--scratch-dir")
      ->description("Directory for the temporary files of --dry-run (default: $TMPDIR or /var/tmp)")
      ->remove_needs(command.get_option("--to-file"));
  command.callback([&command, &form, &run, flags] {
    run = [&command, &form, flags] { return RunRestore(command, *flags, form); };
  });
}

}  // namespace etcdd::utl
