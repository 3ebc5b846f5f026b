#pragma once

// The directory that `init` writes. Its folders are the only record of the cluster. A folder
// appears complete or not at all, and only its owner can read it.
//
// Thread-compatible. All calls block.

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::utl::init {

// The content of each file, by its relative path.
using Files = std::map<std::string, std::string>;

// Creates the folder durably. It fails if `path` exists.
absl::Status CreateFolder(const std::string& path, const Files& files);

class ClusterDirectory {
 public:
  // Locks the directory for the object's lifetime, and reads the members' settings.
  static absl::StatusOr<ClusterDirectory> Open(const std::string& path);

  // Both are sorted by name. There is at least one member.
  const std::vector<MemberSettings>& members() const { return members_; }
  const std::vector<std::string>& clients() const { return clients_; }

  std::string PathOf(const std::string& relative) const;
  absl::StatusOr<std::string> Read(const std::string& relative) const;
  // Returns the CA certificate and the secrets that all members share. It fails if they differ.
  absl::StatusOr<Files> ReadSharedFiles() const;

  // Checks that a new folder can have this name.
  absl::Status CheckUnused(const std::string& name) const;

  // Replaces each file atomically. Requires: none of them is a key or a secret file.
  absl::Status Replace(const Files& files) const;
  // Moves a folder to a hidden name, and returns its new path.
  absl::StatusOr<std::string> SetAside(const std::string& name) const;

 private:
  ClusterDirectory(std::string path, base::Descriptor lock)
      : path_(std::move(path)), lock_(std::move(lock)) {}

  absl::Status ReadMember(const std::string& name);

  std::string path_;
  base::Descriptor lock_;
  std::vector<std::string> entries_;
  std::vector<MemberSettings> members_;
  std::vector<std::string> clients_;
};

}  // namespace etcdd::utl::init
