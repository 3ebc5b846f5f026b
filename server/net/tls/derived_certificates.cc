#include "server/net/tls/derived_certificates.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/kdf.h>
#include <openssl/params.h>

#include <array>
#include <memory>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"
#include "server/net/tls/issue.h"

namespace etcdd::net {
namespace {

constexpr size_t kEd25519SeedBytes = 32;
constexpr size_t kFingerprintBytes = 8;
// From 1950 to 9999-12-31T23:59:59Z, which means "no expiry" (RFC 5280, 4.1.2.5).
constexpr absl::Time kValidFrom = absl::FromUnixSeconds(-631'152'000);
constexpr absl::Time kValidUntil = absl::FromUnixSeconds(253'402'300'799);

absl::Status DerivationFailure(const char* what) {
  return absl::InternalError(
      absl::StrCat("--peer-tls-secret-file: cannot ", what, ": ", TakeOpensslError()));
}

absl::StatusOr<KeyPtr> DeriveCaKey(std::string secret) {
  char digest[] = "SHA256";
  char info[] = "etcdd peer CA v1";
  const OSSL_PARAM parameters[] = {
      OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
      OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, secret.data(), secret.size()),
      OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info, sizeof(info) - 1),
      OSSL_PARAM_construct_end()};
  const std::unique_ptr<EVP_KDF, OpensslFree<EVP_KDF_free>> hkdf(
      EVP_KDF_fetch(nullptr, "HKDF", nullptr));
  const std::unique_ptr<EVP_KDF_CTX, OpensslFree<EVP_KDF_CTX_free>> context(
      EVP_KDF_CTX_new(hkdf.get()));
  std::array<unsigned char, kEd25519SeedBytes> seed = {};
  if (context == nullptr ||
      EVP_KDF_derive(context.get(), seed.data(), seed.size(), parameters) != 1) {
    return DerivationFailure("derive a key with HKDF");
  }
  KeyPtr key(EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, seed.data(), seed.size()));
  if (key == nullptr) return DerivationFailure("make an Ed25519 key");
  return key;
}

absl::StatusOr<X509Ptr> IssueCa(const NamedKey& subject, const NamedKey& issuer) {
  return IssueCertificate(
      subject, issuer, kValidFrom, kValidUntil,
      {{NID_basic_constraints, "critical,CA:TRUE"}, {NID_key_usage, "critical,keyCertSign"}});
}

}  // namespace

absl::StatusOr<DerivedCertificates> DeriveCertificates(const std::vector<std::string>& secrets) {
  DerivedCertificates made;
  made.own.key.reset(EVP_EC_gen("P-256"));
  const KeyPtr intermediate_key(EVP_EC_gen("P-256"));
  if (made.own.key == nullptr || intermediate_key == nullptr)
    return DerivationFailure("make a P-256 key");
  // A certificate has one issuer, but several CAs can cross-sign that issuer.
  const NamedKey intermediate{"etcdd peer intermediate CA", intermediate_key.get()};
  for (const std::string& secret : secrets) {
    ETCDD_ASSIGN_OR_RETURN(const KeyPtr key, DeriveCaKey(secret));
    const NamedKey ca{"etcdd peer CA", key.get()};
    ETCDD_ASSIGN_OR_RETURN(made.authorities.emplace_back(), IssueCa(ca, ca));
    ETCDD_ASSIGN_OR_RETURN(made.own.intermediates.emplace_back(), IssueCa(intermediate, ca));
  }
  const ExtensionTexts extensions = {{NID_basic_constraints, "critical,CA:FALSE"},
                                     {NID_key_usage, "critical,digitalSignature"},
                                     {NID_ext_key_usage, "serverAuth,clientAuth"}};
  const NamedKey member{"etcdd peer", made.own.key.get()};
  ETCDD_ASSIGN_OR_RETURN(
      made.own.leaf, IssueCertificate(member, intermediate, kValidFrom, kValidUntil, extensions));
  return made;
}

absl::StatusOr<std::string> SecretFingerprint(const std::string& secret) {
  ETCDD_ASSIGN_OR_RETURN(const KeyPtr key, DeriveCaKey(secret));
  std::array<unsigned char, kEd25519SeedBytes> bytes = {};
  size_t size = bytes.size();
  if (EVP_PKEY_get_raw_public_key(key.get(), bytes.data(), &size) != 1) {
    return DerivationFailure("read the public key");
  }
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), kFingerprintBytes});
}

}  // namespace etcdd::net
