// etcddutl: work on backups and data directories, while no member runs on them. Commands, flags and
// output are etcdutl's where it has them.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <iostream>
#include <sstream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/archive/archive_commands.h"
#include "cmd/etcddutl/cluster/cluster_command.h"
#include "cmd/etcddutl/command_line.h"
#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/completion.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/foreign_commands.h"
#include "cmd/etcddutl/help.h"
#include "cmd/etcddutl/init/init_command.h"
#include "cmd/etcddutl/member_flags.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/subcommands.h"
#include "server/base/log.h"
#include "server/base/log/journal.h"
#include "server/base/status_macros.h"
#include "server/config/version.h"
#include "server/os/stacks.h"
#include "server/os/uncaught.h"
#include "server/process/system.h"

namespace etcdd::utl {
namespace {

// etcdutl's exit codes.
constexpr int kFailed = 1;
constexpr int kBadFeature = 4;
constexpr int kBadArguments = 128;

struct Flags {
  std::string form = "simple";
  std::string path;
  std::vector<std::string> paths;
  int64_t revision = 0;
  RestoreFlags restore;
  ImportFlags import;
  std::string export_path;
  std::string target_version;
  std::string data_dir;
  std::string wal_dir;
  std::string ignored;
  bool is_ignored = false;
};

using Command = std::function<absl::Status()>;

// What `snapshot` does with its file. One that is missing, or one too many, is a mistake with an
// exit code of its own.
Command WithOneFile(const Flags& flags, std::string command,
                    std::function<absl::Status(const std::string& path)> run) {
  return [&flags, command = std::move(command), run = std::move(run)] {
    if (flags.paths.size() == 1) return run(flags.paths.front());
    return absl::InvalidArgumentError("snapshot " + command + " requires exactly one argument");
  };
}

// Fills the flags of `command` from the member's settings first.
Command WithSettings(CLI::App& command, Command run) {
  return [&command, run = std::move(run)] {
    ETCDD_RETURN_IF_ERROR(ApplySettings(command));
    return run();
  };
}

absl::Status PrepareExport(CLI::App& command, Flags& flags) {
  if (command.count("FILE") == 0) {  // the settings stand for SOURCE, so the one argument is FILE
    if (flags.path.empty()) return absl::FailedPreconditionError("FILE is required");
    flags.export_path = flags.path;
    command.get_option("SOURCE")->clear();
  }
  return ApplySettings(command);
}

void AddSnapshotCommands(CLI::App& app, Flags& flags, Command& run) {
  CLI::App& snapshot =
      *app.add_subcommand("snapshot", "Inspect, restore and export snapshot files");

  CLI::App& status = *snapshot.add_subcommand(
      "status", "Print the hash, revision, key count and size of a snapshot file");
  status.add_option("FILE", flags.paths, "Snapshot file, database file or data directory")
      ->option_text(" ");
  AddSettingsFlagsFor(status, "FILE");
  status.get_option("FILE")->required(false);
  status.callback([&] {
    run = WithOneFile(flags, "status",
                      [&](const std::string& path) { return SnapshotStatus(path, flags.form); });
    run = WithSettings(status, run);
  });

  CLI::App& restore =
      *snapshot.add_subcommand("restore", "Restore a snapshot file with etcdutl's defaults");
  RestoreFlags& to = flags.restore;
  restore.add_option("FILE", flags.paths, "Snapshot file from etcd or etcdd")->option_text(" ");
  AddSettingsFlags(restore);
  AddMemberFlags(restore, to);
  restore.add_flag("--skip-hash-check", to.skip_hash_check,
                   "Ignore a missing or wrong checksum. Needed for a copy of member/snap/db");
  restore.add_option("--bump-revision", to.bump_revision,
                     "Bump the revision by this amount. Needs --mark-compacted");
  restore.add_flag("--mark-compacted", to.mark_compacted,
                   "Mark the bumped revision as compacted, so that watchers list again");
  restore.add_option("--initial-memory-map-size", flags.ignored,
                     "No effect; accepted for compatibility with etcdutl");
  restore.callback([&] {
    run = WithOneFile(flags, "restore", [&](const std::string& path) {
      ETCDD_RETURN_IF_ERROR(ApplyRestoreSettings(restore, flags.restore));
      flags.restore.path = path;
      return SnapshotRestore(flags.restore);
    });
  });

  CLI::App& out = *snapshot.add_subcommand(
      "export", "Write a snapshot file from a stopped member, or convert one for an older etcd");
  out.add_option("SOURCE", flags.path, "Data directory or snapshot file")->required();
  out.add_option("FILE", flags.export_path, "Snapshot file to write")->required();
  out.add_option("--wal-dir", flags.wal_dir, "WAL directory, if it is separate");
  out.add_option("--target-version", flags.target_version,
                 "Write the file for this version of etcd, such as 3.5");
  out.add_flag("--yes", kUnusedYesHelp);
  AddSettingsFlagsFor(out, "SOURCE");
  RequireUnlessSettings(out, "FILE");
  out.get_option("FILE")->description("Snapshot file to write");
  out.callback([&] {
    run = [&] {
      ETCDD_RETURN_IF_ERROR(PrepareExport(out, flags));
      return SnapshotExport(flags.path, flags.export_path, flags.target_version, flags.wal_dir);
    };
  });
}

void AddImportFlags(CLI::App& command, ImportFlags& flags) {
  command.add_option("--data-dir", flags.from, "Data directory of a stopped etcd")->required();
  command.add_option("--wal-dir", flags.from_wal_dir,
                     "WAL directory of that etcd, if it is separate");
  command.add_option("--to", flags.to, "Data directory to create");
  command.add_option("--to-wal-dir", flags.to_wal_dir, "Separate WAL directory to create");
  AddSettingsFlagsFor(command, "--data-dir");
}

void AddOtherCommands(CLI::App& app, Flags& flags, Command& run) {
  CLI::App& hash = *app.add_subcommand("hashkv", "Print the hash of the keys and values");
  hash.add_option("FILE", flags.path, "Snapshot file, database file or data directory")->required();
  hash.add_option("--rev", flags.revision, "Hash up to this revision; 0 means the latest");
  AddSettingsFlagsFor(hash, "FILE");
  hash.callback([&] {
    run = WithSettings(hash, [&] { return HashKv(flags.path, flags.revision, flags.form); });
  });

  CLI::App& importing =
      *app.add_subcommand("import", "Convert an etcd data directory into a new one for etcdd");
  AddImportFlags(importing, flags.import);
  importing.get_option("--to")->required();
  importing.callback([&] { run = WithSettings(importing, [&] { return Import(flags.import); }); });

  // etcdutl's command, and with --to a former name of `import`.
  CLI::App& migrate =
      *app.add_subcommand("migrate", "Print how to convert the data for an older etcd");
  AddImportFlags(migrate, flags.import);
  migrate.add_option("--target-version", flags.target_version, "Version of etcd, such as 3.5");
  migrate.add_flag("--force", flags.is_ignored, "No effect");
  migrate.callback([&] {
    run = [&] {
      ETCDD_RETURN_IF_ERROR(ApplySettings(migrate));
      if (!flags.import.to.empty()) return Import(flags.import);
      return Migrate(flags.import.from, flags.target_version);
    };
  });

  CLI::App& wal = *app.add_subcommand("wal", "Inspect the write-ahead log (WAL)");
  CLI::App& dump = *wal.add_subcommand("dump", "Print the records of the WAL");
  dump.add_option("DATA-DIR", flags.data_dir, "Data directory of etcd or etcdd")->required();
  dump.add_option("--wal-dir", flags.wal_dir, "WAL directory, if it is separate");
  AddSettingsFlagsFor(dump, "DATA-DIR");
  dump.callback(
      [&] { run = WithSettings(dump, [&] { return DumpWal(flags.data_dir, flags.wal_dir); }); });

  CLI::App& defrag =
      *app.add_subcommand("defrag", "No effect: a running member frees disk space by itself");
  defrag.add_option("--data-dir", flags.data_dir, "Data directory");
  AddSettingsFlags(defrag);
  defrag.callback([&] { run = WithSettings(defrag, [&] { return Defrag(flags.data_dir); }); });

  app.add_subcommand("version", "Print the version")->callback([&] {
    run = [&] {
      std::printf("etcdutl version: %s\nAPI version: 3.7\n",
                  std::string(server::kEtcdVersion).c_str());
      if (app.get_name() != "etcdutl") {
        std::printf("etcddutl version: %s\n", std::string(server::kEtcddVersion).c_str());
      }
      return absl::OkStatus();
    };
  });
}

// Prints the error, if there is one; returns the exit code.
int Exit(const absl::Status& status) {
  if (status.ok()) return 0;
  base::PrintError("Error: " + std::string(status.message()) + "\n");
  if (absl::IsInvalidArgument(status)) return kBadArguments;
  return absl::IsUnimplemented(status) ? kBadFeature : kFailed;
}

int Main(int argc, char** argv) {
  base::SetLogFormat(base::LogFormat::kConsole);
  server::RaiseDescriptorLimit();  // a database has hundreds of files
  Flags flags;
  Command run;
  int verdict = 0;  // the exit code of a command that has done its work
  const std::string name = CalledAs(argv[0]);
  CLI::App app("Back up, restore, inspect and manage etcdd. Replaces etcdutl.", name);
  app.fallthrough();
  app.require_subcommand(0, 1);  // so an argument may have the name of a command
  app.option_defaults()->take_last();
  app.add_option("-w,--write-out", flags.form, "Output format: simple, json, fields or table")
      ->capture_default_str();
  app.add_option("--timeout", flags.ignored, "No effect: a locked data directory fails at once");
  AddInitCommands(app, run);
  AddClusterCommands(app, flags.form, run);
  AddSnapshotCommands(app, flags, run);
  AddArchiveCommands(app, flags.form, run);
  AddRestoreCommand(app, flags.form, run);
  AddUndo(app, run);
  AddOtherCommands(app, flags, run);
  AddRescueCommands(app, flags.form, run);
  AddDuCommand(app, run);
  AddQuotaCommands(app, run);
  AddMigrateCluster(app, run);
  AddDoctorCommand(app, run, verdict);
  AddResizeCommand(app, run);
  AddFailoverCommand(app, run);
  AddSetAsideCommand(app, run);
  AddTopCommand(app, run);
  AddConsoleCommand(app, run);
  AddAuditCommand(app, flags.form, run);
  AddCompletionCommands(app, run);
  ArrangeHelp(app);
  std::vector<std::string> words(argv + 1, argv + argc);
  if (name == "bbolt") {
    words.insert(words.begin(), name);
  } else if (!words.empty() && words.front() == "help") {
    words.erase(words.begin());
    words.push_back("--help");
  }
  if (const absl::Status foreign = RefuseForeignCommand(words); !foreign.ok()) return Exit(foreign);
  words = WriteOut(app, std::move(words));
  std::reverse(words.begin(), words.end());  // as the parser wants them
  const auto failed = [&app](int code) {
    return app.got_subcommand("doctor") ? kHealthUnknown : code;
  };
  try {
    app.parse(std::move(words));
  } catch (const CLI::ParseError& error) {
    std::ostringstream mistake;
    const int code = app.exit(error, std::cout, mistake);
    base::PrintError(mistake.str());
    return code == 0 ? 0 : failed(kFailed);
  }
  if (!run) {
    std::fputs(app.help().c_str(), stdout);  // of the command that lacks another one
    return 0;
  }
  const absl::Status status = run();
  return status.ok() ? verdict : failed(Exit(status));
}

}  // namespace
}  // namespace etcdd::utl

int main(int argc, char** argv) {
  etcdd::os::LogUncaughtExceptions();
  return etcdd::os::RunWithLargeStacks([&] { return etcdd::utl::Main(argc, argv); });
}
