#include "server/daemon/settings_report.h"

#include <algorithm>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/config/version.h"
#include "server/member/local_member.h"
#include "server/member/status/diagnosis.h"
#include "server/membership/join_key.h"

namespace etcdd::server {
namespace {

// Enough to notice a mistake, and too few to confirm a guess of the secret.
constexpr size_t kFingerprintDigits = 4;

bool IsPeerPortOpen(const Config& config, const LocalMember& member) {
  return member.auth().enabled() && !config.RequiresPeerCertificates();
}

// A listener has an IP address, or else the name localhost.
bool IsLocal(const Url& url) {
  return url.IsUnix() || url.host == "localhost" || url.host == "::1" ||
         url.host.starts_with("127.");
}

// Whether --initial-cluster has all voters, and only members.
bool ListsCluster(const Config& config, const membership::Cluster& cluster) {
  size_t listed = 0;
  for (const membership::Member& member : cluster.members()) {
    const auto found = std::ranges::find(config.initial_cluster, member.name, &InitialMember::name);
    if (found != config.initial_cluster.end()) {
      ++listed;
    } else if (!member.is_learner) {
      return false;
    }
  }
  return listed == config.initial_cluster.size();
}

}  // namespace

void AddSettings(const Config& config, const LocalMember& member, v1::Vitals* vitals) {
  std::map<std::string, std::string> settings = config.shared_settings;
  settings["the version"] = kEtcddVersion;
  // The values in force, which may not be those of the flags.
  settings["--quota-backend-bytes"] = absl::StrCat(vitals->quota_bytes());
  settings["--max-request-bytes"] = absl::StrCat(config.request_bytes_max);
  if (!member.is_learner()) {
    settings["--initial-cluster-state"] = config.IsAuto() ? "auto" : "not auto";
  }
  if (config.IsAuto()) {
    const std::string text = absl::StrCat("fingerprint ", member.identity().cluster_id);
    settings[kJoinKeySetting] =
        membership::JoinProof(config.JoinKey(), text).substr(0, kFingerprintDigits);
  }
  for (const auto& [name, value] : settings) {
    v1::Setting& setting = *vitals->add_settings();
    setting.set_name(name);
    setting.set_value(AsDetail(value));
  }
}

void AddAdmissions(LocalMember* member, Members* members, const Versions* versions,
                   v1::Vitals* vitals) {
  for (v1::Link& link : *vitals->mutable_links()) {
    const absl::Status would =
        CheckWouldReplace(member, members, versions, *member->cluster().member(link.member_id()));
    if (absl::IsPermissionDenied(would)) continue;  // the answer stays unknown
    *link.mutable_admission() =
        RejoinAnswer(would.ok() ? v1::Rejoin::YES : v1::Rejoin::NO, std::string(would.message()));
  }
}

void AddNotes(const Config& config, const LocalMember& member, absl::Time replaced_at,
              v1::Vitals* vitals) {
  if (replaced_at != absl::UnixEpoch()) {
    vitals->add_notes(absl::FormatTime(
        "It started without data at %Y-%m-%dT%H:%M:%SZ, and replaced itself. Unless its disk was "
        "lost, check that its volume is mounted.",
        replaced_at, absl::UTCTimeZone()));
  }
  if (!config.backup.url.empty() && member.ready() && !ListsCluster(config, member.cluster())) {
    vitals->add_notes(
        "--initial-cluster differs from the current members. A restore uses that list, so update "
        "it, unless the listed members are still to join.");
  }
  if (IsPeerPortOpen(config, member) && std::ranges::all_of(config.listen_peer_urls, IsLocal)) {
    vitals->add_notes(
        "Authentication is on, but the peer port is open to the machine's users. "
        "--peer-tls-secret-file closes it.");
  }
}

void ReportPeerPort(const Config& config, const LocalMember& member, base::Conditions* out) {
  if (!IsPeerPortOpen(config, member) || std::ranges::all_of(config.listen_peer_urls, IsLocal)) {
    return;
  }
  out->push_back({base::ConditionKind::kPeerPortOpen,
                  "it listens at " + absl::StrJoin(UrlTexts(config.listen_peer_urls), ",")});
}

}  // namespace etcdd::server
