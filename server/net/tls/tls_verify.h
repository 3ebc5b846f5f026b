#pragma once

// Verifies the other side's certificate: its chain (certificate_chain.h), its names
// (certificate_names.h), the revocation list, and the names that the operator allows.
//
// Thread-safe: no state.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/net/tls/certificate.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/tls_config.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::net {

// What the verification of one handshake needs and finds. Hung to the SSL object.
struct TlsHandshakeFacts {
  const TlsConfig* config = nullptr;
  bool dialing = false;
  std::string hostname;  // dialing: whose certificate it must be
  std::shared_ptr<const RevokedSerials> revoked;
  std::string certificate_message;  // as the other side sent it; kept until it is judged
  CertificatePtr verified;          // the other side's certificate, once it is taken
  // What ends the connection once it is revoked: the serials of all that were shown if there is a
  // CRL, and the AuthorityId of the chain if FollowsTrustedCas.
  std::vector<std::string> serials;
  std::string refusal;  // why the certificate was refused, in Go's words; empty: it was not
};

// Whether a connection ends when its CA leaves the trusted CA file. That holds only for clients: a
// rotation would cut all connections between the members at once, with the writes in flight.
bool FollowsTrustedCas(const TlsConfig& config, bool dialing);
// Identifies a CA by its key, so a CA that is issued again stays the same. No serial number equals
// such an ID.
std::string AuthorityId(std::string_view key);
bool IsAuthorityId(std::string_view id);

// Hangs `facts` to `ssl`, which it must outlive.
void SetHandshakeFacts(SSL* ssl, TlsHandshakeFacts* facts);

// Makes `ssl` the client's side of a connection to `hostname`, whose certificate it must see.
void ConnectTo(const std::string& hostname, SSL* ssl, TlsHandshakeFacts* facts);

// OpenSSL's callback for a whole chain: the form of every certificate shown, the server's name when
// dialing, the chain itself, then the CRL (every certificate shown), then the allowed CNs and
// hostnames.
int VerifyCertificate(X509_STORE_CTX* store, void*);

// The address in "192.0.2.1:1234" or "[::1]:1234".
std::string AddressOf(const std::string& remote);
// Why a caller from `address` may not use the certificate; empty: it may. Its SAN must hold the
// address, or hold neither addresses nor names. If it has names, they may still lead to the address
// (caller_names.h).
std::string AddressRefusal(const Certificate& certificate, const std::string& address);
// The error of a failed handshake in Go's words, as far as they are known: logs, alerts and people
// look for those. `verify_refusal` may be empty. Empties the error queue.
std::string HandshakeErrorText(const std::string& verify_refusal);

}  // namespace etcdd::net
