#include "server/net/tls/certificate_chain.h"

#include <openssl/core_names.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <memory>

#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/base/clock.h"
#include "server/net/limits.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/der.h"
#include "server/net/tls/name_constraints.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

constexpr int kRsaBitsMin = 1024;
constexpr int kRsaBitsMax = 8192;

void FreeCertificates(STACK_OF(X509) * all) { sk_X509_pop_free(all, X509_free); }
void FreeList(STACK_OF(X509) * list) { sk_X509_free(list); }
void FreePolicies(STACK_OF(ASN1_OBJECT) * list) { sk_ASN1_OBJECT_free(list); }
using CertificatesPtr = std::unique_ptr<STACK_OF(X509), OpensslFree<FreeCertificates>>;
using PoliciesPtr = std::unique_ptr<STACK_OF(ASN1_OBJECT), OpensslFree<FreePolicies>>;
using ListPtr = std::unique_ptr<STACK_OF(X509), OpensslFree<FreeList>>;

bool SameName(const X509_NAME* a, const X509_NAME* b) {
  const unsigned char* bytes[2] = {};
  size_t sizes[2] = {};
  if (X509_NAME_get0_der(a, &bytes[0], &sizes[0]) != 1 ||
      X509_NAME_get0_der(b, &bytes[1], &sizes[1]) != 1) {
    return false;
  }
  return std::equal(bytes[0], bytes[0] + sizes[0], bytes[1], bytes[1] + sizes[1]);
}

// The SAN as it is written; empty: none.
absl::string_view RawAltNames(X509* certificate) {
  const int at = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
  if (at < 0) return {};
  const ASN1_OCTET_STRING* value = X509_EXTENSION_get_data(X509_get_ext(certificate, at));
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
          static_cast<size_t>(ASN1_STRING_length(value))};
}

std::optional<absl::Time> TimeOf(const ASN1_TIME* time) {
  return ParseDerTime(ASN1_STRING_type(time),
                      {reinterpret_cast<const char*>(ASN1_STRING_get0_data(time)),
                       static_cast<size_t>(ASN1_STRING_length(time))});
}

bool HasCompressedPoint(X509* certificate) {
  const EVP_PKEY* const key = X509_get0_pubkey(certificate);
  return key != nullptr && EVP_PKEY_get_base_id(key) == EVP_PKEY_EC &&
         ASN1_STRING_get0_data(X509_get0_pubkey_bitstr(certificate))[0] !=
             POINT_CONVERSION_UNCOMPRESSED;
}

bool IsKnownCurve(const EVP_PKEY* key) {
  char group[50];
  size_t size = 0;
  if (EVP_PKEY_get_utf8_string_param(key, OSSL_PKEY_PARAM_GROUP_NAME, group, sizeof group, &size) !=
      1) {
    return false;
  }
  const absl::string_view name(group, size);
  return name == SN_X9_62_prime256v1 || name == SN_secp224r1 || name == SN_secp384r1 ||
         name == SN_secp521r1;
}

// A key that signatures can be checked with.
bool IsUsableKey(const EVP_PKEY* key) {
  if (key == nullptr) return false;
  switch (EVP_PKEY_get_base_id(key)) {
    case EVP_PKEY_RSA:
      return EVP_PKEY_get_bits(key) >= kRsaBitsMin && EVP_PKEY_get_bits(key) <= kRsaBitsMax;
    case EVP_PKEY_EC:
      return IsKnownCurve(key);
    case EVP_PKEY_ED25519:
      return true;
    default:
      return false;
  }
}

