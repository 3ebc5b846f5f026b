#pragma once

// The cluster's CA, the certificates that it signs, and random secrets. Keys are ECDSA P-256, which
// all etcd clients support.
//
// Thread-compatible.

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/members.h"
#include "server/net/tls/issue.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::init {

// Both are PEM.
struct KeyPair {
  std::string certificate;
  std::string key;
};

absl::StatusOr<std::string> RandomHex(size_t bytes);

// It refuses to sign a certificate that would expire after its own.
class CertificateAuthority {
 public:
  static absl::StatusOr<CertificateAuthority> Create();
  static absl::StatusOr<CertificateAuthority> Load(const std::string& folder);

  absl::StatusOr<KeyPair> Export() const;

  // The certificate is not valid for a client, so a member's name never counts as a user.
  absl::StatusOr<KeyPair> IssueForServer(const std::string& name, const std::vector<Host>& hosts,
                                         int days) const;
  // With an empty `user`, the certificate has no common name.
  absl::StatusOr<KeyPair> IssueForClient(const std::string& user, int days) const;
  // Returns a new certificate with the public key, names and uses of the one in the file. That one
  // may have expired, but this CA must have signed it.
  absl::StatusOr<std::string> Renew(const std::string& path, int days) const;

 private:
  explicit CertificateAuthority(net::CertificateAndKey own) : own_(std::move(own)) {}

  absl::StatusOr<KeyPair> Issue(const std::string& common_name, net::ExtensionTexts extensions,
                                int days) const;

  net::CertificateAndKey own_;
};

}  // namespace etcdd::utl::init
