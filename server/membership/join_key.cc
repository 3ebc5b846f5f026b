#include "server/membership/join_key.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/base/check.h"

namespace etcdd::membership {
namespace {

constexpr char kPeerSecretKeyPrefix[] = "etcdd peer secret ";

}  // namespace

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

std::string PeerSecretProofs(const std::vector<std::string>& secrets, std::string_view text) {
  return absl::StrJoin(secrets, ",", [text](std::string* out, const std::string& secret) {
    out->append(JoinProof(kPeerSecretKeyPrefix + secret, text));
  });
}

bool ProvesPeerSecret(const std::string& proofs, const std::vector<std::string>& secrets,
                      std::string_view text) {
  // A member has at most two secrets.
  const std::vector<std::string> parts = absl::StrSplit(proofs, absl::MaxSplits(',', 1));
  for (const std::string& proof : parts) {
    for (const std::string& secret : secrets) {
      if (IsJoinProof(proof, kPeerSecretKeyPrefix + secret, text)) return true;
    }
  }
  return false;
}

}  // namespace etcdd::membership
