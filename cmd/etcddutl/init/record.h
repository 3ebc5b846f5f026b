#pragma once

// Remembers each certificate that the directory's CAs have issued, and which are revoked. Changes
// stay in memory until Save.
//
// Thread-compatible. All calls block.

#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/directory.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::init {

class Record {
 public:
  // Also takes in the certificates in the folders, and all revocation lists in the directory.
  static absl::StatusOr<Record> Load(const ClusterDirectory& directory);

  // `name` is the folder's. An entry for kCaFolder promises that the record has all certificates of
  // that CA.
  void Add(const std::string& name, const Certificate& certificate);
  bool IsCompleteFor(const Certificate& ca) const;
  bool HasName(const std::string& name) const;

  // Revokes the client certificates of that folder or user, and all others for their keys. Returns
  // their number, including those that were revoked already.
  size_t Revoke(const std::string& name);
  // Revokes these, and every client certificate whose key has a revoked one. An older copy of the
  // directory may have renewed such a key.
  void RevokeSerials(const net::RevokedSerials& serials);
  // Whether any certificate for the same key is revoked.
  bool IsKeyRevoked(const Certificate& certificate) const;
  // Whether OpenSSL has revoked a certificate of that user whose key is unknown.
  bool MayBeRevoked(const Certificate& certificate) const;
  const net::RevokedSerials& revoked() const { return revoked_; }
  // A directory of release 1.2.0 has no revocation list until its first revocation.
  bool has_list() const { return has_list_; }

  // Whether that folder or user has a client certificate whose key is not revoked.
  bool HasUnrevokedKey(const std::string& name) const;

  // The machines keep the client certificates, so that every copy of the directory can revoke them.
  std::string ClientsText() const;
  // Adds the entries of another copy's ClientsText, and returns whether one was new. It revokes
  // those whose key is revoked.
  bool AddClients(const std::string& text);

  std::string Text() const;
  // Writes the record, and gives each member's folder the revocation list. Call it before a new
  // certificate reaches its folder, so that none is in use without an entry.
  absl::Status Save(const ClusterDirectory& directory, const CertificateAuthority& ca) const;

 private:
  struct Entry {
    std::string name;
    Certificate certificate;
  };

  absl::Status ReadEntries(const ClusterDirectory& directory);
  void Adopt(const std::string& name, const Certificate& certificate);
  absl::Status ReadLists(const ClusterDirectory& directory);
  absl::Status ReadOpensslDatabase(const ClusterDirectory& directory);

  std::vector<Entry> entries_;
  net::RevokedSerials revoked_;  // only grows
  std::set<std::string> users_with_unknown_key_;
  bool has_list_ = false;
};

}  // namespace etcdd::utl::init
