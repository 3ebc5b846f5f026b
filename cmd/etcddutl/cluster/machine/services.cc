#include "cmd/etcddutl/cluster/machine/services.h"

#include <poll.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kUnits[] = "/etc/systemd/system";
constexpr char kBlock[] = "blocked-by-etcddutl.conf";
constexpr int kPauseMilliseconds = 100;

std::string DropIn(const std::string& unit, const char* name) {
  return absl::StrCat(kUnits, "/", unit, ".d/", name);
}

absl::Status Systemctl(std::vector<std::string> words) {
  words.insert(words.begin(), "systemctl");
  return RunProgram(words).status();
}

std::string Property(const std::string& unit, const char* name) {
  return RunProgram({"systemctl", "show", "--value", "--property", name, unit}).value_or("");
}

std::string Escaped(const std::string& path) { return absl::StrReplaceAll(path, {{"%", "%%"}}); }

absl::Status Write(const std::string& path, const std::string& text) {
  const auto fs = base::NewPosixFileSystem();
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(*fs, base::ParentOf(path)));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(*fs, path, text));
  // systemd warns of a file that only root can read.
  chmod(base::ParentOf(path).c_str(), 0755);
  chmod(path.c_str(), 0644);
  return absl::OkStatus();
}

class SystemdServices final : public Services {
 public:
  // `systemctl disable` would also delete aliases, and a unit that is a link.
  absl::Status Block(const std::string& unit) override {
    // With %n, the drop-in of etcd has no effect once that name is an alias of etcdd.
    ETCDD_RETURN_IF_ERROR(
        Write(DropIn(unit, kBlock),
              absl::StrCat("# etcddutl has blocked this service, because another one runs the "
                           "member. To change that,\n"
                           "# run `etcddutl cluster apply`, with or without --back.\n"
                           "[Unit]\nConditionPathExists=!",
                           DropIn("%n", kBlock), "\n")));
    ETCDD_RETURN_IF_ERROR(ForEachWants([&](const std::string& folder) {
      return base::RemoveDurably(*fs_, base::JoinPath(folder, unit));
    }));
    ETCDD_RETURN_IF_ERROR(Systemctl({"daemon-reload"}));
    return StopOnce(unit);
  }

  absl::Status Start(const std::string& unit) override {
    // `cluster restore` leaves the second one.
    for (const char* name : {kBlock, "start-only-if-enabled.conf"}) {
      if (!fs_->Exists(DropIn(unit, name))) continue;
      ETCDD_RETURN_IF_ERROR(base::RemoveDurably(*fs_, DropIn(unit, name)));
    }
    ETCDD_RETURN_IF_ERROR(Systemctl({"enable", unit}));
    ETCDD_RETURN_IF_ERROR(
        ForEachWants([&](const std::string& folder) { return fs_->SyncDir(folder); }));
    ETCDD_RETURN_IF_ERROR(fs_->SyncDir(kUnits));
    ETCDD_RETURN_IF_ERROR(Systemctl({"daemon-reload"}));
    if (StateOf(unit) != Service::kFailing) return Systemctl({"start", "--no-block", unit});
    // Otherwise the earlier failure would look like that of this start.
    ETCDD_RETURN_IF_ERROR(StopOnce(unit));
    return Systemctl({"start", "--no-block", unit});
  }

  absl::Status RequireMounts(const std::vector<std::string>& paths) override {
    std::string text = "# The member's data has stayed where etcd had it.\n[Unit]\n";
    for (const std::string& path : paths) {
      absl::StrAppend(&text, "RequiresMountsFor=\"", Escaped(path), "\"\n");
    }
    return Write(DropIn(kEtcddUnit, "data-of-etcd.conf"), text);
  }

  absl::Status StartOnce(const std::string& unit, const EtcdService& etcd,
                         const std::map<std::string, std::string>& variables) override {
    std::vector<std::string> words = {"systemd-run",
                                      "--no-block",
                                      "--collect",
                                      "--unit=" + unit,
                                      "--service-type=notify",
                                      "--property=TimeoutStartSec=infinity",
                                      "--property=LimitNOFILE=65536",
                                      "--property=SupplementaryGroups=" + etcd.groups,
                                      absl::StrCat("--uid=", etcd.user),
                                      absl::StrCat("--gid=", etcd.group)};
    for (const auto& [name, value] : variables) {
      words.push_back(absl::StrCat("--setenv=", name, "=", value));
    }
    words.push_back(etcd.program);
    return RunProgram(words).status();
  }

