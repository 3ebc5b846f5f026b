#pragma once

// The files of TLS as OpenSSL's objects: certificates, keys, revocation lists; and the question
// whether a file has changed since it was read. What counts in them is what etcd reads, by the
// rules of Go's crypto/tls: of a certificate file the blocks CERTIFICATE, of a key file the first
// block whose label ends in PRIVATE KEY, whatever form its content has (PKCS #1, PKCS #8, SEC 1),
// so that both may be one file. See base/text/pem.h for the text around them.
//
// Thread-safe: no state.

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

// A file's identity as far as the system tells without reading it. All zero: it cannot be looked
// at, which differs from every file that can.
using FileStamp = std::array<int64_t, 7>;

// Of the file a link leads to: orchestrators replace secrets by turning a link.
FileStamp StampOf(const std::string& path);

struct CertificateAndKey {
  X509Ptr leaf;
  std::vector<X509Ptr> intermediates;
  KeyPtr key;
};

// Errors: a file cannot be read, holds nothing of the kind, or the two do not belong together.
absl::StatusOr<CertificateAndKey> LoadCertificateAndKey(base::FileSystem& fs,
                                                        const std::string& cert_file,
                                                        const std::string& key_file);

// The certificates of a PEM bundle; one that Go cannot read is logged and left out. Error: it holds
// none, or anything else.
absl::StatusOr<std::vector<X509Ptr>> LoadAuthorities(base::FileSystem& fs, const std::string& path);

// Adds the system's CAs as Go does: the first bundle that exists (or SSL_CERT_FILE), and every file
// in the system's directories (or SSL_CERT_DIR). Skips what it cannot read.
void LoadSystemAuthorities(base::FileSystem& fs, X509_STORE* store);

// The serial numbers, as bytes, which the lists in the file revoke; PEM or DER.
using RevokedSerials = std::set<std::string, std::less<>>;
absl::StatusOr<RevokedSerials> LoadRevokedSerials(base::FileSystem& fs, const std::string& path);

}  // namespace etcdd::net
