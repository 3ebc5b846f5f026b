#include "cmd/etcddutl/init/actions.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/next_steps.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

constexpr size_t kSecretBytes = 32;
constexpr size_t kTokenBytes = 16;
constexpr char kInstallScriptText[] =
#include <init_install_script.inc>
    ;

std::vector<Member> MembersOf(const std::vector<MemberSettings>& cluster) {
  std::vector<Member> members;
  for (const MemberSettings& each : cluster) members.push_back(each.member);
  return members;
}

absl::StatusOr<Files> NewSharedSecrets(const ClusterOptions& options) {
  Files files;
  ETCDD_ASSIGN_OR_RETURN(files[kPeerSecret], RandomHex(kSecretBytes));
  if (!options.backup_url.empty()) {
    ETCDD_ASSIGN_OR_RETURN(files[kBackupKey], RandomHex(kSecretBytes));
  }
  for (auto& [name, secret] : files) secret += '\n';
  if (options.backup_credentials_file.empty()) return files;
  const auto text = base::ReadFile(*base::NewPosixFileSystem(), options.backup_credentials_file);
  if (!text.ok() || text->find('[') == std::string::npos) {
    return BadInput("--backup-credentials-file: ",
                    text.ok() ? "the file has no profile" : text.status().message(),
                    ". Give a regular file in the format of ~/.aws/credentials");
  }
  files[kBackupCredentials] = *text;
  return files;
}

// Adds a member's own files to the shared `files`.
absl::StatusOr<Files> MemberFolder(const Request& request, const CertificateAuthority& ca,
                                   const MemberSettings& settings, Files files) {
  std::vector<Host> hosts = {settings.member.host};
  for (const std::string& text : request.sans) {
    ETCDD_ASSIGN_OR_RETURN(hosts.emplace_back(), ParseHost(text));
  }
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair,
                         ca.IssueForServer(settings.member.name, hosts, request.days));
  files[kServerCertificate] = pair.certificate;
  files[kServerKey] = pair.key;
  files[kMemberSettings] = MemberSettingsText(settings);
  files[kInstallScript] = kInstallScriptText;
  return files;
}

Files ClientFolder(const KeyPair& pair, const std::string& ca_certificate,
                   const std::vector<MemberSettings>& cluster) {
  return {{kCaCertificate, ca_certificate},
          {kClientCertificate, pair.certificate},
          {kClientKey, pair.key},
          {kClientSettings, ClientSettingsText(EndpointsOf(cluster))}};
}

// The peer URLs of each member that some settings list, but that has no folder.
std::map<std::string, std::vector<server::Url>> MembersWithoutFolder(
    const ClusterDirectory& directory) {
  std::map<std::string, std::vector<server::Url>> urls;
  for (const MemberSettings& each : directory.members()) {
    for (const auto& listed : each.config.initial_cluster) urls[listed.name] = listed.peer_urls;
  }
  for (const MemberSettings& each : directory.members()) urls.erase(each.member.name);
  return urls;
}

// Writes the members of `cluster` into all settings but those of `changed`, which is being added or
// removed. Call it before that member's folder changes, so that an interrupted run can be repeated.
absl::Status UpdateLists(const ClusterDirectory& directory,
                         const std::vector<MemberSettings>& cluster, const std::string& changed) {
  auto missing = MembersWithoutFolder(directory);
  if (missing.erase(changed) == 0 && !missing.empty()) {
    return BadInput("the settings list ", ForTerminal(missing.begin()->first),
                    ", but its folder is missing. Put the ",
                    "folder back, or run `etcddutl init add` or `etcddutl init remove` for it");
  }
  // If several folders are missing, each member stays listed until a command names it.
  std::string list = InitialClusterOf(cluster);
  for (const auto& [name, urls] : missing) {
    for (const server::Url& url : urls) absl::StrAppend(&list, ",", name, "=", url.ToString());
  }
  Files files;
  const auto update = [&](const std::string& file, const char* name,
                          const std::string& value) -> absl::Status {
    ETCDD_ASSIGN_OR_RETURN(const std::string old, directory.Read(file));
    const absl::StatusOr<std::string> text = WithValue(old, name, value);
    if (!text.ok()) return BadInput(directory.PathOf(file), ": ", text.status().message());
    files[file] = *text;
    return absl::OkStatus();
  };
  for (const MemberSettings& each : cluster) {
    if (each.member.name == changed) continue;
    ETCDD_RETURN_IF_ERROR(
        update(base::JoinPath(each.member.name, kMemberSettings), kInitialCluster, list));
  }
  for (const std::string& client : directory.clients()) {
    ETCDD_RETURN_IF_ERROR(
        update(base::JoinPath(client, kClientSettings), kEndpoints, EndpointsOf(cluster)));
  }
  return directory.Replace(files);
}

}  // namespace

absl::StatusOr<std::string> CreateCluster(const Request& request) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Member> members, ParseMembers(request.members));
  ETCDD_RETURN_IF_ERROR(CheckCluster(members));
  ETCDD_ASSIGN_OR_RETURN(const std::string token, RandomHex(kTokenBytes));
  ETCDD_ASSIGN_OR_RETURN(const auto cluster, NewClusterSettings(members, request.cluster, token));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, CertificateAuthority::Create());
  ETCDD_ASSIGN_OR_RETURN(const KeyPair ca_pair, ca.Export());
  ETCDD_ASSIGN_OR_RETURN(Files shared, NewSharedSecrets(request.cluster));
  shared[kCaCertificate] = ca_pair.certificate;

  Files all;
  const auto add = [&all](const std::string& folder, const Files& files) {
    for (const auto& [name, content] : files) all[base::JoinPath(folder, name)] = content;
  };
  add(kCaFolder, {{kCaCertificate, ca_pair.certificate}, {kCaKey, ca_pair.key}});
  // As root, the administrator keeps full access when authentication is enabled.
  ETCDD_ASSIGN_OR_RETURN(const KeyPair admin, ca.IssueForClient("root", request.days));
  add(kAdminFolder, ClientFolder(admin, ca_pair.certificate, cluster));
  for (const MemberSettings& each : cluster) {
    ETCDD_ASSIGN_OR_RETURN(const Files files, MemberFolder(request, ca, each, shared));
    add(each.member.name, files);
  }
  ETCDD_RETURN_IF_ERROR(CreateFolder(request.dir, all));
  return StepsAfterCreate(request.dir, members, request.cluster.backup_url);
}

