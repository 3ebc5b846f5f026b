#include "cmd/etcddutl/cluster/probe.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/membership_log.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/init/settings.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/objects/store_url.h"
#include "server/base/disk/files.h"
#include "server/config/peer_secrets.h"
#include "server/datadir/failover_record.h"
#include "server/membership/peer_identity.h"
#include "server/membership/peer_version.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kPresent[] = "settings";
constexpr const char* kStarted = init::kStartedCopy;

init::Variables VariablesOf(const std::string& text) { return InstalledVariables(text); }

// Such as " (ETCD_A, ETCD_B)". A value may be a secret.
std::string NamesThatDiffer(const init::Variables& found, const init::Variables& wanted) {
  if (found.empty() || found == wanted) return "";
  init::Variables different;
  std::ranges::set_symmetric_difference(found, wanted, std::inserter(different, different.end()));
  const auto name = [](std::string* out, const auto& each) { out->append(each.first); };
  return absl::StrCat(" (", ForTerminal(absl::StrJoin(different, ", ", name)), ")");
}

std::vector<std::string> FilesNamedIn(const std::string& settings) {
  init::Variables variables = VariablesOf(settings);
  std::vector<std::string> files = init::FilesToRead(variables);
  for (std::string& path : files) {
    // Of a token's two keys, one is enough.
    if (absl::StrContains(variables["ETCD_AUTH_TOKEN"], "-key=" + path))
      path.insert(0, "may-be-empty:");
  }
  const std::string& audit_log = variables["ETCD_AUDIT_LOG_PATH"];
  if (audit_log.starts_with('/')) files.push_back("written:" + audit_log);
  return files;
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

std::string Probe::Setting(const std::string& variable) const {
  return VariablesOf(FileText(kPresent))[variable];
}

std::vector<std::string> Probe::FilesToStart() const { return FilesNamedIn(FileText(kPresent)); }

// A restart installs the files of the folder.
std::string Probe::MissingFiles(const DesiredMember& member) const {
  std::vector<std::string> paths = FilesNamedIn(member.folder.at(init::kMemberSettings));
  for (std::string& path : paths) path.erase(0, path.find('/'));
  for (const auto& [file, content] : member.folder)
    std::erase(paths, init::Installed(file.c_str()));
  std::erase_if(paths, [this](const std::string& path) {
    return !Has("missing:" + absl::Base64Escape(path));
  });
  return ForTerminal(absl::StrJoin(paths, ", "));
}

std::vector<std::string> Probe::Request(const DesiredMember& member) const {
  const auto setting_or = [this](const char* variable, const std::string& otherwise) {
    const std::string value = Setting(variable);
    return value.empty() ? otherwise : value;
  };
  const std::string data = setting_or("ETCD_DATA_DIR", init::kDefaultDataDir);
  const auto archive = objects::ParseStoreUrl(Setting("ETCD_BACKUP_URL"));
  const bool is_local = archive.ok() && archive->kind == objects::StoreUrl::Kind::kDirectory;
  // Without settings, the package's cluster of one has its metrics on the client port.
  std::vector<std::string> words = {"probe",
                                    member.name,
                                    data,
                                    setting_or("ETCD_WAL_DIR", data + "/member/wal"),
                                    setting_or("ETCD_LISTEN_METRICS_URLS", "http://127.0.0.1:2379"),
                                    is_local ? archive->path : ""};
  std::ranges::move(FilesToStart(), std::back_inserter(words));
  return words;
}

std::vector<std::string> Probe::CopiedFolders(const std::string& token) const {
  std::vector<std::string> paths;
  for (const auto& [key, value] : values_) {
    absl::string_view encoded = key;
    std::string path;
    if (!absl::ConsumePrefix(&encoded, "copy:") || !absl::Base64Unescape(encoded, &path)) continue;
    if (token.empty() || VariablesOf(FileText(key))["ETCD_INITIAL_CLUSTER_TOKEN"] != token)
      continue;
    paths.push_back(path);
  }
  return paths;
}

std::string Probe::ValuesForScript(const std::string& settings) const {
  return "ETCDD_VALUES=" + init::ValuesForScript(settings, FileText(kPresent),
                                                 FileText(init::kInstalledCopy),
                                                 FileText(kStarted));
}

bool Probe::NeedsPackage(const std::string& package_hash) const {
  return !package_hash.empty() && (Value("package") != package_hash || Has("unfinished-package"));
}

std::string Probe::Version() const {
  return ForTerminal(Value(Has("running-version") ? "running-version" : "version"));
}

bool Probe::HasUntriedSettings() const {
  init::Variables started = VariablesOf(FileText(kStarted));
  const init::Variables present = VariablesOf(FileText(kPresent));
  if (!Has(kStarted) || present == started) return false;
  // A member that keeps exiting has a process for moments too.
  if (Value("state") != "active" && !Has("revision")) return true;
  const auto is_in_use = [this](const auto& variable) {
    return Has("variable:" + init::HashOfText(variable.first + "=" + variable.second));
  };
  std::erase_if(started, [&present](const auto& each) { return present.contains(each.first); });
  return present.empty() || !std::ranges::all_of(present, is_in_use) ||
         std::ranges::any_of(started, is_in_use);
}

// A failover changes the bootstrap id, and a member that joins later gets the new one.
bool Probe::IsLeftBehindBy(const Probe& other, const std::string& peer_url) const {
  using Failover = server::FailoverRecord::Stage;
  const auto record =
      server::ParseFailoverRecord(base::WithoutChecksum(other.FileText("failover")).value_or(""));
  if (!record.has_value()) return false;
  if (record->stage != Failover::kWritten && record->stage != Failover::kClaimed) return false;
  const auto own =
      membership::ParsePeerIdentity(base::WithoutChecksum(FileText("bootstrap")).value_or(""));
  if (own.has_value() && own->bootstrap.known()) {
    return own->bootstrap.value == record->bootstrap_id;
  }
  return std::ranges::any_of(record->others, [&peer_url](const auto& urls) {
    return std::ranges::count(urls, peer_url) > 0;
  });
}

FileHashes Probe::Hashes() const {
  if (!Has(kStarted)) return {};
  FileHashes hashes = init::HashesOfFolder({{init::kMemberSettings, FileText(kStarted)}});
  for (const char* file : init::kReplaceableFiles) {
    const std::string key = absl::StrCat("hash:", file);
    if (Has(key)) hashes.emplace(file, Value(key));
  }
  return hashes;
}

FileHashes Probe::HashesOf(const DesiredMember& member) {
  return init::HashesOfFolder(member.folder);
}

std::string Probe::NewerFiles(const DesiredMember& member) const {
  std::vector<std::string> files = member.last_seen.InstalledByOthers(Hashes(), HashesOf(member));
  // A certificate shows its age itself.
  const auto present = init::CertificateFromPem(FileText(init::kServerCertificate));
  const auto in_folder = member.folder.find(init::kServerCertificate);
  const auto offered =
      init::CertificateFromPem(in_folder == member.folder.end() ? "" : in_folder->second);
  if (present.ok() && offered.ok()) {
    const auto stays = [&](const init::Host& host) {
      return std::ranges::count(offered->hosts, host.text, &init::Host::text) > 0;
    };
    if (present->IsOlderThan(*offered) && present->public_key == offered->public_key &&
        std::ranges::all_of(present->hosts, stays)) {
      std::erase(files, init::kServerCertificate);
    } else if (offered->IsOlderThan(*present) &&
               std::ranges::count(member.last_seen.Unknown(Hashes(), HashesOf(member)),
                                  init::kServerCertificate) > 0) {
      files.emplace_back(init::kServerCertificate);
    }
  }
  for (std::string& file : files) {
    if (file != init::kMemberSettings) continue;
    file = "settings" + NamesThatDiffer(VariablesOf(FileText(kStarted)),
                                        VariablesOf(member.folder.at(init::kMemberSettings)));
  }
  return absl::StrJoin(files, ", ");
}

bool Probe::Lists(const std::string& peer_url) const {
  return absl::StrContains(VariablesOf(FileText(kStarted))[init::kInitialCluster] + ",",
                           "=" + peer_url + ",");
}

bool Probe::Differs(const DesiredMember& member, const char* file) const {
  const auto found = member.folder.find(file);
  // A running member has read its files already. After a reboot it needs them again.
  return found != member.folder.end() &&
         (init::HashOfText(found->second) != Value(absl::StrCat("hash:", file)) ||
          Has(absl::StrCat("unreadable:", file)));
}

bool Probe::SharesPeerSecret(const DesiredMember& member) const {
  if (!Differs(member, init::kPeerSecret)) return true;
  const auto file = server::ParsePeerSecrets(member.folder.at(init::kPeerSecret));
  return file.ok() && std::ranges::any_of(file->secrets, [this](const std::string& secret) {
           return Has("secret:" + init::HashOfText(secret));
         });
}

// install.sh writes the secrets before the settings, and each under another name first.
bool Probe::HasSecretOf(const DesiredMember& member) const {
  const std::string hash = init::HashOfText(member.folder.at(init::kPeerSecret));
  const std::string key = absl::StrCat("hash:", init::kPeerSecret);
  return Value(key) == hash || Value(key + ".new") == hash;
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
  if (const std::string name = VariablesOf(FileText(init::kInstalledCopy))["ETCD_NAME"];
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
  if (NeedsPackage(package_hash)) return "the package";
  if (Has("unfinished-package")) return "its half-installed package";
  if (Has("new-program")) return "its new program";
  const init::Variables wanted = VariablesOf(member.folder.at(init::kMemberSettings));
  for (const char* copy : {kStarted, kPresent}) {
    const init::Variables found = VariablesOf(FileText(copy));
    if (found == wanted && ParseEnvironmentFile(FileText(copy)).ok()) continue;
    return "its new settings" + NamesThatDiffer(found, wanted);
  }
  const bool has_new_secret = Has(".new-secrets") || Differs(member, init::kPeerSecret) ||
                              Differs(member, init::kBackupKey);
  return has_new_secret ? "its new secrets" : "";
}

void Probe::DescribeRevocations(const DesiredMember& member, const DesiredState& desired,
                                Machine& m) const {
  if (desired.is_adopted) return;
  const net::RevokedSerials present = init::SerialsInList(FileText(init::kRevocationList));
  m.has_more_revocations = !std::ranges::includes(member.revoked, present);
  m.lacks_revocations = Has(kStarted) && !std::ranges::includes(present, member.revoked);
  m.has_outdated_list = !std::ranges::includes(member.revoked, desired.record.revoked());
  const std::string clients = FileText(kIssuedClients);
  if (clients == desired.record.ClientsText()) return;
  // A directory without the CA revokes nothing, so it needs only those that are revoked already.
  init::Record both = desired.record;
  m.has_more_certificates = both.AddClients(clients) &&
                            (desired.has_ca_key || both.revoked() != desired.record.revoked());
}

void Probe::Describe(const DesiredMember& member, const DesiredState& desired,
                     const std::string& package_hash, Machine& m) const {
  bool has_token = false;
  bool has_url = false;
  bool has_settings = false;
  for (const char* copy : {kPresent, init::kInstalledCopy, kStarted}) {
    init::Variables variables = VariablesOf(FileText(copy));
    has_settings |= !variables.empty();
    has_token |= variables["ETCD_INITIAL_CLUSTER_TOKEN"] == desired.token;
    // A member that had migrated by hand gets the token with its first restart.
    has_token |= !variables.empty() && init::HashOfText(init::PlainSettingsText(FileText(copy))) ==
                                           member.adoption.settings_hash;
    has_url |= variables["ETCD_INITIAL_ADVERTISE_PEER_URLS"].starts_with(member.peer_url);
  }
  if (member.IsRemoved()) {
    const bool is_ours = has_settings ? has_token && has_url : HasSecretOf(desired.members.front());
    if (!is_ours) return;  // the machine has another use by now
    DescribeRevocations(member, desired, m);
    m.is_installed = true;
  } else {
    m.objection = ObjectionTo(member, has_token);
    if (has_token || m.objection.empty()) DescribeRevocations(member, desired, m);
    // The package replaces the program of a stopped member, whose data still opens.
    const bool is_stopped = ServiceOf(Value("state"), Value("substate")) < Service::kStarting;
    if (m.objection.empty() && !(is_stopped && !package_hash.empty())) {
      absl::Status supported = membership::CheckNotTooOld("runs", Value("running-version"));
      supported.Update(membership::CheckNotTooOld("has", Value("version")));
      m.objection = std::string(supported.message());
    }
    if (!m.objection.empty()) return;
    m.is_installed = has_token || Has(kStarted);
    m.lacks_program =
        (Value("version").empty() || Has("unfinished-package")) && package_hash.empty();
    m.restart_cause = RestartCause(member, package_hash);
    m.newer_files = NewerFiles(member);
    m.missing_files = MissingFiles(member);
    m.is_disabled = m.is_installed && Has("disabled");
    m.has_failed_over = m.is_installed && Has("failover");
    for (const char* file : {init::kBackupCredentials, init::kCaCertificate, init::kRevocationList,
                             init::kMembershipLog, init::kServerCertificate, init::kServerKey}) {
      if (!Has(kStarted) || !Differs(member, file)) continue;
      if (m.lacks_revocations && std::string_view(file) == init::kRevocationList) continue;
      absl::StrAppend(&m.stale_files, m.stale_files.empty() ? "" : ", ", file);
    }
  }
  m.changes = init::CanonicalLog(FileText(init::kMembershipLog));
  m.service = ServiceOf(Value("state"), Value("substate"));
  m.has_data = Has("data");
  m.has_copied_secrets = !CopiedFolders(desired.token).empty();
  m.has_leader = m.is_installed && Has("leader");
  m.lacks_leader = m.is_installed && Has("no-leader");
  m.awaits_restore = Has(".restore") && !FileText(".restore").ends_with(kRestoredLine);
}

}  // namespace etcdd::utl::cluster
