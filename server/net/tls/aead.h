#pragma once

// The ciphers of TLS 1.3, from a library: OpenSSL, or Intel's IPsec-MB where that is faster
// (ADR 0021). A message passes in pieces, so nobody has to put it together first.
//
// One thread at a time.

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

namespace etcdd::net {

// One key, which either seals or opens.
class Aead {
 public:
  enum class Cipher { kAes128Gcm, kAes256Gcm, kChaCha20Poly1305 };
  enum class Use { kSeal, kOpen };
  using Nonce = std::array<uint8_t, 12>;
  static constexpr size_t kTagBytes = 16;
  static constexpr size_t KeyBytes(Cipher cipher) { return cipher == Cipher::kAes128Gcm ? 16 : 32; }

  virtual ~Aead() = default;  // wipes the key

  // Begins a message. The tag also covers `header`.
  virtual void Begin(const Nonce& nonce, std::string_view header) = 0;
  // Encrypts or decrypts the next piece into as many bytes at `out`.
  virtual void Add(std::string_view piece, char* out) = 0;
  // Ends a message that is sealed.
  virtual void WriteTag(char* tag) = 0;
  // Ends a message that is opened. False: what Add wrote is forged.
  [[nodiscard]] virtual bool CheckTag(const char* tag) = 0;
};

// The fastest one for this processor. `key` has KeyBytes(cipher) bytes.
std::unique_ptr<Aead> NewAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key);

std::unique_ptr<Aead> NewOpensslAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key);
// Null unless the cipher is AES and the processor is an amd64 with VAES.
std::unique_ptr<Aead> NewVaesAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key);

}  // namespace etcdd::net
