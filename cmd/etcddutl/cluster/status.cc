// `cluster status`: what runs, what differs from the directory, and what expires.

#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/backup_check.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

const char* RoleText(const Machine& m, const Facts& facts) {
  if (!facts.has_quorum) return "unknown";
  if (m.role == Role::kVoter) return m.leads ? "leader" : "voter";
  if (m.role == Role::kLearner) return m.is_standby ? "standby" : "learner";
  return "none";
}

std::vector<std::string> DifferencesOf(const Machine& m, const Facts& facts, const Host& host,
                                       const BackupCheck& backup) {
  if (m.is_removed) {
    if (m.role != Role::kNone) return {"is removed, but still a member"};
    if (m.is_installed) return {"is removed, but still has the secrets"};
    return {};
  }
  if (!m.IsReached()) return {m.fault};
  if (!m.objection.empty()) return {"its machine " + m.objection};
  if (!m.switch_obstacle.empty()) return {"runs etcd, and cannot switch: " + m.switch_obstacle};
  if (m.stage == Stage::kEtcd || m.stage == Stage::kPrepared) {
    return {m.service >= Service::kStarting ? "runs etcd" : "has etcd, which is stopped"};
  }
  if (!m.HasEtcdd()) return {"has an unfinished switch between etcd and etcdd"};
  if (!m.is_installed) return {"is not installed"};
  std::vector<std::string> all;
  if (!m.IsSettled())
    all.emplace_back(m.service == Service::kStopped ? "is stopped" : "does not serve");
  if (m.IsCutOffStandby()) all.emplace_back("has no leader");
  if (WouldStopServingMembers(m, facts)) all.emplace_back(kWouldStopOthers);
  if (m.is_standby && m.role == Role::kVoter) all.emplace_back("is a standby, but votes");
  if (!m.stale_files.empty()) all.push_back("has another " + m.stale_files);
  if (m.lacks_revocations) all.emplace_back("has another clients.crl");
  if (!m.newer_files.empty())
    all.push_back("has " + m.newer_files + " from another copy of the directory");
  if (m.is_disabled) all.emplace_back("would not start after a reboot");
  if (!m.missing_files.empty()) {
    all.push_back("would not start again, because it cannot use " + m.missing_files);
  }
  if (m.has_outdated_list) all.emplace_back("has a folder whose clients.crl lacks revocations");
  if (!backup.fault.empty()) all.push_back(backup.fault);
  if (!m.restart_cause.empty()) all.push_back("must restart for " + m.restart_cause);
  if (m.has_more_revocations) all.emplace_back("has revocations that the directory lacks");
  if (m.has_more_certificates)
    all.emplace_back("knows client certificates that the directory lacks");
  if (m.has_copied_secrets) all.emplace_back("has copies of the secrets in a home directory");
  if (host.probe.Has(".restore")) all.emplace_back("has a restore that has not ended");
  return all;
}

}  // namespace

absl::Status PrintStatus(const Options& options, bool is_json) {
  Fleet fleet(options, /*locks=*/false);
  ETCDD_ASSIGN_OR_RETURN(const Reading reading, fleet.Read());
  const Facts& facts = reading.facts;
  std::vector<std::string> problems;
  if (const auto objection = FindObjection(facts)) problems.push_back(*objection);
  if (!facts.has_quorum) problems.push_back("no member serves (" + facts.cluster_fault + ")");

  constexpr char kMemberRow[] = "%-12s %-20s %-16s %-8s %s\n";
  std::string text = absl::StrFormat(kMemberRow, "MEMBER", "ADDRESS", "VERSION", "ROLE", "STATE");
  const std::vector<BackupCheck> backups = fleet.CheckBackups(reading);
  std::vector<std::string> members;
  for (size_t i = 0; i < facts.machines.size(); ++i) {
    const Machine& m = facts.machines[i];
    const Host& host = reading.hosts[i];
    const std::vector<std::string> differences = DifferencesOf(m, facts, host, backups[i]);
    if (m.is_removed && differences.empty()) continue;
    if (!differences.empty()) problems.push_back(m.name + " differs from the directory");
    const std::string version = host.probe.Value("version");
    absl::StrAppendFormat(&text, kMemberRow, m.name, host.desired.host,
                          version.empty() ? "-" : ForTerminal(version), RoleText(m, facts),
                          differences.empty() ? "matches" : absl::StrJoin(differences, "; "));
    members.push_back(absl::StrCat(
        R"({"name":)", JsonText(m.name), R"(,"address":)", JsonText(host.desired.host),
        R"(,"version":)", version.empty() ? "null" : JsonText(version), R"(,"role":)",
        JsonText(RoleText(m, facts)), R"(,"differences":)", JsonList(differences, JsonText), "}"));
  }

  constexpr char kCertificateRow[] = "%-33s %-25s %s\n";
  text +=
      reading.desired.is_adopted
          ? "\nThe certificates are your own. `etcddutl doctor` warns before a member's expires.\n"
          : "\n" + absl::StrFormat(kCertificateRow, "CERTIFICATE", "EXPIRES", "STATE");
  const absl::Time now = base::NewSystemClock()->Wall();
  std::vector<std::string> certificates;
  for (const CertificateState& each : reading.desired.certificates) {
    const char* state = each.is_revoked ? "revoked" : "valid";
    if (each.has_other_key) problems.push_back(OtherKeyText(each.name));
    if (each.ExpiresSoon(now)) {
      state = each.end < now ? "expired" : "expires soon";
      problems.push_back(
          absl::StrCat("the certificate of ", each.name, each.end < now ? " has " : " ", state));
    }
    const std::string end = absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", each.end, absl::UTCTimeZone());
    absl::StrAppendFormat(&text, kCertificateRow, each.name, end, state);
    certificates.push_back(absl::StrCat(R"({"name":)", JsonText(each.name), R"(,"expires":)",
                                        JsonText(end), R"(,"state":)", JsonText(state), "}"));
  }

  const std::string& rotation = reading.desired.rotation;
  if (!rotation.empty()) {
    absl::StrAppend(&text, "\nThe rotation of the CA is at the step `", rotation, "`.\n");
  }
  if (is_json) {
    text = absl::StrCat(R"({"members":[)", absl::StrJoin(members, ","), R"(],"certificates":[)",
                        absl::StrJoin(certificates, ","), R"(],"rotation":)",
                        rotation.empty() ? "null" : JsonText(rotation), R"(,"problems":)",
                        JsonList(problems, JsonText), "}\n");
  }
  std::fputs(text.c_str(), stdout);
  std::fflush(stdout);
  if (problems.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrJoin(problems, "; "));
}

}  // namespace etcdd::utl::cluster
