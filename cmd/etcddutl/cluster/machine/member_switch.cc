#include "cmd/etcddutl/cluster/machine/member_switch.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd/flag_table.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/old_flags.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

// etcd's own unit says how the cluster was founded. Only a first start reads those settings.
constexpr char kJoinUnit[] = "etcd-joins.service";

}  // namespace

MemberSwitch::MemberSwitch(Machine machine, SwitchRecord record)
    : machine_(std::move(machine)), record_(std::move(record)) {
  const EtcdService& etcd = record_.etcd;
  etcd_ = {etcd.data_dir, etcd.wal_dir, etcd.user, etcd.group};
  const std::string& data_dir = machine_.settings["ETCD_DATA_DIR"];
  etcdd_ = {data_dir.empty() ? init::kDefaultDataDir : data_dir, machine_.settings["ETCD_WAL_DIR"],
            machine_.etcdd.user, machine_.etcdd.group};
}

absl::StatusOr<MemberSwitch> MemberSwitch::Open(Machine machine,
                                                std::optional<SwitchRecord> first) {
  const absl::StatusOr<std::string> text = base::ReadFile(*machine.fs, machine.record_path);
  if (absl::IsNotFound(text.status()) && first.has_value()) {
    return MemberSwitch(std::move(machine), *std::move(first));
  }
  ETCDD_RETURN_IF_ERROR(text.status());
  ETCDD_ASSIGN_OR_RETURN(SwitchRecord record, ParseSwitchRecord(*text));
  return MemberSwitch(std::move(machine), std::move(record));
}

absl::Status MemberSwitch::Enter(Phase phase) {
  record_.phase = phase;
  return base::WriteDurably(*machine_.fs, machine_.record_path, SwitchRecordText(record_));
}

absl::Status MemberSwitch::Expect(std::initializer_list<Phase> phases) const {
  if (std::ranges::count(phases, record_.phase) > 0) return absl::OkStatus();
  return absl::AbortedError("the machine has changed since it was read. Repeat the command");
}

absl::Status MemberSwitch::CompleteSwitch() {
  ETCDD_RETURN_IF_ERROR(machine_.services->Block(record_.etcd.unit));
  ETCDD_RETURN_IF_ERROR(machine_.services->Start(kEtcddUnit));
  return Enter(Phase::kSwitched);
}

absl::StatusOr<bool> MemberSwitch::StopUnlessConverted() {
  ETCDD_ASSIGN_OR_RETURN(bool is_converted, IsConverted(*machine_.fs, etcd_, etcdd_));
  if (!is_converted) {
    ETCDD_RETURN_IF_ERROR(Enter(Phase::kStopping));
    ETCDD_RETURN_IF_ERROR(machine_.services->Block(kEtcddUnit));
    // Only the answer after the stop is final.
    ETCDD_ASSIGN_OR_RETURN(is_converted, IsConverted(*machine_.fs, etcd_, etcdd_));
  }
  if (is_converted) ETCDD_RETURN_IF_ERROR(CompleteSwitch());
  return is_converted;
}

absl::Status MemberSwitch::Stop() {
  ETCDD_RETURN_IF_ERROR(Expect({Phase::kStopping, Phase::kStopped, Phase::kConverting}));
  ETCDD_RETURN_IF_ERROR(CheckNothingIsInTheWay(*machine_.fs, etcd_, etcdd_));
  ETCDD_ASSIGN_OR_RETURN(const bool is_converted, StopUnlessConverted());
  if (is_converted) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(machine_.services->Block(record_.etcd.unit));
  return Enter(Phase::kStopped);
}

absl::Status MemberSwitch::StartConversion() {
  if (record_.phase == Phase::kStopping) ETCDD_RETURN_IF_ERROR(Stop());
  if (record_.phase == Phase::kSwitched) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(Expect({Phase::kStopped, Phase::kConverting}));
  // The data moves before etcdd can start, so a later repetition has nothing to move.
  if (record_.phase == Phase::kStopped) {
    // etcdd must not start on an empty mount point.
    ETCDD_RETURN_IF_ERROR(IsConverted(*machine_.fs, etcd_, etcdd_).status());
    ETCDD_RETURN_IF_ERROR(GiveToEtcdd(*machine_.fs, etcd_, etcdd_));
    std::vector<std::string> paths = {etcdd_.data_dir};
    if (!etcdd_.wal_dir.empty()) paths.push_back(etcdd_.wal_dir);
    ETCDD_RETURN_IF_ERROR(machine_.services->RequireMounts(paths));
    ETCDD_RETURN_IF_ERROR(Enter(Phase::kConverting));
  }
  return machine_.services->Start(kEtcddUnit);
}

absl::Status MemberSwitch::FailAndResume(const std::string& cause) {
  if (!record_.full_stop_cause.empty()) {
    return absl::FailedPreconditionError("it has not converted its data: " + cause);
  }
  if (const absl::Status resumed = Resume(); !resumed.ok()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "it has not converted its data, and etcd has not started either (", resumed.message(),
        "). Repeat the command, or add --back. The cause: ", cause));
  }
  if (record_.phase == Phase::kSwitched) return absl::OkStatus();
  return absl::FailedPreconditionError("it has not converted its data, and runs etcd again: " +
                                       cause);
}

