#include <memory>

#include "cmd/etcddutl/archive/archive_commands.h"
#include "cmd/etcddutl/connection.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/undo/kubernetes/object.h"
#include "cmd/etcddutl/undo/undo.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {

void AddUndo(CLI::App& app, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<undo::Flags>();
  CLI::App& command = *app.add_subcommand(
      "undo", "Put the keys under a prefix back to an earlier moment, while the cluster runs");
  command.add_option("--prefix", flags->prefix, "The keys that begin with this; '' for all");
  command
      .add_option("--namespace", flags->namespace_name,
                  "Bring back this Kubernetes namespace, by default as it was before its last "
                  "deletion. Objects that were created since stay")
      ->check([](const std::string& name) {
        const bool is_name = !name.empty() && name.find('/') == std::string::npos;
        return is_name ? "" : "give the name of a namespace, such as shop";
      })
      ->excludes("--prefix");
  AddRecoveryTargetFlags(command, flags->target);
  command.add_option("--from", flags->archive.url,
                     "URL of the cluster's archive, for --time and for a compacted revision");
  AddArchiveFlags(command, flags->archive);
  command.get_option("--key-file")->needs("--from");
  command.get_option("--timeline")->needs("--from");
  command.add_flag("--dry-run", flags->dry_run, "Only show what differs");
  command.add_flag("--yes", flags->yes, "Do not ask")->excludes("--dry-run");
  command.add_flag("--keep-new", flags->keep_new,
                   "Keep keys that were created since, also in the place of deleted ones");
  command.add_flag("--without-lease", flags->without_lease,
                   "Put back keys whose lease is gone. They get none, and never expire");
  command.add_option("--scratch-dir", flags->scratch_dir,
                     "For the differences and the replay; $TMPDIR or /var/tmp when not given");
  const Connection connection(command);
  command.callback([flags, connection, &command, &run] {
    if (!flags->namespace_name.empty()) {
      flags->prefix = undo::kRegistry;
      flags->keep_new = true;
    } else if (command.count("--prefix") == 0) {
      run = [] { return absl::FailedPreconditionError("--prefix is required, or --namespace"); };
      return;
    }
    run = [flags, connection] {
      ETCDD_ASSIGN_OR_RETURN(const auto client, connection.Connect());
      return undo::Undo(*flags, *client, connection.Form());
    };
  });
}

}  // namespace etcdd::utl
