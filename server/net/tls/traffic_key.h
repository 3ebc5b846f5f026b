#pragma once

// The keys of TLS 1.3 after the handshake (RFC 8446, 5.3, 7.2 and 7.3), and how their secrets get
// out of OpenSSL.
//
// One thread at a time.

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "server/net/tls/aead.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

// As long as the suite's hash; zeros follow.
struct TrafficSecret {
  ~TrafficSecret() { OPENSSL_cleanse(bytes.data(), bytes.size()); }

  std::array<uint8_t, 48> bytes{};
  bool known = false;
};

struct TrafficSecrets {
  TrafficSecret client;
  TrafficSecret server;
};

// Lets the connections of `context` use CollectTrafficSecrets.
void OfferTrafficSecrets(SSL_CTX* context);
// A handshake of TLS 1.3 fills `secrets`, which must outlive it.
void CollectTrafficSecrets(SSL* ssl, TrafficSecrets* secrets);

// The key of one direction, and the number of its next record.
class TrafficKey {
 public:
  TrafficKey(Aead::Cipher cipher, Aead::Use use, const TrafficSecret& secret);
  ~TrafficKey();
  TrafficKey(const TrafficKey&) = delete;
  TrafficKey& operator=(const TrafficKey&) = delete;

  // Begins the next record; the caller adds its content and ends it.
  Aead& BeginRecord(std::string_view header);
  // Changes to the next key, as a KeyUpdate announces.
  void Update();

 private:
  void Derive();
  void Expand(std::string_view label, uint8_t* out, size_t size) const;

  const Aead::Cipher cipher_;
  const Aead::Use use_;
  TrafficSecret secret_;
  Aead::Nonce iv_{};
  uint64_t sequence_ = 0;
  std::unique_ptr<Aead> aead_;
};

}  // namespace etcdd::net
