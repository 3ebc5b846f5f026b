#include "server/net/tls/aead.h"

#include "server/base/check.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {
namespace {

const EVP_CIPHER* EvpCipher(Aead::Cipher cipher) {
  if (cipher == Aead::Cipher::kAes128Gcm) return EVP_aes_128_gcm();
  return cipher == Aead::Cipher::kAes256Gcm ? EVP_aes_256_gcm() : EVP_chacha20_poly1305();
}

class OpensslAead final : public Aead {
 public:
  OpensslAead(Cipher cipher, Use use, const uint8_t* key) : context_(EVP_CIPHER_CTX_new()) {
    ETCDD_CHECK(context_ != nullptr);
    ETCDD_CHECK(EVP_CipherInit_ex(context_.get(), EvpCipher(cipher), nullptr, key, nullptr,
                                  use == Use::kSeal ? 1 : 0) == 1);
  }

  void Begin(const Nonce& nonce, std::string_view header) override {
    ETCDD_CHECK(EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, nonce.data(), -1) ==
                1);
    Add(header, nullptr);
  }

  void Add(std::string_view piece, char* out) override {
    if (piece.empty()) return;  // OpenSSL takes a null pointer for the end of the message
    int written = 0;
    ETCDD_CHECK(EVP_CipherUpdate(context_.get(), reinterpret_cast<uint8_t*>(out), &written,
                                 reinterpret_cast<const uint8_t*>(piece.data()),
                                 static_cast<int>(piece.size())) == 1);
  }

  void WriteTag(char* tag) override {
    ETCDD_CHECK(Finish());
    ETCDD_CHECK(EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_GET_TAG, kTagBytes, tag) == 1);
  }

  bool CheckTag(const char* tag) override {
    ETCDD_CHECK(EVP_CIPHER_CTX_ctrl(context_.get(), EVP_CTRL_AEAD_SET_TAG, kTagBytes,
                                    const_cast<char*>(tag)) == 1);
    return Finish();
  }

 private:
  bool Finish() {
    uint8_t nothing = 0;
    int written = 0;
    return EVP_CipherFinal_ex(context_.get(), &nothing, &written) == 1;
  }

  const std::unique_ptr<EVP_CIPHER_CTX, OpensslFree<EVP_CIPHER_CTX_free>> context_;
};

}  // namespace

std::unique_ptr<Aead> NewAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key) {
  std::unique_ptr<Aead> fast = NewVaesAead(cipher, use, key);
  return fast != nullptr ? std::move(fast) : NewOpensslAead(cipher, use, key);
}

std::unique_ptr<Aead> NewOpensslAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key) {
  return std::make_unique<OpensslAead>(cipher, use, key);
}

}  // namespace etcdd::net
