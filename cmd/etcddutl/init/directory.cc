#include "cmd/etcddutl/init/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/init/file_hashes.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/scripts.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

constexpr char kGiveDir[] =
    ". Give --dir the directory that `etcddutl init` wrote. If it is lost, rebuild it as "
    "docs/tls-cluster.md shows";

constexpr char kRemovedLabel[] = "removed-";

base::FileSystem& Disk() {
  static const std::unique_ptr<base::FileSystem> disk = base::NewPosixFileSystem();
  return *disk;
}

// Creates an empty folder with mode 0700, whose name begins with a dot and `label`.
absl::StatusOr<std::string> NewHiddenFolder(const std::string& parent, const std::string& label) {
  std::string path = base::JoinPath(parent, "." + label + "-XXXXXX");
  if (mkdtemp(path.data()) != nullptr) return path;
  return absl::FailedPreconditionError(
      absl::StrCat("cannot create a folder in ", parent, ": ", std::strerror(errno),
                   ". Check that this directory exists and that you can write to it"));
}

absl::Status WriteFiles(const std::string& folder, const Files& files) {
  for (const auto& [name, content] : files) {
    const std::string path = base::JoinPath(folder, name);
    absl::Status written = base::CreateDirsDurably(Disk(), base::ParentOf(path));
    if (written.ok()) written = base::WriteDurably(Disk(), path, content);
    if (written.ok()) continue;
    return absl::FailedPreconditionError(
        absl::StrCat(written.message(), ". Fix that, and run the same command again"));
  }
  return absl::OkStatus();
}

}  // namespace

Files CaFolder(const KeyPair& pair) {
  return {{kCaCertificate, pair.certificate.pem}, {kCaKey, pair.key}};
}

Files ClientFolder(const KeyPair& pair, const std::string& ca_certificate,
                   const std::vector<MemberSettings>& cluster) {
  Files files = {{kCaCertificate, ca_certificate},
                 {kClientCertificate, pair.certificate.pem},
                 {kClientKey, pair.key}};
  files[kClientSettings] = ClientSettingsText(EndpointsOf(cluster), files);
  return files;
}

Files MemberFolder(const KeyPair& pair, const MemberSettings& settings, Files files) {
  files[kServerCertificate] = pair.certificate.pem;
  files[kServerKey] = pair.key;
  files[kMemberSettings] = MemberSettingsText(settings);
  files[kInstallScript] = InstallScript();
  files[kLastSeen] = NewLastSeen(files);
  return files;
}

Files InFolder(const std::string& folder, const Files& files) {
  Files moved;
  for (const auto& [name, content] : files) moved[base::JoinPath(folder, name)] = content;
  return moved;
}

absl::Status CreateFolder(const std::string& path, const Files& files) {
  if (struct stat found{}; lstat(path.c_str(), &found) == 0) {
    return BadInput(path, " exists, and init overwrites no secret. For a new cluster, give ",
                    "another --dir. To change this one, see `etcddutl init --help`");
  }
  const std::string parent = base::ParentOf(path);
  ETCDD_ASSIGN_OR_RETURN(const std::string unfinished, NewHiddenFolder(parent, "init-unfinished"));
  absl::Status status = WriteFiles(unfinished, files);
  // The rename fails if another process has put files at `path` meanwhile.
  if (status.ok()) status = Disk().Rename(unfinished, path);
  status.Update(status.ok() ? Disk().SyncDir(parent) : Disk().RemoveTree(unfinished));
  return status;
}

absl::StatusOr<ClusterDirectory> ClusterDirectory::Open(const std::string& path) {
  absl::Status fault;
  auto directory = OpenPartly(path, fault);
  ETCDD_RETURN_IF_ERROR(fault);
  return directory;
}

absl::StatusOr<ClusterDirectory> ClusterDirectory::OpenWithCa(const std::string& path,
                                                              const char* instead) {
  auto directory = Open(path);
  if (!directory.ok() || !directory->IsAdopted()) return directory;
  return BadInput("this cluster was adopted, so its certificates come from your own CA. ", instead,
                  ". See docs/reference/migration-rules.md");
}

