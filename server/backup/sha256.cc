#include "server/backup/sha256.h"

#include <openssl/evp.h>

#include "server/base/check.h"

namespace etcdd::backup {

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  ETCDD_CHECK(context_ != nullptr);
  ETCDD_CHECK(EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1);
}

void Sha256::Add(std::string_view bytes) {
  ETCDD_CHECK(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
}

std::string Sha256::Finish() {
  std::string digest(kSha256Bytes, '\0');
  unsigned size = 0;
  ETCDD_CHECK(EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(digest.data()),
                                 &size) == 1);
  ETCDD_CHECK(size == kSha256Bytes);
  return digest;
}

}  // namespace etcdd::backup
