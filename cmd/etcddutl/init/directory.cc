#include "cmd/etcddutl/init/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::init {
namespace {

constexpr char kGiveDir[] = ". Give --dir the directory that `etcddutl init` wrote";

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
  base::Descriptor lock(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock.get() < 0) return BadInput("cannot open ", path, ": ", std::strerror(errno), kGiveDir);
  // Some network file systems cannot lock a directory. No secret depends on the lock.
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return absl::UnavailableError("another `etcddutl init` is using " + path +
                                  ". Try again when it has ended");
  }
  ClusterDirectory directory(path, std::move(lock));
  ETCDD_ASSIGN_OR_RETURN(directory.entries_, Disk().List(path));
  for (const std::string& name : directory.entries_) {
    if (name != kAdminFolder && !CheckName(name).ok()) continue;
    if (Disk().Exists(directory.PathOf(base::JoinPath(name, kMemberSettings)))) {
      ETCDD_RETURN_IF_ERROR(directory.ReadMember(name));
    } else if (Disk().Exists(directory.PathOf(base::JoinPath(name, kClientSettings)))) {
      directory.clients_.push_back(name);
    }
  }
  if (directory.members_.empty()) return BadInput(path, " has no member's folder", kGiveDir);
  return directory;
}

absl::Status ClusterDirectory::ReadMember(const std::string& name) {
  const std::string file = base::JoinPath(name, kMemberSettings);
  ETCDD_ASSIGN_OR_RETURN(const std::string text, Read(file));
  absl::StatusOr<MemberSettings> settings = ParseMemberSettings(text);
  if (!settings.ok()) return BadInput(PathOf(file), ": ", settings.status().message());
  if (settings->member.name != name) {
    return BadInput(PathOf(name), " holds the settings of ", ForTerminal(settings->member.name),
                    ". Give the folder that name, or move it out of ", path_);
  }
  members_.push_back(*std::move(settings));
  return absl::OkStatus();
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
  Files files = {{kCaCertificate, ""}, {kPeerSecret, ""}};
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

absl::Status ClusterDirectory::Replace(const Files& files) const {
  return WriteFiles(path_, files);
}

absl::StatusOr<std::string> ClusterDirectory::SetAside(const std::string& name) const {
  ETCDD_ASSIGN_OR_RETURN(std::string aside, NewHiddenFolder(path_, "removed-" + name));
  ETCDD_RETURN_IF_ERROR(Disk().Rename(PathOf(name), aside));
  ETCDD_RETURN_IF_ERROR(Disk().SyncDir(path_));
  return aside;
}

}  // namespace etcdd::utl::init