// What keeps Go from reading the certificate at all; nullptr: nothing.
const char* FormFault(X509* certificate) {
  if ((X509_get_extension_flags(certificate) & EXFLAG_INVALID) != 0) return "malformed certificate";
  if (ASN1_STRING_type(X509_get0_serialNumber(certificate)) == V_ASN1_NEG_INTEGER) {
    return "negative serial number";
  }
  if (!TimeOf(X509_get0_notBefore(certificate)) || !TimeOf(X509_get0_notAfter(certificate))) {
    return "malformed validity";
  }
  if (HasCompressedPoint(certificate)) return "invalid ECDSA public key";
  for (int i = 0; i < X509_get_ext_count(certificate); ++i) {
    X509_EXTENSION* const extension = X509_get_ext(certificate, i);
    const ASN1_OBJECT* const id = X509_EXTENSION_get_object(extension);
    if (X509_get_ext_by_OBJ(certificate, id, -1) != i) {
      return "certificate contains duplicate extensions";
    }
    if (X509_EXTENSION_get_critical(extension) == 0) continue;
    switch (OBJ_obj2nid(id)) {
      case NID_subject_key_identifier:
        return "subject key identifier incorrectly marked critical";
      case NID_authority_key_identifier:
        return "authority key identifier incorrectly marked critical";
      case NID_info_access:
        return "authority info access incorrectly marked critical";
      default:
        break;
    }
  }
  const AltNames names = AltNamesOf(certificate);
  if (!std::all_of(names.dns.begin(), names.dns.end(), IsAscii)) return "SAN dNSName is malformed";
  if (!std::all_of(names.emails.begin(), names.emails.end(), IsAscii)) {
    return "SAN rfc822Name is malformed";
  }
  for (const std::string& address : names.addresses) {
    if (address.size() != 4 && address.size() != 16) return "cannot parse IP address";
  }
  for (const std::string& uri : names.uris) {
    if (!IsAscii(uri) || !HostOfUri(uri)) return "cannot parse URI";
  }
  return HasMalformedConstraints(certificate) ? "malformed name constraints" : nullptr;
}

bool IsUnderstood(X509* certificate, int extension) {
  switch (extension) {
    case NID_key_usage:
    case NID_basic_constraints:
    case NID_crl_distribution_points:
    case NID_policy_constraints:
    case NID_ext_key_usage:
    case NID_certificate_policies:
    case NID_policy_mappings:
    case NID_inhibit_any_policy:
      return true;
    case NID_subject_alt_name:
      return !AltNamesOf(certificate).empty();
    case NID_name_constraints:
      return !HasUnknownConstraints(certificate);
    default:
      return false;
  }
}

// What is wrong with a certificate wherever in the chain it is.
CertificateFault OwnFault(X509* certificate) {
  if (const char* fault = FormFault(certificate); fault != nullptr) {
    return {X509_V_ERR_CERT_REJECTED, absl::StrCat("x509: ", fault)};
  }
  for (int i = 0; i < X509_get_ext_count(certificate); ++i) {
    X509_EXTENSION* const extension = X509_get_ext(certificate, i);
    if (X509_EXTENSION_get_critical(extension) != 0 &&
        !IsUnderstood(certificate, OBJ_obj2nid(X509_EXTENSION_get_object(extension)))) {
      return {X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION, "x509: unhandled critical extension"};
    }
  }
  const absl::Time now = base::NewSystemClock()->Wall();
  if (now < *TimeOf(X509_get0_notBefore(certificate)) ||
      now > *TimeOf(X509_get0_notAfter(certificate))) {
    return {X509_V_ERR_CERT_HAS_EXPIRED, "x509: certificate has expired or is not yet valid"};
  }
  return {};
}

bool IsStrongSignature(X509* certificate) {
  int digest = NID_undef;
  int key = NID_undef;
  uint32_t flags = 0;
  if (X509_get_signature_info(certificate, &digest, &key, nullptr, &flags) != 1) return false;
  // The flag is about the parameters of RSA-PSS.
  if ((flags & X509_SIG_INFO_TLS) == 0) return false;
  return digest == NID_sha256 || digest == NID_sha384 || digest == NID_sha512 || key == NID_ED25519;
}

