#pragma once

// The directory that `init` writes. Its folders are the only record of the cluster. A folder
// appears complete or not at all, and only its owner can read it.
//
// Thread-compatible. All calls block.

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::utl::init {

// The content of each file, by its relative path.
using Files = std::map<std::string, std::string>;

// A member or a client. The paths are relative.
struct Holder {
  std::string name;
  std::string certificate_file;
  std::string key_file;
  std::optional<Member> member;
};

Files CaFolder(const KeyPair& pair);
Files ClientFolder(const KeyPair& pair, const std::string& ca_certificate,
                   const std::vector<MemberSettings>& cluster);
// Adds a member's own files to the shared `files`.
Files MemberFolder(const KeyPair& pair, const MemberSettings& settings, Files files);
// Puts `folder` before each path.
Files InFolder(const std::string& folder, const Files& files);

// Creates the folder durably. It fails if `path` exists.
absl::Status CreateFolder(const std::string& path, const Files& files);

class ClusterDirectory {
 public:
  // Locks the directory for the object's lifetime, and reads the members' settings.
  static absl::StatusOr<ClusterDirectory> Open(const std::string& path);
  // Like Open, but fails for an adopted directory. The error ends with `instead`, a sentence.
  static absl::StatusOr<ClusterDirectory> OpenWithCa(const std::string& path, const char* instead);
  // Like Open, but gives `fault` the first error in a member's settings. It keeps only the name and
  // addresses of such a member, or leaves it out. Change only revocations through the result.
  static absl::StatusOr<ClusterDirectory> OpenPartly(const std::string& path, absl::Status& fault);

  // Both are sorted by name. There is at least one member.
  const std::vector<MemberSettings>& members() const { return members_; }
  const std::vector<std::string>& clients() const { return clients_; }
  std::vector<Holder> Holders() const;
  // The peer URLs of each member that some settings list, but that has no folder.
  std::map<std::string, std::vector<server::Url>> MembersWithoutFolder() const;
  absl::Status CheckNoFolderIsMissing() const;

  // Whether `cluster adopt` has written it. Then it has no CA.
  bool IsAdopted() const;
  bool IsRotating() const;
  // The CA for new certificates. During a rotation, it fails unless the members' folders trust it.
  absl::StatusOr<CertificateAuthority> NewestCa() const;
  absl::StatusOr<std::vector<Certificate>> TrustedBy(const std::string& folder) const;

  const std::string& path() const { return path_; }
  bool Has(const std::string& relative) const;
  std::string PathOf(const std::string& relative) const;
  absl::StatusOr<std::string> Read(const std::string& relative) const;
  // Returns the CA certificate and the secrets that all members share. It fails if they differ.
  absl::StatusOr<Files> ReadSharedFiles() const;

  // Checks that a new folder can have this name.
  absl::Status CheckUnused(const std::string& name) const;

  // The lines of kLastSeen for the earlier folders of that name, which SetAside has moved.
  std::string LastSeenOfRemoved(const std::string& name) const;

  // Replaces each file atomically, unless it has that content already. First it adds a member's
  // present versions to its kLastSeen.
  absl::Status Replace(Files files) const;
  // Gives each member's folder the install script of this release.
  absl::Status UpdateScripts() const;
  // The folder disappears atomically.
  absl::Status Delete(const std::string& relative) const;
  // Moves a folder to a hidden name, and returns its new path.
  absl::StatusOr<std::string> SetAside(const std::string& name) const;

 private:
  ClusterDirectory(std::string path, base::Descriptor lock)
      : path_(std::move(path)), lock_(std::move(lock)) {}

  absl::Status ReadMember(const std::string& name);
  // Empty: the folder keeps no record.
  std::string LastSeenWithPresent(const std::string& folder) const;

  std::string path_;
  base::Descriptor lock_;
  std::vector<std::string> entries_;
  std::vector<MemberSettings> members_;
  std::vector<std::string> clients_;
};

}  // namespace etcdd::utl::init
