#include "server/net/tls/issue.h"

#include <openssl/asn1.h>
#include <openssl/bn.h>
#include <openssl/x509v3.h>

#include <memory>

#include "absl/strings/str_cat.h"

namespace etcdd::net {
namespace {

bool SetRandomSerial(X509* certificate) {
  constexpr int kSerialBits = 127;
  const std::unique_ptr<BIGNUM, OpensslFree<BN_free>> number(BN_new());
  return number != nullptr &&
         BN_rand(number.get(), kSerialBits, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
         BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) != nullptr;
}

bool SetTime(ASN1_TIME* field, absl::Time time) {
  return ASN1_TIME_set(field, absl::ToTimeT(time)) != nullptr;
}

bool SetName(X509_NAME* name, const std::string& organization) {
  const auto* text = reinterpret_cast<const unsigned char*>(organization.c_str());
  return X509_NAME_add_entry_by_NID(name, NID_organizationName, MBSTRING_UTF8, text, -1, -1, 0) ==
         1;
}

bool AddExtensions(X509* certificate, const ExtensionTexts& extensions) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, nullptr, certificate, nullptr, nullptr, 0);
  for (const auto& [nid, value] : extensions) {
    const std::unique_ptr<X509_EXTENSION, OpensslFree<X509_EXTENSION_free>> extension(
        X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()));
    if (extension == nullptr || X509_add_ext(certificate, extension.get(), -1) != 1) return false;
  }
  return true;
}

}  // namespace

absl::StatusOr<X509Ptr> IssueCertificate(const NamedKey& subject, const NamedKey& issuer,
                                         absl::Time begin, absl::Time end,
                                         const ExtensionTexts& extensions) {
  X509Ptr certificate(X509_new());
  X509* const raw = certificate.get();
  // Ed25519 includes its hash function.
  const EVP_MD* const digest = EVP_PKEY_is_a(issuer.key, "ED25519") == 1 ? nullptr : EVP_sha256();
  if (raw != nullptr && X509_set_version(raw, X509_VERSION_3) == 1 && SetRandomSerial(raw) &&
      SetTime(X509_getm_notBefore(raw), begin) && SetTime(X509_getm_notAfter(raw), end) &&
      SetName(X509_get_subject_name(raw), subject.organization) &&
      SetName(X509_get_issuer_name(raw), issuer.organization) &&
      X509_set_pubkey(raw, subject.key) == 1 && AddExtensions(raw, extensions) &&
      X509_sign(raw, issuer.key, digest) > 0) {
    return certificate;
  }
  return absl::InternalError(absl::StrCat("cannot make a certificate: ", TakeOpensslError()));
}

}  // namespace etcdd::net
