#include "cmd/etcddutl/cluster/probe.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/settings.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/objects/digests.h"
#include "server/config/peer_secrets.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kPresent[] = "settings";
constexpr char kStarted[] = ".started.env";

std::string HashOf(const std::string& text) {
  return absl::BytesToHexString(objects::Sha256(text));
}

// A file that cannot be parsed differs from each file of the directory.
init::Variables VariablesOf(const std::string& text) {
  return ParseEnvironmentFile(text).value_or(init::Variables{{"", ""}});
}

// Such as " (ETCD_A, ETCD_B)". A value may be a secret.
std::string NamesThatDiffer(const init::Variables& found, const init::Variables& wanted) {
  if (found.empty() || found.contains("")) return "";
  init::Variables different;
  std::ranges::set_symmetric_difference(found, wanted, std::inserter(different, different.end()));
  const auto name = [](std::string* out, const auto& each) { out->append(each.first); };
  return absl::StrCat(" (", ForTerminal(absl::StrJoin(different, ", ", name)), ")");
}

Service ServiceOf(const std::string& state, const std::string& substate) {
  if (substate.starts_with("auto-restart") || state == "failed") return Service::kFailing;
  if (state == "active") return Service::kReady;
  return state == "inactive" || state.empty() ? Service::kStopped : Service::kStarting;
}

}  // namespace

Probe::Probe(const std::string& output) {
  for (const absl::string_view line : absl::StrSplit(output, '\n')) {
    std::pair<std::string, std::string> fact = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    values_.insert(std::move(fact));
  }
}

std::string Probe::Value(const std::string& key) const {
  const auto found = values_.find(key);
  return found == values_.end() ? "" : found->second;
}

std::string Probe::FileText(const std::string& key) const {
  std::string text;
  return absl::Base64Unescape(Value(key), &text) ? text : "";
}

bool Probe::Lists(const std::string& peer_url) const {
  return absl::StrContains(VariablesOf(FileText(kStarted))[init::kInitialCluster] + ",",
                           "=" + peer_url + ",");
}

bool Probe::Differs(const DesiredMember& member, const char* file) const {
  const auto found = member.folder.find(file);
  return found != member.folder.end() &&
         HashOf(found->second) != Value(absl::StrCat("hash:", file));
}

bool Probe::SharesPeerSecret(const DesiredMember& member) const {
  if (!Differs(member, init::kPeerSecret)) return true;
  const auto file = server::ParsePeerSecrets(member.folder.at(init::kPeerSecret));
  return file.ok() && std::ranges::any_of(file->secrets, [this](const std::string& secret) {
           return Has("secret:" + HashOf(secret));
         });
}

std::string Probe::ObjectionTo(const DesiredMember& member, bool has_token) const {
  init::Variables present = VariablesOf(FileText(kPresent));
  const bool has_secret = Has(absl::StrCat("hash:", init::kPeerSecret));
  const bool shares_secret = has_secret && SharesPeerSecret(member);
  // The package starts a cluster of one, which a member sets aside if nobody has written to it.
  // A member that serves elsewhere has its settings from a drop-in, and shows no revision.
  const bool is_unwritten = Value("revision") == "1" || Value("revision") == "0";
  const bool runs = Value("state") == "active" || Has("revision");
  const bool is_used = !present.empty() || has_secret || Has("drop-in") || (runs && !is_unwritten);
  if (is_used && !has_token && !shares_secret) {
    return "has a member of another cluster. Check the address, and --dir";
  }
  if (has_secret && !shares_secret) {
    return "has no peer secret in common with the directory. Rotate that secret step by step, as "
           "docs/security.md shows";
  }
  if (const std::string name = VariablesOf(FileText(".installed.env"))["ETCD_NAME"];
      !name.empty() && name != member.name) {
    return absl::StrCat("has the member ", name, ". Apply its removal before you add ",
                        member.name);
  }
  if (!init::SerialsInList(FileText(init::kRevocationList)).empty() &&
      VariablesOf(FileText(kStarted)).contains(init::kCrlFile) &&
      !VariablesOf(member.folder.at(init::kMemberSettings)).contains(init::kCrlFile)) {
    return absl::StrCat("would let revoked clients in again. Keep its ", init::kCrlFile);
  }
  return "";
}

// Comments are no reason.
std::string Probe::RestartCause(const DesiredMember& member,
                                const std::string& package_hash) const {
  if (!package_hash.empty() && Value("package") != package_hash) return "the package";
  if (Has("new-program")) return "its new program";
  const init::Variables wanted = VariablesOf(member.folder.at(init::kMemberSettings));
  for (const char* copy : {kStarted, kPresent}) {
    const init::Variables found = VariablesOf(FileText(copy));
    if (found != wanted) return "its new settings" + NamesThatDiffer(found, wanted);
  }
  const bool has_new_secret = Has(".new-secrets") || Differs(member, init::kPeerSecret) ||
                              Differs(member, init::kBackupKey);
  return has_new_secret ? "its new secrets" : "";
}

void Probe::Describe(const DesiredMember& member, const std::string& token,
                     const std::string& package_hash, Machine& m) const {
  bool has_token = false;
  bool has_url = false;
  for (const char* copy : {kPresent, ".installed.env", kStarted}) {
    init::Variables variables = VariablesOf(FileText(copy));
    has_token |= variables["ETCD_INITIAL_CLUSTER_TOKEN"] == token;
    has_url |= variables["ETCD_INITIAL_ADVERTISE_PEER_URLS"].starts_with(member.peer_url);
  }
  if (member.IsRemoved()) {
    if (!has_token || !has_url) return;  // the machine has another use by now
    m.is_installed = true;
  } else {
    m.objection = ObjectionTo(member, has_token);
    if (!m.objection.empty()) return;
    m.is_installed = has_token || Has(kStarted);
    m.lacks_program = !Has("version") && package_hash.empty();
    m.restart_cause = RestartCause(member, package_hash);
    m.has_more_revocations = !std::ranges::includes(
        member.revoked, init::SerialsInList(FileText(init::kRevocationList)));
    for (const char* file : {init::kBackupCredentials, init::kCaCertificate, init::kRevocationList,
                             init::kMembershipLog, init::kServerCertificate, init::kServerKey}) {
      if (!Has(kStarted) || !Differs(member, file)) continue;
      absl::StrAppend(&m.stale_files, m.stale_files.empty() ? "" : ", ", file);
    }
  }
  m.changes = FileText(init::kMembershipLog);
  m.service = ServiceOf(Value("state"), Value("substate"));
  m.has_data = Has("data");
  m.has_copied_secrets = Has("copy");
  m.has_leader = m.is_installed && Has("leader");
  m.awaits_restore = Has(".restore") && !FileText(".restore").ends_with(kRestoredLine);
}

}  // namespace etcdd::utl::cluster
