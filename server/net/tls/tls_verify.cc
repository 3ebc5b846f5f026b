#include "server/net/tls/tls_verify.h"

#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/sslerr.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "server/base/check.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"
#include "server/base/text/host_port.h"
#include "server/net/tls/certificate_chain.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/derived_certificates.h"
#include "server/net/tls/revocable_connections.h"

namespace etcdd::net {
namespace {

// Of a key that is shown: a signature's check takes the longer the more it has.
constexpr int kShownRsaBitsMax = 8192;

// Takes a vector of TLS from the front of `bytes`: its length in `length_bytes`, then its content.
absl::string_view TakeVector(absl::string_view* bytes, size_t length_bytes) {
  size_t size = 0;
  for (; length_bytes > 0 && !bytes->empty(); --length_bytes) {
    size = size << 8 | static_cast<uint8_t>(bytes->front());
    bytes->remove_prefix(1);
  }
  const absl::string_view content = bytes->substr(0, size);
  bytes->remove_prefix(content.size());
  return content;
}

// The certificates in the body of a Certificate message (RFC 8446, 4.4.2; RFC 5246, 7.4.2), whose
// framing OpenSSL has checked. At least one.
absl::StatusOr<std::vector<CertificatePtr>> ParseShown(absl::string_view message, bool tls13) {
  if (tls13) TakeVector(&message, 1);  // the request's context
  absl::string_view list = TakeVector(&message, 3);
  std::vector<CertificatePtr> shown;
  do {
    ETCDD_ASSIGN_OR_RETURN(CertificatePtr next, ParseCertificate(TakeVector(&list, 3)));
    shown.push_back(std::move(next));
    if (tls13) TakeVector(&list, 2);  // the entry's extensions
  } while (!list.empty());
  return shown;
}

// `proven`: the leaf's key as OpenSSL has read it, which the handshake's signature is checked with.
std::string KeyRefusal(const std::vector<CertificatePtr>& shown, const EVP_PKEY* proven) {
  for (const CertificatePtr& each : shown) {
    if (each->key.rsa_bits <= kShownRsaBitsMax) continue;
    return absl::StrCat("tls: certificate contains an RSA key larger than ", kShownRsaBitsMax,
                        " bits");
  }
  const EVP_PKEY* const key = shown.front()->key.usable.get();
  if (key != nullptr && proven != nullptr && EVP_PKEY_eq(key, proven) == 1) return {};
  return "tls: certificate contains an unsupported public key";
}

// The first certificate of `shown` that is revoked, as the refusal.
std::string FindRevoked(const std::vector<CertificatePtr>& shown, const RevokedSerials& revoked) {
  for (const CertificatePtr& each : shown) {
    if (revoked.contains(each->serial)) return RevocationText(std::string(each->serial));
  }
  return {};
}

bool IsAllowed(const Certificate& leaf, const TlsConfig& config) {
  if (!config.allowed_cns.empty()) {
    return std::find(config.allowed_cns.begin(), config.allowed_cns.end(), leaf.common_name) !=
           config.allowed_cns.end();
  }
  if (config.allowed_hostnames.empty()) return true;
  return std::any_of(config.allowed_hostnames.begin(), config.allowed_hostnames.end(),
                     [&leaf](const std::string& host) { return HostFault(leaf, host).empty(); });
}

// What speaks against the certificate.
CertificateFault FindFault(const std::vector<CertificatePtr>& shown, X509_STORE_CTX* store,
                           const TlsHandshakeFacts& facts, std::string* trusted_key) {
  const Certificate& leaf = *shown.front();
  constexpr char kNotVerified[] = "tls: failed to verify certificate: ";
  const EVP_PKEY* const proven = X509_get0_pubkey(X509_STORE_CTX_get0_cert(store));
  if (const std::string fault = KeyRefusal(shown, proven); !fault.empty()) {
    return {X509_V_ERR_CERT_REJECTED, kNotVerified + fault};
  }
  const bool uses_secrets = !facts.config->secrets.empty();
  if (facts.dialing && !uses_secrets) {
    if (const std::string fault = HostFault(leaf, facts.hostname); !fault.empty()) {
      return {X509_V_ERR_HOSTNAME_MISMATCH, kNotVerified + fault};
    }
  }
  const CertificateUse use = facts.dialing ? CertificateUse::kServer : CertificateUse::kClient;
  const CertificateFault fault =
      ChainFault(shown, store, use, base::NewSystemClock()->Wall(), trusted_key);
  if (fault.any() && uses_secrets) {
    return {fault.error, absl::StrCat(kNotVerified, kPeerLacksSecret)};
  }
  if (fault.any()) return {fault.error, kNotVerified + fault.text};
  if (facts.revoked != nullptr) {
    std::string revoked = FindRevoked(shown, *facts.revoked);
    if (!revoked.empty()) return {X509_V_ERR_CERT_REVOKED, std::move(revoked)};
  }
  if (IsAllowed(leaf, *facts.config)) return {};
  return {X509_V_ERR_CERT_REJECTED, "client certificate authentication failed"};
}

// In TLS 1.2 OpenSSL would go on to judge a server's extensions by its own rules.
void HideExtensionsFromOpenssl(X509* leaf) {
  for (int i = X509_get_ext_count(leaf) - 1; i >= 0; --i) {
    X509_EXTENSION_free(X509_delete_ext(leaf, i));
  }
}

// The place of the facts among what is hung to an SSL object.
int FactsIndex() {
  static const int kIndex = SSL_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return kIndex;
}

TlsHandshakeFacts* FactsOf(const SSL* ssl) {
  auto* facts = static_cast<TlsHandshakeFacts*>(SSL_get_ex_data(ssl, FactsIndex()));
  ETCDD_CHECK(facts != nullptr);
  return facts;
}

// Keeps the other side's certificates as they were sent: OpenSSL's own copy has lost what made
// them invalid DER. Is called for each record and message, and so leaves when the handshake ends.
void WatchHandshake(int sending, int, int content_type, const void* bytes, size_t size, SSL* ssl,
                    void*) {
  if (sending != 0 || content_type != SSL3_RT_HANDSHAKE || size < SSL3_HM_HEADER_LENGTH) return;
  const absl::string_view message(static_cast<const char*>(bytes), size);
  if (message[0] == SSL3_MT_CERTIFICATE) {
    FactsOf(ssl)->certificate_message = std::string(message.substr(SSL3_HM_HEADER_LENGTH));
  }
  if (message[0] == SSL3_MT_FINISHED) SSL_set_msg_callback(ssl, nullptr);
}

// An alert of the other side, in Go's words.
std::string RemoteAlertText(int alert) {
  // Not in OpenSSL's list of texts.
  if (alert == SSL_AD_CERTIFICATE_REQUIRED) return "remote error: tls: certificate required";
  if (alert == SSL_AD_UNKNOWN_CA) return "remote error: tls: unknown certificate authority";
  return absl::StrCat("remote error: tls: ",
                      absl::AsciiStrToLower(SSL_alert_desc_string_long(alert)));
}

}  // namespace

bool FollowsTrustedCas(const TlsConfig& config, bool dialing) {
  return !dialing && !config.for_peers && !config.trusted_ca_file.empty();
}

// A zero byte and a hash. A serial number has no zero in front.
std::string AuthorityId(std::string_view key) {
  std::string id(1 + SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(key.data()), key.size(),
         reinterpret_cast<unsigned char*>(&id[1]));
  return id;
}

bool IsAuthorityId(std::string_view id) { return id.size() > 1 && id[0] == '\0'; }

void SetHandshakeFacts(SSL* ssl, TlsHandshakeFacts* facts) {
  ETCDD_CHECK(SSL_set_ex_data(ssl, FactsIndex(), facts) == 1);
  SSL_set_msg_callback(ssl, WatchHandshake);
}

void ConnectTo(const std::string& hostname, SSL* ssl, TlsHandshakeFacts* facts) {
  SSL_set_connect_state(ssl);
  facts->dialing = true;
  facts->hostname = hostname;
  // An address is not sent, nor the dot behind a name (RFC 6066).
  const std::string name(absl::StripSuffix(hostname, "."));
  if (!name.empty() && !IsIpAddress(std::string(base::WithoutBrackets(name)))) {
    SSL_set_tlsext_host_name(ssl, name.c_str());
  }
}

int VerifyCertificate(X509_STORE_CTX* store, void*) {
  auto* ssl =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()));
  TlsHandshakeFacts* const facts = FactsOf(ssl);
  const std::string message = std::move(facts->certificate_message);
  absl::StatusOr<std::vector<CertificatePtr>> shown =
      ParseShown(message, SSL_version(ssl) == TLS1_3_VERSION);
  CertificateFault fault;
  if (shown.ok()) {
    std::string trusted_key;
    fault = FindFault(*shown, store, *facts, &trusted_key);
    if (!fault.any() && facts->revoked != nullptr) {
      for (const CertificatePtr& each : *shown) facts->serials.emplace_back(each->serial);
    }
    if (!fault.any() && FollowsTrustedCas(*facts->config, facts->dialing)) {
      facts->serials.push_back(AuthorityId(trusted_key));
    }
    if (!fault.any()) facts->verified = std::move(shown->front());
  } else {
    fault = {X509_V_ERR_CERT_REJECTED,
             absl::StrCat("tls: failed to verify certificate: tls: failed to parse certificate: ",
                          shown.status().message())};
  }
  HideExtensionsFromOpenssl(X509_STORE_CTX_get0_cert(store));
  X509_STORE_CTX_set_error(store, fault.error);
  facts->refusal = std::move(fault.text);
  return fault.any() ? 0 : 1;
}