// Whether `signer` may sign certificates, and has signed this one.
const char* SignatureFault(X509* certificate, X509* signer) {
  const uint32_t flags = X509_get_extension_flags(signer);
  const uint32_t usage = X509_get_key_usage(signer);  // all bits: has none
  const bool says_so = (flags & EXFLAG_BCONS) != 0;
  constexpr long kVersion3 = 2;
  if ((!says_so && X509_get_version(signer) == kVersion3) ||
      (says_so && (flags & EXFLAG_CA) == 0) || (usage != 0 && (usage & KU_KEY_CERT_SIGN) == 0)) {
    return "x509: invalid signature: parent certificate cannot sign this kind of certificate";
  }
  EVP_PKEY* const key = X509_get0_pubkey(signer);
  if (!IsUsableKey(key)) return "x509: cannot verify signature: algorithm unimplemented";
  if (!IsStrongSignature(certificate)) return "x509: cannot verify signature: insecure algorithm";
  return X509_verify(certificate, key) == 1 ? nullptr : "x509: verification error";
}

// The search for a chain: from the leaf upwards, all ways there are, until one stands.
class ChainSearch {
 public:
  ChainSearch(X509_STORE_CTX* store, CertificateUse use)
      : store_(store), shown_(X509_STORE_CTX_get0_untrusted(store)), use_(use) {}

  CertificateFault Run() {
    X509* const leaf = X509_STORE_CTX_get0_cert(store_);
    chain_ = {leaf};
    const CertificatesPtr same_name = Trusted(X509_get_subject_name(leaf));
    for (int i = 0; i < sk_X509_num(same_name.get()); ++i) {
      if (X509_cmp(sk_X509_value(same_name.get(), i), leaf) == 0) {
        return ChainStands() ? CertificateFault() : refusal_;
      }
    }
    if (Extend()) return {};
    if (refusal_.any()) return refusal_;
    return {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
            absl::StrCat("x509: certificate signed by unknown authority", hint_)};
  }

 private:
  CertificatesPtr Trusted(const X509_NAME* subject) {
    return CertificatesPtr(X509_STORE_CTX_get1_certs(store_, subject));
  }

  // Looks for a signer of the chain's end, and of that one in turn.
  bool Extend() {
    const X509_NAME* const issuer = X509_get_issuer_name(chain_.back());
    const CertificatesPtr trusted = Trusted(issuer);
    for (int i = 0; i < sk_X509_num(trusted.get()); ++i) {
      if (TryBelow(sk_X509_value(trusted.get(), i), true)) return true;
    }
    for (int i = 1; i < sk_X509_num(shown_); ++i) {
      if (TryBelow(sk_X509_value(shown_, i), false)) return true;
    }
    return false;
  }

  bool TryBelow(X509* signer, bool trusted) {
    if (!SameName(X509_get_issuer_name(chain_.back()), X509_get_subject_name(signer)) ||
        InChain(signer) || ++tried_ > kSignersTriedMax) {
      return false;
    }
    if (const std::string fault = SignerFault(signer, trusted); !fault.empty()) {
      if (hint_.empty()) {
        hint_ = absl::StrCat(" (possibly because of \"", fault,
                             "\" while trying to verify candidate authority certificate \"",
                             CommonName(signer), "\")");
      }
      return false;
    }
    chain_.push_back(signer);
    const bool stands = trusted ? ChainStands() : Extend();
    chain_.pop_back();
    return stands;
  }

  std::string SignerFault(X509* signer, bool trusted) {
    if (const char* fault = SignatureFault(chain_.back(), signer); fault != nullptr) return fault;
    if (CertificateFault fault = OwnFault(signer); fault.any()) return fault.text;
    // Extensions count in version 3 alone.
    if (!trusted && (X509_get_version(signer) != X509_VERSION_3 ||
                     (X509_get_extension_flags(signer) & EXFLAG_BCONS) == 0)) {
      return "x509: certificate is not authorized to sign other certificates";
    }
    const long between_max = X509_get_pathlen(signer);  // -1: any number
    if (between_max >= 0 && static_cast<long>(chain_.size()) - 1 > between_max) {
      return "x509: too many intermediates for path length constraint";
    }
    return {};
  }

