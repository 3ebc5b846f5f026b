#include "cmd/etcddutl/cluster/desired_state.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/membership_log.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/init/scripts.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"

namespace etcdd::utl::cluster {
namespace {

DesiredMember ReadFolder(const init::ClusterDirectory& directory,
                         const init::MemberSettings& settings, absl::Status& fault) {
  DesiredMember member;
  const auto read = [&](const char* file) {
    const absl::StatusOr<std::string> text = directory.Read(base::JoinPath(member.name, file));
    fault.Update(text.status());
    member.folder[file] = text.value_or("");
  };
  member.name = settings.member.name;
  member.host = settings.member.host.text;
  member.peer_url = settings.config.initial_advertise_peer_urls[0].ToString();
  member.peer_urls = server::UrlTexts(settings.config.initial_advertise_peer_urls);
  member.client_url = init::UrlForOthers(settings.config.advertise_client_urls).ToString();
  member.is_standby = settings.member.is_standby;
  read(init::kMemberSettings);
  if (directory.IsAdopted()) {
    read(init::kAdoption);
    member.adoption = init::ParseAdoption(member.folder[init::kAdoption]);
    if (const auto address = init::ParseHost(member.adoption.address); address.ok())
      member.host = address->text;
  } else {
    for (const char* file : {init::kCaCertificate, init::kServerCertificate, init::kServerKey})
      read(file);
  }
  read(init::kPeerSecret);
  for (const char* file : {init::kRevocationList, init::kBackupKey, init::kBackupCredentials}) {
    const std::string path = base::JoinPath(member.name, file);
    if (!directory.Has(path)) continue;
    read(file);
    if (path.ends_with(init::kRevocationList)) member.revocation_list = member.folder[file];
  }
  member.revoked = init::SerialsInList(member.revocation_list);
  member.last_seen =
      LastSeen(directory.Read(base::JoinPath(member.name, init::kLastSeen)).value_or(""));
  // The folder's own script may be that of an older release.
  member.folder[init::kInstallScript] = init::InstallScript();
  return member;
}

absl::Status ReadExpiries(const init::ClusterDirectory& directory, DesiredState& state) {
  ETCDD_ASSIGN_OR_RETURN(state.record, init::Record::Load(directory));
  const init::Record& record = state.record;
  const auto read_ca = [&](const char* folder) {
    return init::ReadCertificate(directory.PathOf(base::JoinPath(folder, init::kCaCertificate)));
  };
  const auto next = read_ca(init::kNextCaPath);
  const auto ca = read_ca(init::kCaFolder);
  if (ca.ok()) state.certificates.push_back({init::kCaFolder, ca->End()});
  if (next.ok()) state.rotation = "issue";
  for (const init::Holder& holder : directory.Holders()) {
    const auto certificate = init::ReadCertificate(directory.PathOf(holder.certificate_file));
    // It counts as expired. A damaged client's folder must not prevent a change of the members.
    if (!certificate.ok()) {
      state.certificates.push_back({holder.name, absl::UnixEpoch()});
      continue;
    }
    const bool is_revoked = record.IsKeyRevoked(*certificate);
    state.certificates.push_back({holder.name, certificate->End(), is_revoked,
                                  is_revoked && record.HasUnrevokedKey(holder.name)});
    if (next.ok() && !is_revoked && !certificate->IsSignedBy(*next)) state.rotation = "trust";
  }
  return absl::OkStatus();
}

absl::StatusOr<init::Variables> ReadAdmin(const init::ClusterDirectory& directory) {
  const std::string folder = directory.PathOf(init::kAdminFolder);
  if (!directory.IsAdopted()) {
    init::Variables variables;
    for (const auto& [name, file] : init::kClientFiles)
      variables[name] = base::JoinPath(folder, file);
    return variables;
  }
  const std::string file = base::JoinPath(init::kAdminFolder, init::kClientSettings);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, directory.Read(file));
  auto variables = ParseClientFile(text, folder);
  if (variables.ok()) return variables;
  return init::BadInput(directory.PathOf(file), ": ", variables.status().message());
}

}  // namespace

std::string OtherKeyText(const std::string& name) {
  return absl::StrCat("another copy of the directory has given ", name,
                      " a key that is not revoked. Use that copy, or run `etcddutl init revoke ",
                      name, "` again");
}

absl::StatusOr<DesiredState> ReadDesiredState(const init::ClusterDirectory& directory,
                                              absl::Status& fault) {
  fault.Update(directory.CheckNoFolderIsMissing());
  DesiredState state;
  ETCDD_ASSIGN_OR_RETURN(state.changes, init::ReadMembershipLog(directory));
  state.initial_cluster = init::InitialClusterOf(directory.members());
  const server::Config& model = directory.members().front().config;
  state.token = model.initial_cluster_token;
  auto changes = init::LastChangeByUrl(state.changes);
  for (const init::MemberSettings& settings : directory.members()) {
    DesiredMember member = ReadFolder(directory, settings, fault);
    if (!state.changes.empty()) member.folder[init::kMembershipLog] = state.changes;
    const auto change = changes.extract(member.peer_url);
    member.was_added = !change.empty() && change.mapped().is_addition;
    state.members.push_back(std::move(member));
  }
  state.has_ca_key = directory.Has(base::JoinPath(init::kCaFolder, init::kCaKey)) ||
                     directory.NewestCa().ok();  // a rebuilt directory has only the next key
  for (const auto& [peer_url, change] : changes) {
    const auto url = server::ParseUrl(peer_url);
    const auto host = init::ParseHost(url.ok() ? url->host : "");
    if (change.is_addition || !host.ok()) continue;
    DesiredMember& member = state.removed.emplace_back();
    member.name = change.name;
    member.host = host->text;
    member.peer_url = peer_url;
    member.revocation_list = state.members.front().revocation_list;
    member.revoked = state.members.front().revoked;
    const server::Url& usual = init::UrlForOthers(model.advertise_client_urls);
    member.client_url = absl::StrCat(usual.scheme, "://", host->InUrl(), ":", usual.port);
  }
  state.is_adopted = directory.IsAdopted();
  ETCDD_ASSIGN_OR_RETURN(state.admin, ReadAdmin(directory));
  if (!state.is_adopted) ETCDD_RETURN_IF_ERROR(ReadExpiries(directory, state));
  return state;
}

}  // namespace etcdd::utl::cluster
