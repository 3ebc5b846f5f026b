#include <memory>

#include "cmd/etcddutl/archive/archive_commands.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"
#include "cmd/etcddutl/undo/undo.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

constexpr char kUndoExamples[] = R"(Examples:
  # Someone has deleted /app/. Connect with the folder that `etcddutl init` wrote.
  . cluster/admin/etcdctl.env
  # List the deletions, each with the revision before it. This changes nothing.
  etcddutl undo --prefix /app/
  # Go back to that revision, here 41. Undo lists the keys and asks; a script needs --yes.
  # Without --keep-new, it also deletes the keys that were created since.
  etcddutl undo --prefix /app/ --revision 41 --keep-new
  # If the history is compacted, give a time before the deletion, and a member's settings.
  # This machine must reach the archive. On a member, copy cluster/admin there first,
  # and give /etc/default/etcdd.
  etcddutl undo --prefix /app/ --time -10m --keep-new --env-file cluster/m1/etcdd.env)";

// A member's settings name the archive, and a client's only the connection.
absl::Status TakeArchiveFromSettings(CLI::App& command, const ArchiveFlags& archive) {
  const bool needs_archive = command.count("--key-file") + command.count("--timeline") > 0;
  ETCDD_ASSIGN_OR_RETURN(const auto of_client, ReadClientVariables(command));
  if (of_client.empty() || of_client.contains("ETCD_BACKUP_URL")) {
    ETCDD_RETURN_IF_ERROR(ApplySettings(command));
  }
  if (!needs_archive || !archive.url.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "--key-file or --timeline requires --from, or an --env-file that sets the backup URL");
}

}  // namespace

void AddUndo(CLI::App& app, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<undo::Flags>();
  CLI::App& command = *app.add_subcommand(
      "undo", "Roll back a prefix or a Kubernetes namespace while the cluster runs");
  command.footer(kUndoExamples);
  command.add_option("--prefix", flags->prefix,
                     "Roll back the keys with this prefix; '' for all keys");
  command
      .add_option("--namespace", flags->namespace_name,
                  "Restore this Kubernetes namespace, by default as it was before its last "
                  "deletion. Implies --keep-new")
      ->check([](const std::string& name) {
        const bool is_name = !name.empty() && name.find('/') == std::string::npos;
        return is_name ? "" : "give the name of a namespace, such as shop";
      })
      ->excludes("--prefix");
  AddRecoveryTargetFlags(command, flags->target);
  command.add_option("--from", flags->archive.url,
                     "URL of the backup archive, if --env-file does not name it. "
                     "Needed for --time and for a compacted revision");
  AddArchiveFlags(command, flags->archive);
  command.add_flag("--dry-run", flags->dry_run, "Print the changes without making them");
  command.add_flag("--yes", flags->yes, kYesHelp)->excludes("--dry-run");
  command.add_flag("--keep-new", flags->keep_new,
                   "Keep keys that were created or re-created after the recovery target. With the "
                   "--timeline of another history, also keep keys that this cluster has updated");
  command.add_flag("--without-lease", flags->without_lease,
                   "Also restore keys whose lease is gone. They get no lease and never expire");
  command.add_option("--scratch-dir", flags->scratch_dir,
                     "Directory for temporary files (default: $TMPDIR or /var/tmp)");
  const Connection connection(command);
  command.callback([flags, connection, &command, &run] {
    if (!flags->namespace_name.empty()) {
      flags->prefix = undo::kRegistry;
      flags->keep_new = true;
    } else if (command.count("--prefix") == 0) {
      run = [] { return absl::FailedPreconditionError("--prefix is required, or --namespace"); };
      return;
    }
    run = [flags, connection, &command] {
      ETCDD_RETURN_IF_ERROR(TakeArchiveFromSettings(command, flags->archive));
      ETCDD_ASSIGN_OR_RETURN(const auto client,
                             connection.Connect(/*changes_data=*/!flags->dry_run));
      return undo::Undo(*flags, *client, connection.Form());
    };
  });
}

}  // namespace etcdd::utl
