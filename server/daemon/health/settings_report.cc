#include "server/daemon/health/settings_report.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/config/version.h"
#include "server/daemon/health/peer_port.h"
#include "server/health/diagnosis.h"
#include "server/member/local_member.h"
#include "server/membership/join_key.h"
#include "server/membership/listed_members.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

// Enough to notice a mistake, and too few to confirm a guess of the secret.
constexpr size_t kFingerprintDigits = 4;

// It differs between clusters, so it does not show that two of them share a secret.
std::string Fingerprint(const std::string& key, const LocalMember& member) {
  const std::string text = absl::StrCat("fingerprint ", member.identity().cluster_id);
  return membership::JoinProof(key, text).substr(0, kFingerprintDigits);
}

// Whether --initial-cluster has all voters, and only members, each with its peer URLs.
bool ListsCluster(const Config& config, const membership::Cluster& cluster) {
  size_t listed = 0;
  for (const membership::Member& member : cluster.members()) {
    const auto found = std::ranges::find(config.initial_cluster, member.name, &InitialMember::name);
    if (found != config.initial_cluster.end() &&
        std::ranges::is_permutation(UrlTexts(found->peer_urls), member.peer_urls)) {
      ++listed;
    } else if (!member.is_learner) {
      return false;
    }
  }
  return listed == config.initial_cluster.size();
}

// Whether `listed` lacks a voter, and has a machine that is no member.
bool ListsReplacedVoter(const std::vector<membership::Member>& listed,
                        const std::vector<membership::Member>& members) {
  const auto has_voter_outside = [](const std::vector<membership::Member>& some,
                                    const std::vector<membership::Member>& others) {
    return std::ranges::any_of(some, [&](const membership::Member& one) {
      return !one.is_learner && std::ranges::none_of(others, [&](const membership::Member& other) {
        return other.HasAnyOf(one.peer_urls);
      });
    });
  };
  return has_voter_outside(members, listed) && has_voter_outside(listed, members);
}

// Empty unless a restore from these settings would give a member other peer URLs than it has, or
// create a former member in place of a voter.
std::string WrongAddressOfRestore(const Config& config, const membership::Cluster& cluster) {
  const membership::ListedMembers listed{
      {0, config.name, UrlTexts(config.initial_advertise_peer_urls), {}},
      OtherMembers(config),
      config.initial_cluster_token};
  const std::vector<membership::Member> members = NamedMembers(cluster);
  if (members.size() == 1 ||
      CompareList(listed, cluster, /*is_newest=*/true) != membership::ListMatch::kOther) {
    return "";
  }
  for (const membership::Member& entry : listed.All()) {
    const auto found = std::ranges::find(members, entry.name, &membership::Member::name);
    if (found == members.end() || std::ranges::is_permutation(found->peer_urls, entry.peer_urls)) {
      continue;
    }
    const std::string urls = absl::StrJoin(found->peer_urls, ",");
    return absl::StrCat("its settings have ", entry.name, " at ",
                        absl::StrJoin(entry.peer_urls, ","), ", but that member is at ", urls,
                        ". Restart it with --initial-cluster=", membership::ListText(members),
                        entry.name == config.name ? " --initial-advertise-peer-urls=" + urls : "");
  }
  if (!ListsReplacedVoter(listed.All(), members)) return "";
  return "its settings lack a voter, and list a machine that is no member. Restart it with "
         "--initial-cluster=" +
         membership::ListText(members);
}

}  // namespace

void AddSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                 v1::Vitals* vitals) {
  std::map<std::string, std::string> settings = config.shared_settings;
  settings["the version"] = kEtcddVersion;
  // The values in force, which may not be those of the flags.
  settings["--quota-backend-bytes"] = absl::StrCat(vitals->quota_bytes());
  settings["--max-request-bytes"] = absl::StrCat(config.request_bytes_max);
  if (!member.is_learner()) {
    settings["--initial-cluster-state"] = config.IsAuto() ? "auto" : "not auto";
  }
  if (config.IsAuto()) {
    settings[kJoinKeySetting] = Fingerprint(config.JoinKey(), member);
  }
  if (!config.backup.url.empty()) {
    settings[kTokenSetting] =
        Fingerprint("etcdd cluster token " + config.initial_cluster_token, member);
  }
  // Earlier releases send "set" under the flag's own name.
  for (const auto& [flag, digest] : files.shared) {
    settings["the fingerprint of " + flag] = Fingerprint(digest, member);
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

void AddNotes(const Config& config, const SettingsFiles& files, const LocalMember& member,
              absl::Time replaced_at, v1::Vitals* vitals) {
  if (replaced_at != absl::UnixEpoch()) {
    vitals->add_notes(absl::FormatTime(
        "It started without data at %Y-%m-%dT%H:%M:%SZ, and replaced itself. Unless its disk was "
        "lost, check that its volume is mounted.",
        replaced_at, absl::UTCTimeZone()));
  }
  if (!config.backup.url.empty() && member.ready() && !ListsCluster(config, member.cluster())) {
    vitals->add_notes(
        "--initial-cluster differs from the current members. A restore may use that list, so "
        "update it, unless the listed members are still to join. The members are " +
        AsDetail(membership::ListText(NamedMembers(member.cluster()))));
  }
  const PeerPortFindings port = CheckPeerPort(config, files, member.auth().enabled());
  for (const std::string& note : port.notes) vitals->add_notes(AsDetail(note));
}

void ReportSettings(const Config& config, const SettingsFiles& files, const LocalMember& member,
                    base::Conditions* out) {
  using enum base::ConditionKind;
  for (const std::string& change : files.changes) out->push_back({kSettingsFileChanged, change});
  const PeerPortFindings port = CheckPeerPort(config, files, member.auth().enabled());
  if (!port.open.empty()) out->push_back({kPeerPortOpen, port.open});
  if (config.backup.url.empty() || !member.ready()) return;
  const std::string address = WrongAddressOfRestore(config, member.cluster());
  if (!address.empty()) out->push_back({kBackupNotRestorable, address});
}

}  // namespace etcdd::server