std::string AddressOf(const std::string& remote) {
  const base::HostPort parts = base::SplitHostPort(remote, base::PortIs::kExpected);
  return std::string(base::WithoutBrackets(parts.host));
}

std::string AddressRefusal(const Certificate& certificate, const std::string& address) {
  const std::vector<std::string>& names = certificate.extensions.alt_names.dns;
  if (certificate.extensions.alt_names.addresses.empty() && names.empty()) return {};
  std::string fault = HostFault(certificate, address);
  if (fault.empty() || names.empty()) return fault;
  return absl::StrCat("tls: \"", address, "\" does not match any of DNSNames [\"",
                      absl::StrJoin(names, "\" \""), "\"]");
}

std::string HandshakeErrorText(const std::string& verify_refusal) {
  const unsigned long error = ERR_peek_error();
  const std::string text = TakeOpensslError();
  if (!verify_refusal.empty()) return verify_refusal;
  if (ERR_GET_LIB(error) != ERR_LIB_SSL) return absl::StrCat("tls: ", text);
  const int reason = ERR_GET_REASON(error);
  if (reason >= SSL_AD_REASON_OFFSET) return RemoteAlertText(reason - SSL_AD_REASON_OFFSET);
  switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "tls: client didn't provide a certificate";
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_DATA_LENGTH_TOO_LONG:
    case SSL_R_BAD_PACKET_LENGTH:
    case SSL_R_RECORD_TOO_SMALL:
      return "tls: first record does not look like a TLS handshake";
    case SSL_R_UNSUPPORTED_PROTOCOL:
      return "tls: client offered only unsupported versions";
    case SSL_R_NO_SHARED_CIPHER:
      return "tls: no cipher suite supported by both client and server";
    case SSL_R_NO_APPLICATION_PROTOCOL:
      return "tls: client requested unsupported application protocols";
    default:
      return absl::StrCat("tls: ", text);
  }
}

}  // namespace etcdd::net