absl::StatusOr<ClusterDirectory> ClusterDirectory::OpenPartly(const std::string& path,
                                                              absl::Status& fault) {
  base::Descriptor lock(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock.get() < 0) return BadInput("cannot open ", path, ": ", std::strerror(errno), kGiveDir);
  // Some network file systems cannot lock a directory. No secret depends on the lock.
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return absl::UnavailableError("another `etcddutl init` or `cluster` is using " + path +
                                  ". Try again when it has ended");
  }
  ClusterDirectory directory(path, std::move(lock));
  ETCDD_ASSIGN_OR_RETURN(directory.entries_, Disk().List(path));
  for (const std::string& name : directory.entries_) {
    if (!CheckClientName(name).ok()) continue;
    if (CheckName(name).ok() && directory.Has(base::JoinPath(name, kMemberSettings))) {
      fault.Update(directory.ReadMember(name));
    } else if (directory.Has(base::JoinPath(name, kClientSettings))) {
      directory.clients_.push_back(name);
    }
  }
  if (directory.members_.empty() && !fault.ok()) return fault;
  if (directory.members_.empty()) return BadInput(path, " has no member's folder", kGiveDir);
  return directory;
}

absl::Status ClusterDirectory::ReadMember(const std::string& name) {
  const std::string file = base::JoinPath(name, kMemberSettings);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, Read(file));
  absl::StatusOr<MemberSettings> settings = ParseMemberSettings(text);
  if (!settings.ok()) {
    auto addresses = ParseMemberAddresses(text);
    if (addresses.ok() && addresses->member.name == name) members_.push_back(*std::move(addresses));
    return BadInput(PathOf(file), ": ", settings.status().message());
  }
  if (settings->member.name != name) {
    return BadInput(PathOf(name), " holds the settings of ", ForTerminal(settings->member.name),
                    ". Give the folder that name, or move it out of ", path_);
  }
  members_.push_back(*std::move(settings));
  return absl::OkStatus();
}

std::vector<Holder> ClusterDirectory::Holders() const {
  std::vector<Holder> all;
  for (const Member& member : MembersOf(members_)) {
    all.push_back({member.name, base::JoinPath(member.name, kServerCertificate),
                   base::JoinPath(member.name, kServerKey), member});
  }
  for (const std::string& name : clients_) {
    all.push_back({name, base::JoinPath(name, kClientCertificate), base::JoinPath(name, kClientKey),
                   std::nullopt});
  }
  return all;
}

std::map<std::string, std::vector<server::Url>> ClusterDirectory::MembersWithoutFolder() const {
  std::map<std::string, std::vector<server::Url>> urls;
  for (const MemberSettings& each : members_) {
    for (const auto& listed : each.config.initial_cluster) urls[listed.name] = listed.peer_urls;
  }
  for (const MemberSettings& each : members_) urls.erase(each.member.name);
  return urls;
}

absl::Status ClusterDirectory::CheckNoFolderIsMissing() const {
  const auto missing = MembersWithoutFolder();
  if (missing.empty()) return absl::OkStatus();
  return BadInput("the settings list ", ForTerminal(missing.begin()->first),
                  ", but its folder is missing. Put the ",
                  "folder back, or run `etcddutl init add` or `etcddutl init remove` for it");
}

bool ClusterDirectory::IsAdopted() const {
  return std::ranges::any_of(members_, [this](const MemberSettings& each) {
    return Has(base::JoinPath(each.member.name, kAdoption));
  });
}

bool ClusterDirectory::IsRotating() const { return Has(kNextCaPath); }

absl::StatusOr<CertificateAuthority> ClusterDirectory::NewestCa() const {
  if (!IsRotating()) return CertificateAuthority::Load(PathOf(kCaFolder));
  ETCDD_ASSIGN_OR_RETURN(auto ca, CertificateAuthority::Load(PathOf(kNextCaPath)));
  for (const Member& member : MembersOf(members_)) {
    ETCDD_ASSIGN_OR_RETURN(const auto trusted, TrustedBy(member.name));
    if (Includes(trusted, ca.certificate())) continue;
    return BadInput(member.name, " does not trust the new CA. Run `etcddutl init rotate trust`");
  }
  return ca;
}

absl::StatusOr<std::vector<Certificate>> ClusterDirectory::TrustedBy(
    const std::string& folder) const {
  return ReadCertificates(PathOf(base::JoinPath(folder, kCaCertificate)));
}

bool ClusterDirectory::Has(const std::string& relative) const {
  return Disk().Exists(PathOf(relative));
}

std::string ClusterDirectory::PathOf(const std::string& relative) const {
  return base::JoinPath(path_, relative);
}

absl::StatusOr<std::string> ClusterDirectory::Read(const std::string& relative) const {
  absl::StatusOr<std::string> text = base::ReadFile(Disk(), PathOf(relative));
  if (text.ok()) return text;
  return BadInput(text.status().message(), ". Put the file back, and make it readable");
}

