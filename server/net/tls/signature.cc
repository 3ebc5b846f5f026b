#include "server/net/tls/signature.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/strings/match.h"

namespace etcdd::net {
namespace {

constexpr int kRsaBitsMin = 1024;
constexpr size_t kEd25519KeyBytes = 32;
constexpr absl::string_view kDerNull("\x05\x00", 2);

using NumberPtr = std::unique_ptr<BIGNUM, OpensslFree<BN_free>>;
using KeyFieldsPtr = std::unique_ptr<OSSL_PARAM_BLD, OpensslFree<OSSL_PARAM_BLD_free>>;

const unsigned char* Unsigned(absl::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

// OpenSSL's number of an object identifier.
int NidOf(absl::string_view id) {
  const std::unique_ptr<ASN1_OBJECT, OpensslFree<ASN1_OBJECT_free>> object(
      ASN1_OBJECT_create(NID_undef, const_cast<unsigned char*>(Unsigned(id)),
                         static_cast<int>(id.size()), nullptr, nullptr));
  return OBJ_obj2nid(object.get());
}

// Null: OpenSSL refuses the fields, as it does a point that is not on its curve.
KeyPtr KeyOfFields(const char* kind, OSSL_PARAM_BLD* fields) {
  const std::unique_ptr<OSSL_PARAM, OpensslFree<OSSL_PARAM_free>> list(
      OSSL_PARAM_BLD_to_param(fields));
  const std::unique_ptr<EVP_PKEY_CTX, OpensslFree<EVP_PKEY_CTX_free>> maker(
      EVP_PKEY_CTX_new_from_name(nullptr, kind, nullptr));
  EVP_PKEY* key = nullptr;
  if (list == nullptr || maker == nullptr || EVP_PKEY_fromdata_init(maker.get()) != 1 ||
      EVP_PKEY_fromdata(maker.get(), &key, EVP_PKEY_PUBLIC_KEY, list.get()) != 1) {
    ERR_clear_error();
  }
  return KeyPtr(key);
}

bool ReadPositive(DerReader* reader, absl::string_view* bytes) {
  return reader->ReadInteger(bytes) && Unsigned(*bytes)[0] < 0x80 &&
         (bytes->size() > 1 || bytes->front() != 0);
}

const char* ParseRsaKey(absl::string_view parameters, absl::string_view bytes, PublicKey* key) {
  if (parameters != kDerNull) return "RSA key missing NULL parameters";
  DerReader numbers;
  absl::string_view digits;
  int64_t exponent = 0;
  if (!DerReader(bytes).Read(der::kSequence, &numbers) || !ReadPositive(&numbers, &digits) ||
      !numbers.ReadInt64(&exponent) || exponent <= 0) {
    return "invalid RSA public key";
  }
  const NumberPtr modulus(BN_bin2bn(Unsigned(digits), static_cast<int>(digits.size()), nullptr));
  key->rsa_bits = BN_num_bits(modulus.get());
  if (key->rsa_bits < kRsaBitsMin || BN_is_odd(modulus.get()) == 0 || exponent == 1 ||
      exponent % 2 == 0 || exponent > INT32_MAX) {
    return nullptr;
  }
  const KeyFieldsPtr fields(OSSL_PARAM_BLD_new());
  OSSL_PARAM_BLD_push_BN(fields.get(), OSSL_PKEY_PARAM_RSA_N, modulus.get());
  OSSL_PARAM_BLD_push_uint64(fields.get(), OSSL_PKEY_PARAM_RSA_E, static_cast<uint64_t>(exponent));
  key->usable = KeyOfFields("RSA", fields.get());
  return nullptr;
}

const char* ParseEcdsaKey(absl::string_view parameters, absl::string_view point, PublicKey* key) {
  absl::string_view id;
  if (!DerReader(parameters).ReadOid(&id)) return "invalid ECDSA parameters";
  const int curve = NidOf(id);
  if (curve != NID_secp224r1 && curve != NID_X9_62_prime256v1 && curve != NID_secp384r1 &&
      curve != NID_secp521r1) {
    return "unsupported elliptic curve";
  }
  if (absl::StartsWith(point, "\x04")) {  // uncompressed
    const KeyFieldsPtr fields(OSSL_PARAM_BLD_new());
    OSSL_PARAM_BLD_push_utf8_string(fields.get(), OSSL_PKEY_PARAM_GROUP_NAME, OBJ_nid2sn(curve), 0);
    OSSL_PARAM_BLD_push_octet_string(fields.get(), OSSL_PKEY_PARAM_PUB_KEY, point.data(),
                                     point.size());
    key->usable = KeyOfFields("EC", fields.get());
  }
  return key->usable == nullptr ? "invalid ECDSA public key" : nullptr;
}

// Go reads such a key, and checks nothing with it.
const char* DsaKeyFault(absl::string_view parameters, absl::string_view bytes) {
  DerReader y(bytes);
  DerReader pqg;
  absl::string_view number;
  const bool whole =
      ReadPositive(&y, &number) && DerReader(parameters).Read(der::kSequence, &pqg) &&
      ReadPositive(&pqg, &number) && ReadPositive(&pqg, &number) && ReadPositive(&pqg, &number);
  return whole ? nullptr : "invalid DSA public key";
}

struct Scheme {
  int key;   // EVP_PKEY_RSA, ...
  int hash;  // NID_sha256, ...
  bool pss = false;
};

bool IsStrongHash(int hash) {
  return hash == NID_sha256 || hash == NID_sha384 || hash == NID_sha512;
}

// RFC 4055, 3.1: one hash for message and mask, and a salt of its length.
std::optional<Scheme> PssScheme(absl::string_view parameters) {
  DerReader fields;
  DerReader field;
  Algorithm hash;
  Algorithm mask;
  Algorithm mask_hash;
  int64_t salt_bytes = 0;
  int64_t trailer = 1;
  if (!DerReader(parameters).Read(der::kSequence, &fields) || !fields.Read(der::Group(0), &field) ||
      !ReadAlgorithm(&field, &hash) || !fields.Read(der::Group(1), &field) ||
      !ReadAlgorithm(&field, &mask) || !fields.Read(der::Group(2), &field) ||
      !field.ReadInt64(&salt_bytes) ||
      (fields.NextIs(der::Group(3)) &&
       !(fields.Read(der::Group(3), &field) && field.ReadInt64(&trailer)))) {
    return std::nullopt;
  }
  field = DerReader(mask.parameters);
  const auto is_plain = [](const Algorithm& each) {
    return each.parameters.empty() || each.parameters == kDerNull;
  };
  const int nid = NidOf(hash.id);
  if (NidOf(mask.id) != NID_mgf1 || !ReadAlgorithm(&field, &mask_hash) || mask_hash.id != hash.id ||
      !is_plain(hash) || !is_plain(mask_hash) || trailer != 1 || !IsStrongHash(nid) ||
      salt_bytes != EVP_MD_get_size(EVP_get_digestbynid(nid))) {
    return std::nullopt;
  }
  return Scheme{EVP_PKEY_RSA, nid, true};
}

std::optional<Scheme> SchemeOf(const Algorithm& algorithm) {
  switch (NidOf(algorithm.id)) {
    case NID_md5WithRSAEncryption:
      return Scheme{EVP_PKEY_RSA, NID_md5};
    case NID_sha1WithRSAEncryption:
      return Scheme{EVP_PKEY_RSA, NID_sha1};
    case NID_sha256WithRSAEncryption:
      return Scheme{EVP_PKEY_RSA, NID_sha256};
    case NID_sha384WithRSAEncryption:
      return Scheme{EVP_PKEY_RSA, NID_sha384};
    case NID_sha512WithRSAEncryption:
      return Scheme{EVP_PKEY_RSA, NID_sha512};
    case NID_rsassaPss:
      return PssScheme(algorithm.parameters);
    case NID_ecdsa_with_SHA1:
      return Scheme{EVP_PKEY_EC, NID_sha1};
    case NID_ecdsa_with_SHA256:
      return Scheme{EVP_PKEY_EC, NID_sha256};
    case NID_ecdsa_with_SHA384:
      return Scheme{EVP_PKEY_EC, NID_sha384};
    case NID_ecdsa_with_SHA512:
      return Scheme{EVP_PKEY_EC, NID_sha512};
    case NID_ED25519:
      if (!algorithm.parameters.empty()) return std::nullopt;
      return Scheme{EVP_PKEY_ED25519, NID_undef};
    default:
      return std::nullopt;
  }
}

bool Verifies(const Scheme& scheme, absl::string_view message, absl::string_view signature,
              EVP_PKEY* key) {
  if (EVP_PKEY_get_base_id(key) != scheme.key) return false;
  if (scheme.key == EVP_PKEY_RSA &&
      signature.size() != static_cast<size_t>(EVP_PKEY_get_size(key))) {
    return false;
  }
  const std::unique_ptr<EVP_MD_CTX, OpensslFree<EVP_MD_CTX_free>> check(EVP_MD_CTX_new());
  const EVP_MD* const hash = scheme.hash == NID_undef ? nullptr : EVP_get_digestbynid(scheme.hash);
  EVP_PKEY_CTX* options = nullptr;  // belongs to `check`
  if (check == nullptr || EVP_DigestVerifyInit(check.get(), &options, hash, nullptr, key) != 1) {
    return false;
  }
  if (scheme.pss && (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) != 1 ||
                     EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) != 1)) {
    return false;
  }
  return EVP_DigestVerify(check.get(), Unsigned(signature), signature.size(), Unsigned(message),
                          message.size()) == 1;
}

}  // namespace