absl::StatusOr<std::string> AddMember(const Request& request) {
  if (request.members.members.size() != 1) {
    return BadInput("init add takes one member. Run it once for each, like: add m4=10.0.0.4");
  }
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Member> parsed, ParseMembers(request.members));
  const Member& added = parsed.front();
  ETCDD_ASSIGN_OR_RETURN(const auto directory, ClusterDirectory::Open(request.dir));
  ETCDD_RETURN_IF_ERROR(directory.CheckUnused(added.name));
  std::vector<Member> members = MembersOf(directory.members());
  members.push_back(added);
  ETCDD_RETURN_IF_ERROR(CheckCluster(members));

  std::vector<MemberSettings> cluster = directory.members();
  ETCDD_ASSIGN_OR_RETURN(cluster.emplace_back(), AddedMemberSettings(added, directory.members()));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, CertificateAuthority::Load(directory.PathOf(kCaFolder)));
  ETCDD_ASSIGN_OR_RETURN(const Files shared, directory.ReadSharedFiles());
  ETCDD_ASSIGN_OR_RETURN(const Files files, MemberFolder(request, ca, cluster.back(), shared));
  ETCDD_RETURN_IF_ERROR(UpdateLists(directory, cluster, added.name));
  ETCDD_RETURN_IF_ERROR(CreateFolder(directory.PathOf(added.name), files));
  return StepsAfterAdd(request.dir, added, MembersOf(directory.members()));
}

absl::StatusOr<std::string> RemoveMember(const Request& request) {
  const std::string& name = request.name;
  ETCDD_RETURN_IF_ERROR(CheckName(name));
  ETCDD_ASSIGN_OR_RETURN(const auto directory, ClusterDirectory::Open(request.dir));
  std::vector<MemberSettings> cluster = directory.members();
  const bool has_folder =
      std::erase_if(cluster, [&name](const auto& each) { return each.member.name == name; }) > 0;
  if (!has_folder && !MembersWithoutFolder(directory).contains(name)) {
    return BadInput(request.dir, " has no member ", name, ". Give the name of a member's folder");
  }
  ETCDD_RETURN_IF_ERROR(CheckCluster(MembersOf(cluster)));
  ETCDD_RETURN_IF_ERROR(UpdateLists(directory, cluster, name));
  std::string aside;
  if (has_folder) {
    ETCDD_ASSIGN_OR_RETURN(aside, directory.SetAside(name));
  }
  return StepsAfterRemove(request.dir, name, aside, MembersOf(cluster));
}

absl::StatusOr<std::string> AddClient(const Request& request) {
  ETCDD_RETURN_IF_ERROR(CheckName(request.name));
  ETCDD_ASSIGN_OR_RETURN(const auto directory, ClusterDirectory::Open(request.dir));
  ETCDD_RETURN_IF_ERROR(directory.CheckUnused(request.name));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, CertificateAuthority::Load(directory.PathOf(kCaFolder)));
  ETCDD_ASSIGN_OR_RETURN(const std::string trusted,
                         directory.Read(base::JoinPath(kCaFolder, kCaCertificate)));
  const std::string user = request.omits_common_name ? "" : request.name;
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, ca.IssueForClient(user, request.days));
  ETCDD_RETURN_IF_ERROR(CreateFolder(directory.PathOf(request.name),
                                     ClientFolder(pair, trusted, directory.members())));
  return StepsAfterClient(request.dir, request.name);
}

absl::StatusOr<std::string> RenewCertificates(const Request& request) {
  ETCDD_ASSIGN_OR_RETURN(const auto directory, ClusterDirectory::Open(request.dir));
  std::vector<Member> members = MembersOf(directory.members());
  std::vector<std::string> clients = directory.clients();
  if (!request.only.empty()) {
    std::set<std::string> unmatched(request.only.begin(), request.only.end());
    std::erase_if(members, [&](const Member& each) { return unmatched.erase(each.name) == 0; });
    std::erase_if(clients, [&](const std::string& each) { return unmatched.erase(each) == 0; });
    if (!unmatched.empty()) {
      return BadInput(request.dir, " has no member or client \"", ForTerminal(*unmatched.begin()),
                      "\". Give --only the name of one of their folders");
    }
  }
  ETCDD_ASSIGN_OR_RETURN(const auto ca, CertificateAuthority::Load(directory.PathOf(kCaFolder)));
  Files files;
  for (const Member& each : members) files[base::JoinPath(each.name, kServerCertificate)] = "";
  for (const std::string& each : clients) files[base::JoinPath(each, kClientCertificate)] = "";
  for (auto& [file, content] : files) {
    ETCDD_ASSIGN_OR_RETURN(content, ca.Renew(directory.PathOf(file), request.days));
  }
  ETCDD_RETURN_IF_ERROR(directory.Replace(files));
  return StepsAfterRenew(request.dir, members, clients, request.days);
}

}  // namespace etcdd::utl::init