absl::StatusOr<Files> ClusterDirectory::ReadSharedFiles() const {
  Files files = {{kPeerSecret, ""}};
  if (!IsAdopted()) files[kCaCertificate] = "";
  for (const MemberSettings& each : members_) {
    for (const char* file : {kBackupKey, kBackupCredentials}) {
      if (Disk().Exists(PathOf(base::JoinPath(each.member.name, file)))) files.emplace(file, "");
    }
  }
  for (auto& [file, content] : files) {
    const std::string first = base::JoinPath(members_.front().member.name, file);
    ETCDD_ASSIGN_OR_RETURN(content, Read(first));
    for (const MemberSettings& each : members_) {
      const std::string other = base::JoinPath(each.member.name, file);
      ETCDD_ASSIGN_OR_RETURN(const std::string copy, Read(other));
      if (copy == content) continue;
      return BadInput(PathOf(first), " and ", PathOf(other),
                      " differ. Put the file that the cluster uses into every member's folder");
    }
  }
  return files;
}

absl::Status ClusterDirectory::CheckUnused(const std::string& name) const {
  for (const std::string& entry : entries_) {
    if (!absl::EqualsIgnoreCase(entry, name)) continue;
    return BadInput(PathOf(entry), " exists, and init overwrites no secret. Use that folder, or ",
                    "choose another name");
  }
  return absl::OkStatus();
}

absl::Status ClusterDirectory::Replace(Files files) const {
  std::erase_if(files, [this](const auto& file) {
    const absl::StatusOr<std::string> old = Read(file.first);
    return old.ok() && *old == file.second;
  });
  // Someone may have installed the present versions by hand.
  Files records;
  for (const MemberSettings& each : members_) {
    const std::string& name = each.member.name;
    const auto changes = [&](const char* file) {
      return files.contains(base::JoinPath(name, file));
    };
    if (std::ranges::none_of(kReplaceableFiles, changes)) continue;
    const std::string record = LastSeenWithPresent(name);
    if (!record.empty()) records[base::JoinPath(name, kLastSeen)] = record;
  }
  ETCDD_RETURN_IF_ERROR(WriteFiles(path_, records));
  return WriteFiles(path_, files);
}

std::string ClusterDirectory::LastSeenWithPresent(const std::string& folder) const {
  Files present;
  for (const char* file : kReplaceableFiles) {
    if (const auto text = Read(base::JoinPath(folder, file)); text.ok()) present[file] = *text;
  }
  const absl::StatusOr<std::string> record = Read(base::JoinPath(folder, kLastSeen));
  if (record.ok()) return WithVersionsIn(present, *record);
  // A directory without a CA is being rebuilt, so its files are copies of the machines'. Those of
  // an earlier release may have been edited since their install.
  return Has(base::JoinPath(kCaFolder, kCaCertificate)) ? "" : NewLastSeen(present);
}

std::string ClusterDirectory::LastSeenOfRemoved(const std::string& name) const {
  std::string lines;
  for (const std::string& entry : entries_) {
    if (!entry.starts_with(absl::StrCat(".", kRemovedLabel, name, "-"))) continue;
    lines += LastSeenWithPresent(entry);
  }
  return lines;
}

absl::Status ClusterDirectory::UpdateScripts() const {
  Files files;
  for (const MemberSettings& each : members_) {
    files[base::JoinPath(each.member.name, kInstallScript)] = InstallScript();
  }
  return Replace(std::move(files));
}

absl::Status ClusterDirectory::Delete(const std::string& relative) const {
  const std::string parent = base::ParentOf(PathOf(relative));
  ETCDD_ASSIGN_OR_RETURN(const std::string aside, NewHiddenFolder(parent, "init-unfinished"));
  ETCDD_RETURN_IF_ERROR(Disk().Rename(PathOf(relative), aside));
  ETCDD_RETURN_IF_ERROR(Disk().SyncDir(parent));
  return Disk().RemoveTree(aside);
}

absl::StatusOr<std::string> ClusterDirectory::SetAside(const std::string& name) const {
  ETCDD_ASSIGN_OR_RETURN(std::string aside, NewHiddenFolder(path_, kRemovedLabel + name));
  ETCDD_RETURN_IF_ERROR(Disk().Rename(PathOf(name), aside));
  ETCDD_RETURN_IF_ERROR(Disk().SyncDir(path_));
  return aside;
}

}  // namespace etcdd::utl::init
