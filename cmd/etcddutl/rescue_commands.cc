#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/subcommands.h"
#include "mvcc/store/record_facts.h"
#include "server/backup/check_dir.h"
#include "server/backup/damaged_store.h"
#include "server/backup/progress.h"
#include "server/backup/salvage.h"
#include "server/base/status_macros.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/hidden_files.h"
#include "server/datadir/own_dir.h"

namespace etcdd::utl {
namespace {

using backup::Finding;
using Json = nlohmann::ordered_json;

constexpr size_t kPrintedFindingsMax = 100;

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
  const server::DataDir dir(flags.dir, flags.wal_dir);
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
  }
  if (damaged == 0) return absl::OkStatus();
  return absl::DataLossError(
      absl::StrCat(flags.dir, " is damaged (", damaged, damaged == 1 ? " place)" : " places)"));
}

absl::Status Salvage(const DirFlags& flags, const std::string& form) {
  ETCDD_RETURN_IF_ERROR(CheckForm(form));
  backup::Offline offline = ThisMachine();
  offline.progress = backup::LogProgress(*offline.clock, "saving what is whole", {});
  const auto fs = base::NewPosixFileSystem(server::HoldDataDir(server::DataDir(flags.to)));
  offline.fs = fs.get();
  const server::DataDir from(flags.dir, flags.wal_dir);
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
               {"lost", ToJson(report.lost)}});
    return absl::OkStatus();
  }
  PrintFindings(report.lost);
  std::printf("saved to %s: %lu revisions of keys up to revision %ld, %lu entries of the log\n",
              flags.to.c_str(), report.records, report.revision, report.entries);
  if (report.had_others) {
    std::printf(
        "if the other members have a majority, do not use this directory: start the damaged "
        "member, and it repairs itself. Otherwise stop all members first\n");
  }
  std::printf("start it with: etcdd --data-dir %s%s\n", flags.to.c_str(),
              report.had_others ? " --force-new-cluster (the first time only)" : "");
  return absl::OkStatus();
}

}  // namespace

void AddRescueCommands(CLI::App& app, const std::string& form, std::function<absl::Status()>& run) {
  const auto flags = std::make_shared<DirFlags>();
  CLI::App& check = *app.add_subcommand(
      "check", "Check a data directory or snapshot file for corruption; exits with 0 if intact");
  check
      .add_option("DATA-DIR", flags->dir,
                  "Data directory of a stopped member, or a snapshot file; it is not changed")
      ->required();
  check.add_option("--wal-dir", flags->wal_dir, "WAL directory, if it is separate");
  check.callback([&form, &run, flags] { run = [&form, flags] { return Check(*flags, form); }; });

  CLI::App& salvage = *app.add_subcommand(
      "salvage", "Copy the intact data of a corrupt data directory to a new one");
  salvage
      .add_option("DATA-DIR", flags->dir, "Data directory of a stopped member; it is not changed")
      ->required();
  salvage.add_option("--wal-dir", flags->wal_dir, "WAL directory, if it is separate");
  salvage.add_option("--to", flags->to, "Data directory to create")->required();
  salvage.callback(
      [&form, &run, flags] { run = [&form, flags] { return Salvage(*flags, form); }; });
}

}  // namespace etcdd::utl
