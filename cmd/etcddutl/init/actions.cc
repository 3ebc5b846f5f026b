#include "cmd/etcddutl/init/actions.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/init/adoption.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/membership_log.h"
#include "cmd/etcddutl/init/next_steps.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/init/scripts.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

constexpr size_t kSecretBytes = 32;
constexpr size_t kTokenBytes = 16;

absl::StatusOr<KeyPair> IssueForMember(const Request& request, const CertificateAuthority& ca,
                                       const Member& member, std::vector<Host> hosts = {}) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Host> sans, ParseSans(request.sans));
  hosts.insert(hosts.end(), sans.begin(), sans.end());
  hosts.push_back(member.host);
  return ca.IssueForServer(member.name, hosts, request.days);
}

std::string PeerUrlOf(const MemberSettings& settings) {
  return settings.config.initial_advertise_peer_urls[0].ToString();
}

// What --san has added to the certificates of the present members.
absl::StatusOr<std::vector<Host>> SansInUse(const ClusterDirectory& directory) {
  std::vector<Host> hosts;
  for (const Member& member : MembersOf(directory.members())) {
    const std::string path = directory.PathOf(base::JoinPath(member.name, kServerCertificate));
    ETCDD_ASSIGN_OR_RETURN(const Certificate certificate, ReadCertificate(path));
    for (const Host& host : certificate.hosts) {
      if (host.text != member.host.text) hosts.push_back(host);
    }
  }
  return hosts;
}

// Writes the members of `cluster` into all settings but those of `changed`, which is being added or
// removed, and gives them the membership `log`. Call it before that member's folder changes, so
// that an interrupted run can be repeated.
absl::Status UpdateLists(const ClusterDirectory& directory,
                         const std::vector<MemberSettings>& cluster, const std::string& changed,
                         const std::string& log) {
  auto missing = directory.MembersWithoutFolder();
  if (missing.erase(changed) == 0) ETCDD_RETURN_IF_ERROR(directory.CheckNoFolderIsMissing());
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
    files[base::JoinPath(each.member.name, kMembershipLog)] = log;
    ETCDD_RETURN_IF_ERROR(
        update(base::JoinPath(each.member.name, kMemberSettings), kInitialCluster, list));
  }
  for (const std::string& client : directory.clients()) {
    ETCDD_RETURN_IF_ERROR(
        update(base::JoinPath(client, kClientSettings), kEndpoints, EndpointsOf(cluster)));
  }
  return directory.Replace(files);
}

absl::StatusOr<std::string> AddToAdopted(const Request& request, const ClusterDirectory& directory,
                                         const Member& added) {
  if (!request.sans.empty()) {
    return BadInput("this cluster was adopted, so --san has no effect. Name that address in the ",
                    "certificate from your own CA");
  }
  std::vector<MemberSettings> cluster = directory.members();
  ETCDD_ASSIGN_OR_RETURN(const MemberSettings settings, SettingsBesideAdopted(added, cluster));
  cluster.push_back(settings);
  ETCDD_ASSIGN_OR_RETURN(Files folder, directory.ReadSharedFiles());
  ETCDD_ASSIGN_OR_RETURN(const std::string log, ReadMembershipLog(directory));
  folder[kMembershipLog] = WithChange(log, {true, added.name}, PeerUrlOf(settings));
  ETCDD_RETURN_IF_ERROR(UpdateLists(directory, cluster, added.name, folder[kMembershipLog]));
  folder[kAdoption] = AdoptionText({});
  folder[kMemberSettings] = MemberSettingsText(settings);
  folder[kInstallScript] = InstallScript();
  folder[kLastSeen] = NewLastSeen(folder) + directory.LastSeenOfRemoved(added.name);
  ETCDD_RETURN_IF_ERROR(CreateFolder(directory.PathOf(added.name), folder));
  std::vector<std::string> own_files = FilesToRead(settings.variables);
  for (const auto& [file, content] : folder) std::erase(own_files, Installed(file.c_str()));
  return StepsAfterAdd(request.dir, added.name, MembersOf(cluster), /*is_rotating=*/false,
                       own_files);
}

}  // namespace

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

