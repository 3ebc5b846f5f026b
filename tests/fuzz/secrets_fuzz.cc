// Files with secrets: the peer secret, and private keys without their PEM encoding.

#include <openssl/err.h>
#include <openssl/evp.h>

#include <string>
#include <string_view>

#include "absl/strings/str_join.h"
#include "server/base/check.h"
#include "server/config/peer_secrets.h"
#include "server/config/weak_secrets.h"
#include "server/crypto/private_key.h"
#include "tests/fuzz/driver.h"

namespace etcdd::server {
namespace {

// Members must agree on the secrets, however an editor has saved the file.
bool FuzzPeerSecrets(std::string_view input) {
  IsWeakSecret(input);  // a join secret can hold any bytes
  const auto file = ParsePeerSecrets(input);
  if (!file.ok()) return false;
  ETCDD_CHECK(file->secrets.size() == 1 || file->secrets.size() == 2);
  for (const std::string& secret : file->secrets) {
    ETCDD_CHECK(secret.size() >= 32);
    for (const std::string& warning : file->warnings) {
      ETCDD_CHECK(warning.find(secret) == std::string::npos);
    }
  }
  const auto again = ParsePeerSecrets(absl::StrJoin(file->secrets, "\n"));
  ETCDD_CHECK(again.ok() && again->secrets == file->secrets);
  return true;
}

bool FuzzPrivateKey(std::string_view input) {
  const std::string der(input);
  const auto* const begin = reinterpret_cast<const unsigned char*>(der.data());
  const unsigned char* next = begin;
  EVP_PKEY* const key = crypto::DecodePrivateKey(nullptr, &next, static_cast<long>(der.size()));
  ERR_clear_error();
  if (key == nullptr) return false;
  ETCDD_CHECK(next > begin && next <= begin + der.size());
  EVP_PKEY_free(key);
  return true;
}

const testing::Target kPeerSecretsTarget("peer_secrets", FuzzPeerSecrets);
const testing::Target kPrivateKeyTarget("private_key", FuzzPrivateKey);

}  // namespace
}  // namespace etcdd::server
