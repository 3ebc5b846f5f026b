#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/subcommands.h"
#include "cmd/etcddutl/terminal.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/check_dir.h"
#include "server/backup/damaged_store.h"
#include "server/backup/progress.h"
#include "server/backup/salvage.h"
#include "server/base/status_macros.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/hidden_files.h"
#include "server/datadir/own_dir.h"
#include "server/health/advice.h"

namespace etcdd::utl {
namespace {

using backup::Finding;
using Json = nlohmann::ordered_json;

constexpr size_t kPrintedFindingsMax = 100;
constexpr size_t kPrintedDoubtfulKeysMax = 1000;

struct DirFlags {
  std::string dir;
  std::string wal_dir;
  std::string to;
};

absl::Status CheckForm(const std::string& form) {
  if (form == "simple" || form == "json") return absl::OkStatus();
  return absl::UnimplementedError(
      absl::StrCat("this command writes simple or json, not \"", form, "\""));
}

void PrintFindings(const std::vector<Finding>& findings) {
  for (size_t i = 0; i < std::min(findings.size(), kPrintedFindingsMax); ++i) {
    const Finding& finding = findings[i];
    std::printf("%s: %s\n", finding.file.c_str(), finding.what.c_str());
    if (!finding.lost.empty()) std::printf("  lost: %s\n", finding.lost.c_str());
  }
  if (findings.size() > kPrintedFindingsMax) {
    std::printf("and %zu more\n", findings.size() - kPrintedFindingsMax);
  }
}

Json ToJson(const std::vector<Finding>& findings) {
  Json list = Json::array();
  for (const Finding& finding : findings) {
    list.push_back({{"file", finding.file}, {"what", finding.what}, {"lost", finding.lost}});
  }
  return list;
}

void PrintJson(const Json& reply) {
  // Names of files may be no UTF-8.
  std::puts(reply.dump(-1, ' ', false, Json::error_handler_t::replace).c_str());
}

// Fills `report`; says whether the file has a checksum.
absl::StatusOr<bool> ReadBackup(const std::string& path, backup::DirReport* report) {
  ETCDD_ASSIGN_OR_RETURN(const Source source, OpenSource(ThisMachine(), path));
  const mvcc::View& view = *source.view;
  ETCDD_RETURN_IF_ERROR(mvcc::CountLiveKeys(view).status());  // reads each record
  ETCDD_ASSIGN_OR_RETURN(report->revision, mvcc::LastRevision(view));
  ETCDD_ASSIGN_OR_RETURN(const backup::StoreFacts facts, backup::ReadFacts(view));
  report->compact_revision = facts.compact_revision;
  ETCDD_RETURN_IF_ERROR(
      view.Scan(mvcc::Bucket::kKey, {}, {}, [report](std::string_view, std::string_view) {
        ++report->records;
        return true;
      }));
  return source.has_checksum;
}

absl::Status CheckBackup(const std::string& path, const std::string& form) {
  backup::DirReport report;
  const absl::StatusOr<bool> has_checksum = ReadBackup(path, &report);
  const absl::Status& status = has_checksum.status();
  if (!status.ok() && !absl::IsDataLoss(status)) return status;
  if (!status.ok()) report.findings.push_back({path, std::string(status.message()), ""});
  if (form == "json") {
    PrintJson({{"whole", status.ok()},
               {"checksum", has_checksum.value_or(false)},
               {"revision", report.revision},
               {"compactRevision", report.compact_revision},
               {"records", report.records},
               {"findings", ToJson(report.findings)}});
  } else if (status.ok()) {
    std::printf("whole: revision %ld, %lu revisions of keys, %s\n", report.revision, report.records,
                *has_checksum ? "the checksum is right"
                              : "no checksum: a changed key or value would not show");
  }
  return status;
}

absl::Status Check(const DirFlags& flags, const std::string& form) {
  ETCDD_RETURN_IF_ERROR(CheckForm(form));
  std::error_code error;
  const std::filesystem::file_status kind = std::filesystem::status(flags.dir, error);
  if (kind.type() == std::filesystem::file_type::not_found) {
    return absl::NotFoundError(absl::StrCat(flags.dir, ": no such file or directory"));
  }
  if (!error && !std::filesystem::is_directory(kind)) return CheckBackup(flags.dir, form);
  const server::DataDir dir = server::FindDataDir(*ThisMachine().fs, flags.dir, flags.wal_dir);
  ETCDD_RETURN_IF_ERROR(server::CheckNoHiddenFiles(*ThisMachine().fs, dir));
  ETCDD_ASSIGN_OR_RETURN(backup::DirReport report, backup::CheckDir(ThisMachine(), dir));
  ETCDD_ASSIGN_OR_RETURN(const auto note, server::ReadDamageNote(*base::NewPosixFileSystem(), dir));
  if (note.has_value() && !note->removed) {
    report.findings.push_back({server::DamageNotePath(dir),
                               "a repair has not ended; the member found: " + note->found, ""});
  }
  const size_t damaged = report.findings.size();
  if (form == "json") {
    PrintJson({{"whole", damaged == 0},
               {"revision", report.revision},
               {"compactRevision", report.compact_revision},
               {"records", report.records},
               {"index", report.index},
               {"lastIndex", report.last_index},
               {"findings", ToJson(report.findings)}});
  } else {
    PrintFindings(report.findings);
    std::printf("%s: revision %ld, %lu revisions of keys, log up to index %lu\n",
                damaged == 0 ? "whole" : "can be read", report.revision, report.records,
                report.last_index);
    // After a crash, the figures could make data with writes look empty.
    if (report.last_index > report.index) {
      std::printf("The revisions leave out the writes after index %lu, which are only in the WAL\n",
                  report.index);
    }
  }
  if (damaged == 0) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat(flags.dir, " is damaged (", damaged, damaged == 1 ? " place)" : " places)"));
}

// Each is a sentence without its full stop.
std::vector<std::string> WarningsOf(const backup::SalvageReport& report) {
  if (!report.is_lossy) return {};
  std::vector<std::string> warnings = {
      "Data may be lost. Prefer another member, and then the archive (`etcddutl backup list`)",
      "Keys and leases that the lost part has changed may be missing, outdated, or back after "
      "their deletion. The revision may be lower than clients have seen",
      absl::StrCat("If you start a member on this directory instead of restoring it, ",
                   server::kRestartClients)};
  if (!report.doubtful_keys.empty()) {
    warnings.push_back(absl::StrCat(report.doubtful_keys.size(), " keys that may be wrong are in ",
                                    report.doubtful_keys_file, ". The list may be incomplete"));
  }
  if (!report.root_password_file.empty()) {
    warnings.push_back(absl::StrCat(
        "Changes of users or roles may be lost. So authentication is on, and the only user is "
        "root, with the new password in ",
        report.root_password_file,
        ". Check the roles, add the users again, and delete that file. If the cluster had no "
        "authentication, run `etcdctl --user root auth disable`"));
  } else if (report.has_auth) {
    warnings.emplace_back("Authentication is on. Check the latest changes of users and roles");
  } else {
    warnings.emplace_back("Authentication is off, as it was before the damage");
  }
  for (const std::string& user : report.removed_users) warnings.push_back("Removed user " + user);
  warnings.emplace_back(
      "The data gets a new cluster ID. Give it a new --backup-url, if it has one, or a restore "
      "will ask which of the two clusters you mean");
  return warnings;
}

void PrintLoss(const backup::SalvageReport& report) {
  PrintFindings(report.rebuilt);
  if (!report.rebuilt.empty()) std::puts("rebuilt the database from the WAL, which has all writes");
  PrintFindings(report.lost);
  if (report.doubtful_keys.size() <= kPrintedDoubtfulKeysMax) {
    for (const std::string& key : report.doubtful_keys) {
      std::printf("  may be wrong: %s\n", ForTerminal(key).c_str());
    }
  }
  for (const std::string& warning : WarningsOf(report)) {
    std::printf("Warning: %s.\n", ForTerminal(warning).c_str());
  }
}

absl::Status Salvage(const DirFlags& flags, const std::string& form) {
  ETCDD_RETURN_IF_ERROR(CheckForm(form));
  backup::Offline offline = ThisMachine();
  offline.progress = backup::LogProgress(*offline.clock, "saving what is whole", {});
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(server::DataDir(flags.to)));
  offline.fs = fs.get();
  const server::DataDir from = server::FindDataDir(*ThisMachine().fs, flags.dir, flags.wal_dir);
  ETCDD_RETURN_IF_ERROR(server::CheckNoHiddenFiles(*fs, from));
  ETCDD_ASSIGN_OR_RETURN(const backup::SalvageReport report,
                         backup::Salvage(offline, from, server::DataDir(flags.to)));
  server::WarnIfOwnedByRoot(server::DataDir(flags.to));
  if (form == "json") {
    PrintJson({{"complete", report.lost.empty()},
               {"revision", report.revision},
               {"records", report.records},
               {"entries", report.entries},
               {"forceNewCluster", report.had_others},
               {"lost", ToJson(report.lost)},
               {"rebuilt", ToJson(report.rebuilt)},
               {"doubtfulKeysFile", report.doubtful_keys_file},
               {"rootPasswordFile", report.root_password_file},
               {"warnings", WarningsOf(report)}});
    return absl::OkStatus();
  }
  PrintLoss(report);
  std::printf("saved to %s: %lu revisions of keys up to revision %ld, %lu entries of the log\n",
              flags.to.c_str(), report.records, report.revision, report.entries);
  if (report.had_others) {
    std::printf(
        "if the other members have a majority, do not use this directory: start the damaged "
        "member, and it repairs itself. If it does not, replace it. Without that majority, stop "
        "all members first\n");
  }
  // Its revision may be lower than clients have seen, and the restore bumps that.
  const std::string advice = Advice(server::Remedy::kExportSnapshot, {.data_dir = flags.to});
  std::printf("to use it, %s, and restore the cluster from FILE (%s)\n",
              ForTerminal(advice).c_str(), server::kPageOnRestoring);
  return absl::OkStatus();
}

}  // namespace