absl::StatusOr<std::string> CreateCluster(const Request& request) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Member> members, ParseMembers(request.members));
  ETCDD_RETURN_IF_ERROR(CheckCluster(members));
  ETCDD_ASSIGN_OR_RETURN(const std::string token, RandomHex(kTokenBytes));
  ETCDD_ASSIGN_OR_RETURN(const auto cluster, NewClusterSettings(members, request.cluster, token));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, CertificateAuthority::Create());
  ETCDD_ASSIGN_OR_RETURN(const KeyPair ca_pair, ca.Export());
  ETCDD_ASSIGN_OR_RETURN(Files shared, NewSharedSecrets(request.cluster));
  shared[kCaCertificate] = ca_pair.certificate.pem;
  ETCDD_ASSIGN_OR_RETURN(shared[kRevocationList], ca.SignList({}));

  Record record;
  record.Add(kCaFolder, ca_pair.certificate);
  Files all = InFolder(kCaFolder, CaFolder(ca_pair));
  all[base::JoinPath(kCaFolder, kRevocationList)] = shared[kRevocationList];
  ETCDD_ASSIGN_OR_RETURN(const KeyPair admin, ca.IssueForClient(kAdminUser, request.days));
  record.Add(kAdminFolder, admin.certificate);
  all.merge(InFolder(kAdminFolder, ClientFolder(admin, ca_pair.certificate.pem, cluster)));
  for (const MemberSettings& each : cluster) {
    ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, IssueForMember(request, ca, each.member));
    record.Add(each.member.name, pair.certificate);
    all.merge(InFolder(each.member.name, MemberFolder(pair, each, shared)));
  }
  all[kRecordPath] = record.Text();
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
  if (directory.IsAdopted()) return AddToAdopted(request, directory, added);

  std::vector<MemberSettings> cluster = directory.members();
  ETCDD_ASSIGN_OR_RETURN(cluster.emplace_back(), AddedMemberSettings(added, directory.members()));
  ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
  ETCDD_ASSIGN_OR_RETURN(Record record, Record::Load(directory));
  ETCDD_ASSIGN_OR_RETURN(Files shared, directory.ReadSharedFiles());
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Host> sans, SansInUse(directory));
  ETCDD_ASSIGN_OR_RETURN(const KeyPair pair, IssueForMember(request, ca, added, sans));
  ETCDD_ASSIGN_OR_RETURN(const std::string log, ReadMembershipLog(directory));
  shared[kMembershipLog] = WithChange(log, {true, added.name}, PeerUrlOf(cluster.back()));
  ETCDD_RETURN_IF_ERROR(UpdateLists(directory, cluster, added.name, shared[kMembershipLog]));
  record.Add(added.name, pair.certificate);
  ETCDD_RETURN_IF_ERROR(record.Save(directory, ca));
  if (record.has_list()) {
    ETCDD_ASSIGN_OR_RETURN(shared[kRevocationList],
                           directory.Read(base::JoinPath(kCaFolder, kRevocationList)));
  }
  Files folder = MemberFolder(pair, cluster.back(), shared);
  // The machine keeps a removed member's files until that removal is applied.
  folder[kLastSeen] += directory.LastSeenOfRemoved(added.name);
  ETCDD_RETURN_IF_ERROR(CreateFolder(directory.PathOf(added.name), folder));
  return StepsAfterAdd(request.dir, added.name, members, directory.IsRotating());
}

absl::StatusOr<std::string> RemoveMember(const Request& request) {
  const std::string& name = request.name;
  ETCDD_RETURN_IF_ERROR(CheckName(name));
  ETCDD_ASSIGN_OR_RETURN(const auto directory, ClusterDirectory::Open(request.dir));
  std::vector<MemberSettings> cluster = directory.members();
  const auto is_named = [&name](const auto& each) { return each.member.name == name; };
  const auto found = std::ranges::find_if(cluster, is_named);
  const bool has_folder = found != cluster.end();
  const std::vector<server::Url> listed = directory.MembersWithoutFolder()[name];
  if (!has_folder && listed.empty()) {
    return BadInput(request.dir, " has no member ", name, ". Give the name of a member's folder");
  }
  const std::string url = has_folder ? PeerUrlOf(*found) : listed[0].ToString();
  std::erase_if(cluster, is_named);
  ETCDD_RETURN_IF_ERROR(CheckCluster(MembersOf(cluster)));
  ETCDD_ASSIGN_OR_RETURN(const std::string log, ReadMembershipLog(directory));
  ETCDD_RETURN_IF_ERROR(UpdateLists(directory, cluster, name, WithChange(log, {false, name}, url)));
  ETCDD_RETURN_IF_ERROR(directory.UpdateScripts());
  std::string aside;
  if (has_folder) {
    ETCDD_ASSIGN_OR_RETURN(aside, directory.SetAside(name));
  }
  return StepsAfterRemove(request.dir, name, aside, MembersOf(cluster));
}

}  // namespace etcdd::utl::init