  absl::Status StopOnce(const std::string& unit) override {
    absl::Status stopped = Systemctl({"stop", unit});
    if (!stopped.ok() && Property(unit, "LoadState") != "not-found") return stopped;
    Systemctl({"reset-failed", unit}).IgnoreError();  // it fails for a unit that is gone
    return absl::OkStatus();
  }

  Service StateOf(const std::string& unit) override {
    // A unit that waits for another one is inactive, and has a job.
    const bool has_job = !Property(unit, "Job").empty();
    const Service state = ServiceOf(Property(unit, "ActiveState"), Property(unit, "SubState"));
    return state == Service::kStopped && has_job ? Service::kStarting : state;
  }

  std::string LastError(const std::string& unit) override {
    const std::string log =
        RunProgram({"journalctl", "--output=cat", "--lines=50", "--unit", unit}).value_or("");
    std::string error;
    std::string last;
    for (const absl::string_view line : absl::StrSplit(log, '\n', absl::SkipEmpty())) {
      last = std::string(line);
      for (const char* sign : {R"("level":"error")", R"("level":"fatal")", R"("level":"panic")",
                               "failed to verify flags"}) {
        if (absl::StrContains(line, sign)) error = last;
      }
    }
    return error.empty() ? last : error;
  }

  void Pause() override { poll(nullptr, 0, kPauseMilliseconds); }

 private:
  template <typename Work>
  absl::Status ForEachWants(Work work) {
    ETCDD_ASSIGN_OR_RETURN(const auto names, fs_->List(kUnits));
    for (const std::string& name : names) {
      if (name.ends_with(".wants")) ETCDD_RETURN_IF_ERROR(work(base::JoinPath(kUnits, name)));
    }
    return absl::OkStatus();
  }

  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
};

}  // namespace

std::unique_ptr<Services> NewSystemdServices() { return std::make_unique<SystemdServices>(); }

absl::Status AllowAgainAfterChanges(const std::string& tool, const std::set<std::string>& folders) {
  const std::string command = Escaped(tool) + " cluster machine allow-again\n";
  const std::string head = "[Unit]\nDescription=Let the user etcdd read its certificates\n";
  std::string watch = head + "PartOf=etcdd.service\n[Path]\n";
  for (const std::string& folder : folders)
    absl::StrAppend(&watch, "PathChanged=", Escaped(folder), "\n");
  // systemd misses the changes while the service runs, so that waits for the end of a renewal.
  const std::map<std::string, std::string> files = {
      {absl::StrCat(kUnits, "/etcdd-allow.path"), watch},
      {absl::StrCat(kUnits, "/etcdd-allow.service"),
       absl::StrCat(head, "StartLimitIntervalSec=0\n[Service]\nType=oneshot\n",
                    "ExecStartPre=/bin/sleep 2\nExecStart=", command)},
      {DropIn(kEtcddUnit, "own-certificates.conf"),
       "[Unit]\nWants=etcdd-allow.path\n[Service]\nExecStartPre=-+" + command}};
  const auto fs = base::NewPosixFileSystem();
  const auto is_there = [&fs](const auto& file) {
    return base::ReadFile(*fs, file.first).value_or("") == file.second;
  };
  if (folders.empty() || std::ranges::all_of(files, is_there)) return absl::OkStatus();
  for (const auto& [path, text] : files) ETCDD_RETURN_IF_ERROR(Write(path, text));
  ETCDD_RETURN_IF_ERROR(Systemctl({"daemon-reload"}));
  return Systemctl({"try-restart", "etcdd-allow.path"});
}

absl::StatusOr<std::string> RunProgram(const std::vector<std::string>& words) {
  std::string command = "exec";
  for (const std::string& word : words) absl::StrAppend(&command, " ", base::ShellWord(word));
  std::FILE* const pipe = popen((command + " 2>&1").c_str(), "re");
  if (pipe == nullptr) return absl::ErrnoToStatus(errno, "cannot run " + words.front());
  std::string output;
  std::array<char, 4096> buffer{};
  while (const size_t count = std::fread(buffer.data(), 1, buffer.size(), pipe)) {
    output.append(buffer.data(), count);
  }
  absl::StripAsciiWhitespace(&output);
  if (pclose(pipe) == 0) return output;
  return absl::FailedPreconditionError(absl::StrCat(words.front(), " has failed: ", output));
}

}  // namespace etcdd::utl::cluster
