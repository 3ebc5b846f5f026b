#include "server/membership/join_key.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>

#include "absl/strings/escaping.h"
#include "server/base/check.h"

namespace etcdd::membership {

std::string JoinProof(std::string_view key, std::string_view text) {
  constexpr size_t kProofBytes = 16;
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest = {};
  ETCDD_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                   reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data(),
                   nullptr) != nullptr);
  return absl::BytesToHexString({reinterpret_cast<const char*>(digest.data()), kProofBytes});
}

bool IsJoinProof(std::string_view proof, std::string_view key, std::string_view text) {
  const std::string right = JoinProof(key, text);
  return proof.size() == right.size() &&
         CRYPTO_memcmp(proof.data(), right.data(), right.size()) == 0;
}

}  // namespace etcdd::membership