bool ReadAlgorithm(DerReader* reader, Algorithm* algorithm) {
  DerReader fields;
  DerElement parameters;
  if (!reader->Read(der::kSequence, &fields) || !fields.ReadOid(&algorithm->id) ||
      (!fields.empty() && !fields.ReadAny(&parameters))) {
    return false;
  }
  algorithm->parameters = parameters.whole;
  return true;
}

const char* ParsePublicKey(const Algorithm& algorithm, absl::string_view bytes, PublicKey* key) {
  switch (NidOf(algorithm.id)) {
    case NID_rsaEncryption:
      return ParseRsaKey(algorithm.parameters, bytes, key);
    case NID_X9_62_id_ecPublicKey:
      return ParseEcdsaKey(algorithm.parameters, bytes, key);
    case NID_dsa:
      return DsaKeyFault(algorithm.parameters, bytes);
    case NID_ED25519:
      if (!algorithm.parameters.empty()) return "Ed25519 key encoded with illegal parameters";
      if (bytes.size() != kEd25519KeyBytes) return "wrong Ed25519 public key size";
      key->usable.reset(
          EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, Unsigned(bytes), bytes.size()));
      return nullptr;
    default:
      return nullptr;
  }
}

const char* SignatureFault(const Algorithm& algorithm, absl::string_view message,
                           absl::string_view signature, const PublicKey& key) {
  const std::optional<Scheme> scheme = SchemeOf(algorithm);
  if (!scheme.has_value() || key.usable == nullptr) {
    return "cannot verify signature: algorithm unimplemented";
  }
  if (scheme->key != EVP_PKEY_ED25519 && !IsStrongHash(scheme->hash)) {
    return "cannot verify signature: insecure algorithm";
  }
  if (Verifies(*scheme, message, signature, key.usable.get())) return nullptr;
  ERR_clear_error();  // Another signer may do, and the handshake goes on.
  return "verification error";
}

}  // namespace etcdd::net
