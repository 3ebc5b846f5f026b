#include "cmd/etcddutl/cluster/switch_facts.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "cmd/etcddutl/cluster/survey.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

using Phase = SwitchRecord::Phase;

Stage StageOf(const SwitchRecord& record) {
  switch (record.phase) {
    case Phase::kStopping:
      return Stage::kStopping;
    case Phase::kStopped:
      return Stage::kStopped;
    case Phase::kConverting:
      return Stage::kConverting;
    // After a full stop, the cluster has etcdd's own version.
    case Phase::kSwitched:
      return record.full_stop_cause.empty() ? Stage::kSwitched : Stage::kEtcdd;
    case Phase::kLeaving:
      return Stage::kLeaving;
    case Phase::kLeft:
      return Stage::kLeft;
    case Phase::kJoining:
      return Stage::kRemoved;
    case Phase::kResuming:
      break;
  }
  return Stage::kResuming;
}

// etcd may have got other settings, or lost disk space, since `cluster adopt`.
absl::Status SurveyAgain(Host& host, absl::Duration timeout) {
  const auto look = [&](std::vector<std::string> words) {
    return host.shell->Look(std::move(words), timeout);
  };
  ETCDD_ASSIGN_OR_RETURN(const FoundServer found, Survey(look));
  if (found.Hash() != host.desired.adoption.settings_hash) {
    return absl::FailedPreconditionError(
        "etcd has other settings or another release than `cluster adopt` has found. Move the "
        "directory away, and "
        "adopt "
        "the cluster again");
  }
  host.etcd_release = found.release;
  host.record.etcd = found.service;
  return absl::OkStatus();
}

}  // namespace

absl::Status DescribeStage(Host& host, Machine& m, bool has_package, absl::Duration timeout) {
  if (!m.objection.empty()) return absl::OkStatus();
  const std::string& unit = host.desired.adoption.unit;
  ETCDD_ASSIGN_OR_RETURN(const std::string output,
                         host.shell->Look({"probe_switch", unit}, timeout));
  const Probe facts(output);
  host.is_uncompared = facts.Has("uncompared");
  const bool can_switch = facts.Has("can-switch");
  Service of_etcd = ServiceOf(facts.Value("ActiveState"), facts.Value("SubState"));
  if (of_etcd == Service::kStopped && !facts.Value("Job").empty()) of_etcd = Service::kStarting;
  if (facts.Has(kSwitchRecord)) {
    const auto record = ParseSwitchRecord(facts.FileText(kSwitchRecord));
    if (!record.ok()) {
      m.objection = "cannot be changed: " + std::string(record.status().message());
      return absl::OkStatus();
    }
    host.record = *record;
    m.stage = StageOf(*record);
  } else if (facts.Value("LoadState") == "loaded" && m.service < Service::kStarting &&
             (of_etcd >= Service::kStarting || !host.probe.Has("etcdd-data"))) {
    const bool is_prepared = can_switch && m.is_installed && m.restart_cause.empty() &&
                             m.stale_files.empty() && m.missing_files.empty();
    m.stage = is_prepared ? Stage::kPrepared : Stage::kEtcd;
    if (of_etcd >= Service::kStarting) {
      m.switch_obstacle = std::string(SurveyAgain(host, timeout).message());
      ETCDD_RETURN_IF_ERROR(host.shell->status());
    }
  }
  if (!can_switch && !has_package && !m.lacks_program) {
    m.objection =
        "has an etcdd that is too old for an adopted cluster. Give `apply` a newer --package";
  }
  if (m.HasEtcdd()) return absl::OkStatus();
  // The ordinary steps leave such a machine alone.
  if (m.stage != Stage::kConverting && m.stage != Stage::kLeaving)
    m.service = std::max(m.service, of_etcd);
  m.is_installed = m.has_data = true;
  m.is_disabled = m.has_copied_secrets = false;
  host.lacks_install =
      !std::exchange(m.restart_cause, "").empty() && m.service < Service::kStarting;
  m.stale_files.clear();
  m.missing_files.clear();
  return absl::OkStatus();
}

void DescribeSwitch(Reading& reading) {
  Facts& facts = reading.facts;
  std::map<std::string, std::string> releases;
  bool has_begun = false;
  for (size_t i = 0; i < facts.machines.size(); ++i) {
    Machine& m = facts.machines[i];
    const Host& host = reading.hosts[i];
    if (m.stage == Stage::kLeft && facts.has_quorum && host.member_id != host.record.left_member) {
      m.stage = Stage::kRemoved;
    }
    if (!host.etcd_release.empty()) releases[m.name] = host.etcd_release;
    if (m.stage < Stage::kStopping || m.stage > Stage::kConverting) continue;
    has_begun = true;
    facts.full_stop_cause = host.record.full_stop_cause;
  }
  // A switch that has begun keeps its method.
  if (!has_begun) facts.full_stop_cause = FullStopCause(releases);
}

absl::Status CheckHealth(const std::string& name, const etcdserverpb::StatusResponse& status) {
  ClusterFacts cluster;
  MemberFacts& one = cluster.members.emplace_back();
  one.member.name = name;
  one.health = ForTerminal(absl::StrJoin(status.errors(), ", "));
  cluster.downgrade = status.downgradeinfo().enabled();
  auto doubt = FindDoubtOfHealth(cluster);
  if (!doubt.has_value()) doubt = FindDoubtOfDowngrade(cluster);
  return doubt.has_value() ? absl::FailedPreconditionError(doubt->text) : absl::OkStatus();
}

}  // namespace etcdd::utl::cluster