void AddRescueCommands(CLI::App& app, const std::string& form, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<DirFlags>();
  const auto set_work = [&](CLI::App& command,
                            absl::Status (*work)(const DirFlags&, const std::string&)) {
    AddSettingsFlagsFor(command, "DATA-DIR");
    const auto with_settings = [&command, &form, flags, work] {
      ETCDD_RETURN_IF_ERROR(ApplySettings(command));
      return work(*flags, form);
    };
    command.callback([&run, with_settings] { run = with_settings; });
  };
  CLI::App& check = *app.add_subcommand(
      "check", "Check a data directory or snapshot file for corruption; exits with 0 if intact");
  check.add_option("DATA-DIR", flags->dir,
                   "Data directory of a stopped member, or a snapshot file; it is not changed");
  check.add_option("--wal-dir", flags->wal_dir, "WAL directory, if it is separate");
  set_work(check, Check);

  CLI::App& salvage = *app.add_subcommand(
      "salvage", "Copy the intact data of a corrupt data directory to a new one");
  salvage.add_option("DATA-DIR", flags->dir,
                     "Data directory of a stopped member; it is not changed");
  salvage.add_option("--wal-dir", flags->wal_dir, "WAL directory, if it is separate");
  salvage.add_option("--to", flags->to, "Data directory to create")->required();
  salvage.add_flag("--yes", kUnusedYesHelp);
  set_work(salvage, Salvage);
}

}  // namespace etcdd::utl
