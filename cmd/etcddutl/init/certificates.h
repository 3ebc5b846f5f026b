#pragma once

// The cluster's CA, the certificates that it signs, and random secrets. Keys are ECDSA P-256, which
// all etcd clients support.
//
// Thread-compatible.

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/init/members.h"
#include "server/net/tls/issue.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::init {

// The common name of each CA that init creates begins with this.
inline constexpr char kCaNamePrefix[] = "etcdd CA ";

struct Certificate {
  std::shared_ptr<X509> x509;  // shared, so that the struct can be copied; never changed
  std::string pem;             // canonical, so equal certificates have equal texts
  std::string serial;          // as in net::RevokedSerials
  std::string public_key;
  std::string common_name;
  std::vector<Host> hosts;
  bool is_for_client = false;

  bool IsSignedBy(const Certificate& ca) const;
  absl::Time End() const;
  bool IsValidAt(absl::Time time) const;
  bool IsValidFor(const Host& host) const;
  bool IsOlderThan(const Certificate& other) const;
};

struct KeyPair {
  Certificate certificate;
  std::string key;  // PEM
};

// The text must hold exactly one.
absl::StatusOr<Certificate> CertificateFromPem(const std::string& text);
// Returns at least one.
absl::StatusOr<std::vector<Certificate>> ReadCertificates(const std::string& path);
// Returns the first.
absl::StatusOr<Certificate> ReadCertificate(const std::string& path);
bool Includes(const std::vector<Certificate>& all, const Certificate& one);

// What a revocation list in PEM revokes. Empty if the text is no such list.
net::RevokedSerials SerialsInList(const std::string& pem);

absl::StatusOr<std::string> RandomHex(size_t bytes);

// It refuses to sign a certificate that would expire after its own.
class CertificateAuthority {
 public:
  static absl::StatusOr<CertificateAuthority> Create();
  static absl::StatusOr<CertificateAuthority> Load(const std::string& folder);

  const Certificate& certificate() const { return certificate_; }
  absl::StatusOr<KeyPair> Export() const;

  // The certificate is not valid for a client, so a member's name never counts as a user.
  absl::StatusOr<KeyPair> IssueForServer(const std::string& name, const std::vector<Host>& hosts,
                                         int days) const;
  // With an empty `user`, the certificate has no common name.
  absl::StatusOr<KeyPair> IssueForClient(const std::string& user, int days) const;
  // Returns a new certificate with the public key, names and uses of `old`, and also with `hosts`.
  // Requires: this CA has signed `old`, which may have expired.
  absl::StatusOr<Certificate> Renew(const Certificate& old, std::vector<Host> hosts,
                                    int days) const;

  // Returns a revocation list as PEM. It is valid as long as the CA.
  absl::StatusOr<std::string> SignList(const net::RevokedSerials& serials) const;
  bool HasSignedList(const std::string& pem) const;

 private:
  CertificateAuthority(net::CertificateAndKey own, Certificate certificate)
      : own_(std::move(own)), certificate_(std::move(certificate)) {}

  static absl::StatusOr<CertificateAuthority> Of(net::CertificateAndKey own);

  absl::StatusOr<KeyPair> Issue(const std::string& common_name, net::ExtensionTexts extensions,
                                int days) const;

  net::CertificateAndKey own_;
  Certificate certificate_;  // of own_
};

}  // namespace etcdd::utl::init