  // Authorities that have signed each other would go round in circles.
  bool InChain(X509* signer) const {
    return std::any_of(chain_.begin(), chain_.end(), [signer](X509* each) {
      return SameName(X509_get_subject_name(each), X509_get_subject_name(signer)) &&
             RawAltNames(each) == RawAltNames(signer) &&
             EVP_PKEY_eq(X509_get0_pubkey(each), X509_get0_pubkey(signer)) == 1;
    });
  }

  bool ChainStands() {
    CertificateFault fault = WholeFault();
    if (!fault.any()) return true;
    if (!refusal_.any()) refusal_ = std::move(fault);
    return false;
  }

  CertificateFault WholeFault() const {
    const uint32_t wanted = use_ == CertificateUse::kClient ? XKU_SSL_CLIENT : XKU_SSL_SERVER;
    for (X509* each : chain_) {
      // All bits: says nothing about it.
      if ((X509_get_extended_key_usage(each) & (wanted | XKU_ANYEKU)) == 0) {
        return {X509_V_ERR_CERT_REJECTED, "x509: certificate specifies an incompatible key usage"};
      }
    }
    if (const std::string fault = ConstraintFault(chain_); !fault.empty()) {
      return {X509_V_ERR_CERT_REJECTED,
              absl::StrCat("x509: a root or intermediate certificate is not authorized to sign for "
                           "this name: ",
                           fault)};
    }
    return PoliciesStand() ? CertificateFault()
                           : CertificateFault{X509_V_ERR_CERT_REJECTED,
                                              "x509: no valid chains built: invalid policies"};
  }

  bool PoliciesStand() const {
    if (chain_.size() == 1) return true;
    const ListPtr list(sk_X509_new_null());
    for (X509* each : chain_) sk_X509_push(list.get(), each);
    // Any will do; none given would mean that none does.
    const PoliciesPtr any(sk_ASN1_OBJECT_new_null());
    sk_ASN1_OBJECT_push(any.get(), OBJ_nid2obj(NID_any_policy));
    X509_POLICY_TREE* tree = nullptr;
    int explicit_policy = 0;
    const int outcome = X509_policy_check(&tree, &explicit_policy, list.get(), any.get(), 0);
    X509_policy_tree_free(tree);
    return outcome > 0;
  }

  X509_STORE_CTX* const store_;
  const STACK_OF(X509) * const shown_;  // the leaf first
  const CertificateUse use_;
  std::vector<X509*> chain_;
  int tried_ = 0;
  std::string hint_;          // why the first signer of the right name is none
  CertificateFault refusal_;  // what was wrong with the first chain that was whole
};

}  // namespace

CertificateFault ChainFault(X509_STORE_CTX* store, CertificateUse use) {
  // All that are sent have to be readable, of use or not.
  const STACK_OF(X509)* const shown = X509_STORE_CTX_get0_untrusted(store);
  for (int i = 0; i < sk_X509_num(shown); ++i) {
    if (const char* fault = FormFault(sk_X509_value(shown, i)); fault != nullptr) {
      return {X509_V_ERR_CERT_REJECTED,
              absl::StrCat("tls: failed to parse certificate: x509: ", fault)};
    }
  }
  X509* const leaf = X509_STORE_CTX_get0_cert(store);
  if (CertificateFault fault = OwnFault(leaf); fault.any()) return fault;
  if (!IsUsableKey(X509_get0_pubkey(leaf))) {
    return {X509_V_ERR_CERT_REJECTED, "tls: certificate contains an unsupported public key"};
  }
  return ChainSearch(store, use).Run();
}

}  // namespace etcdd::net
