#include "cmd/etcddutl/cluster/machine/switch_record.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::cluster {
namespace {

constexpr std::array<std::string_view, 8> kPhaseNames = {
    "stopping", "stopped", "converting", "switched", "leaving", "left", "joining", "resuming"};

}  // namespace

std::string SwitchRecordText(const SwitchRecord& record) {
  const EtcdService& etcd = record.etcd;
  return init::VariablesText(
      {{"PHASE", std::string(kPhaseNames[static_cast<size_t>(record.phase)])},
       {"UNIT", etcd.unit},
       {"PROGRAM", etcd.program},
       {"RELEASE", etcd.release},
       {"USER", absl::StrCat(etcd.user)},
       {"GROUP", absl::StrCat(etcd.group)},
       {"GROUPS", etcd.groups},
       {"DATA_DIR", etcd.data_dir},
       {"WAL_DIR", etcd.wal_dir},
       {"FULL_STOP_CAUSE", record.full_stop_cause},
       {"LEFT_MEMBER", absl::StrCat(record.left_member)}});
}

absl::StatusOr<SwitchRecord> ParseSwitchRecord(const std::string& text) {
  init::Variables values = InstalledVariables(text);
  SwitchRecord record;
  EtcdService& etcd = record.etcd;
  etcd.unit = values["UNIT"];
  etcd.program = values["PROGRAM"];
  etcd.release = values["RELEASE"];
  etcd.groups = values["GROUPS"];
  etcd.data_dir = values["DATA_DIR"];
  etcd.wal_dir = values["WAL_DIR"];
  record.full_stop_cause = values["FULL_STOP_CAUSE"];
  const auto* const phase = std::ranges::find(kPhaseNames, values["PHASE"]);
  if (phase == kPhaseNames.end() || !etcd.unit.ends_with(".service") ||
      !etcd.data_dir.starts_with('/') || !absl::SimpleAtoi(values["USER"], &etcd.user) ||
      !absl::SimpleAtoi(values["GROUP"], &etcd.group) ||
      !absl::SimpleAtoi(values["LEFT_MEMBER"], &record.left_member)) {
    return absl::DataLossError(absl::StrCat(
        init::Installed(kSwitchRecord), " is damaged, or from a later release. If the member runs ",
        "etcdd, delete that file, which gives up the way back to etcd"));
  }
  record.phase = static_cast<SwitchRecord::Phase>(phase - kPhaseNames.begin());
  return record;
}

}  // namespace etcdd::utl::cluster