absl::StatusOr<bool> MemberSwitch::Switch(absl::Duration timeout) {
  if (record_.phase == Phase::kSwitched) return true;
  ETCDD_RETURN_IF_ERROR(Expect({Phase::kStopping, Phase::kStopped, Phase::kConverting}));
  if (const absl::Status started = StartConversion(); !started.ok()) {
    // Nothing has stopped before the record exists.
    if (!machine_.fs->Exists(machine_.record_path)) return started;
    ETCDD_RETURN_IF_ERROR(FailAndResume(std::string(started.message())));
    return true;
  }
  const absl::Duration end = machine_.clock->Monotonic() + timeout;
  while (true) {
    const bool runs = machine_.services->StateOf(kEtcddUnit) >= Service::kStarting;
    ETCDD_ASSIGN_OR_RETURN(const bool is_converted, IsConverted(*machine_.fs, etcd_, etcdd_));
    if (is_converted) {
      ETCDD_RETURN_IF_ERROR(Enter(Phase::kSwitched));
      return true;
    }
    if (!runs) {
      ETCDD_RETURN_IF_ERROR(FailAndResume(machine_.services->LastError(kEtcddUnit)));
      return true;
    }
    if (machine_.clock->Monotonic() >= end) return false;
    machine_.services->Pause();
  }
}

absl::Status MemberSwitch::StartEtcd() {
  ETCDD_RETURN_IF_ERROR(Enter(Phase::kResuming));
  ETCDD_RETURN_IF_ERROR(machine_.services->Start(record_.etcd.unit));
  return base::RemoveDurably(*machine_.fs, machine_.record_path);
}

absl::Status MemberSwitch::Resume() {
  ETCDD_RETURN_IF_ERROR(
      Expect({Phase::kStopping, Phase::kStopped, Phase::kConverting, Phase::kResuming}));
  if (record_.phase != Phase::kResuming) {
    ETCDD_ASSIGN_OR_RETURN(const bool is_converted, StopUnlessConverted());
    if (is_converted) return absl::OkStatus();
    ETCDD_RETURN_IF_ERROR(GiveToEtcd(*machine_.fs, etcd_, etcdd_));
  }
  return StartEtcd();
}

absl::Status MemberSwitch::Leave(uint64_t member) {
  ETCDD_RETURN_IF_ERROR(Expect({Phase::kSwitched, Phase::kLeaving, Phase::kLeft}));
  if (record_.phase == Phase::kSwitched) record_.left_member = member;
  ETCDD_RETURN_IF_ERROR(Enter(Phase::kLeaving));
  ETCDD_RETURN_IF_ERROR(machine_.services->Block(kEtcddUnit));
  return Enter(Phase::kLeft);
}

// An older etcd ignores the variables that it does not know.
std::map<std::string, std::string> MemberSwitch::SettingsToJoin(
    const std::string& initial_cluster) const {
  std::map<std::string, std::string> variables;
  for (const cmd::FlagRow& row : cmd::AllFlags()) {
    if (row.group == cmd::FlagGroup::kOwn || row.group == cmd::FlagGroup::kLogging ||
        row.group == cmd::FlagGroup::kUnsafe) {
      continue;
    }
    const auto found = machine_.settings.find(cmd::VariableName(row.name));
    if (found != machine_.settings.end()) variables.insert(*found);
  }
  // etcd 3.5 knows only the earlier names, and 3.6 refuses a setting under both.
  for (const cmd::OldFlag& old : cmd::OldFlags()) {
    if (!record_.etcd.release.starts_with("3.5.") || old.flag.empty() || !old.gate.empty())
      continue;
    auto renamed = variables.extract(cmd::VariableName(old.flag));
    if (!renamed.empty()) variables[cmd::VariableName(old.name)] = std::move(renamed.mapped());
  }
  variables["ETCD_DATA_DIR"] = etcd_.data_dir;
  variables["ETCD_WAL_DIR"] = etcd_.wal_dir;
  variables["ETCD_INITIAL_CLUSTER"] = initial_cluster;
  variables["ETCD_INITIAL_CLUSTER_STATE"] = "existing";
  std::erase_if(variables, [](const auto& each) { return each.second.empty(); });
  return variables;
}

absl::StatusOr<bool> MemberSwitch::Join(const std::string& initial_cluster,
                                        absl::Duration timeout) {
  ETCDD_RETURN_IF_ERROR(Expect({Phase::kLeft, Phase::kJoining}));
  Services& services = *machine_.services;
  if (record_.phase == Phase::kLeft) {
    ETCDD_RETURN_IF_ERROR(SetAsideForEtcd(*machine_.fs, etcd_, etcdd_));
    ETCDD_RETURN_IF_ERROR(GiveToEtcd(*machine_.fs, etcd_, etcdd_));
    ETCDD_RETURN_IF_ERROR(Enter(Phase::kJoining));
  }
  if (services.StateOf(kJoinUnit) < Service::kStarting) {
    ETCDD_RETURN_IF_ERROR(
        services.StartOnce(kJoinUnit, record_.etcd, SettingsToJoin(initial_cluster)));
  }
  const absl::Duration end = machine_.clock->Monotonic() + timeout;
  for (Service state; (state = services.StateOf(kJoinUnit)) != Service::kReady; services.Pause()) {
    if (state < Service::kStarting) {
      return absl::FailedPreconditionError(
          absl::StrCat("etcd has not joined. Correct the cause, and repeat the command: ",
                       services.LastError(kJoinUnit)));
    }
    if (machine_.clock->Monotonic() >= end) return false;
  }
  ETCDD_RETURN_IF_ERROR(services.StopOnce(kJoinUnit));
  ETCDD_RETURN_IF_ERROR(StartEtcd());
  return true;
}

}  // namespace etcdd::utl::cluster
