#include "server/net/tls/traffic_key.h"

#include <openssl/core_names.h>
#include <openssl/kdf.h>

#include "server/base/check.h"

namespace etcdd::net {
namespace {

// OpenSSL tells secrets only as lines of a key log: a label, the client's random, the secret in
// hex. It wipes the line afterwards.
void OnKeyLogLine(const SSL* ssl, const char* text) {
  auto* secrets = static_cast<TrafficSecrets*>(SSL_get_app_data(ssl));
  const std::string_view line(text);
  const bool client = line.starts_with("CLIENT_TRAFFIC_SECRET_0 ");
  if (secrets == nullptr || !(client || line.starts_with("SERVER_TRAFFIC_SECRET_0 "))) return;
  TrafficSecret& secret = client ? secrets->client : secrets->server;
  size_t size = 0;
  secret.known = OPENSSL_hexstr2buf_ex(secret.bytes.data(), secret.bytes.size(), &size,
                                       text + line.rfind(' ') + 1, '\0') == 1;
}

size_t HashBytes(Aead::Cipher cipher) { return cipher == Aead::Cipher::kAes256Gcm ? 48 : 32; }

OSSL_PARAM OctetsParameter(const char* name, const void* bytes, size_t size) {
  return OSSL_PARAM_construct_octet_string(name, const_cast<void*>(bytes), size);
}

}  // namespace

void OfferTrafficSecrets(SSL_CTX* context) { SSL_CTX_set_keylog_callback(context, OnKeyLogLine); }

void CollectTrafficSecrets(SSL* ssl, TrafficSecrets* secrets) {
  ETCDD_CHECK(SSL_set_app_data(ssl, secrets) == 1);
}

TrafficKey::TrafficKey(Aead::Cipher cipher, Aead::Use use, const TrafficSecret& secret)
    : cipher_(cipher), use_(use), secret_(secret) {
  ETCDD_CHECK(secret.known);
  Derive();
}

TrafficKey::~TrafficKey() { OPENSSL_cleanse(iv_.data(), iv_.size()); }

Aead& TrafficKey::BeginRecord(std::string_view header) {
  Aead::Nonce nonce = iv_;
  for (size_t i = 0; i < sizeof sequence_; ++i) {
    nonce[nonce.size() - 1 - i] ^= static_cast<uint8_t>(sequence_ >> (8 * i));
  }
  ++sequence_;
  aead_->Begin(nonce, header);
  return *aead_;
}

void TrafficKey::Update() {
  TrafficSecret next;
  Expand("traffic upd", next.bytes.data(), HashBytes(cipher_));
  secret_.bytes = next.bytes;
  Derive();
}

void TrafficKey::Derive() {
  std::array<uint8_t, 32> key{};
  Expand("key", key.data(), Aead::KeyBytes(cipher_));
  aead_ = NewAead(cipher_, use_, key.data());
  OPENSSL_cleanse(key.data(), key.size());
  Expand("iv", iv_.data(), iv_.size());
  sequence_ = 0;
}

// HKDF-Expand-Label with an empty context.
void TrafficKey::Expand(std::string_view label, uint8_t* out, size_t size) const {
  static EVP_KDF* const kKdf = EVP_KDF_fetch(nullptr, OSSL_KDF_NAME_TLS1_3_KDF, nullptr);
  const std::unique_ptr<EVP_KDF_CTX, OpensslFree<EVP_KDF_CTX_free>> kdf(EVP_KDF_CTX_new(kKdf));
  ETCDD_CHECK(kdf != nullptr);
  constexpr std::string_view kPrefix = "tls13 ";
  int mode = EVP_KDF_HKDF_MODE_EXPAND_ONLY;
  const char* const hash = HashBytes(cipher_) == 48 ? "SHA384" : "SHA256";
  const std::array parameters = {
      OSSL_PARAM_construct_int(OSSL_KDF_PARAM_MODE, &mode),
      OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, const_cast<char*>(hash), 0),
      OctetsParameter(OSSL_KDF_PARAM_KEY, secret_.bytes.data(), HashBytes(cipher_)),
      OctetsParameter(OSSL_KDF_PARAM_PREFIX, kPrefix.data(), kPrefix.size()),
      OctetsParameter(OSSL_KDF_PARAM_LABEL, label.data(), label.size()),
      OSSL_PARAM_construct_end()};
  ETCDD_CHECK(EVP_KDF_derive(kdf.get(), out, size, parameters.data()) == 1);
}

}  // namespace etcdd::net
