#include "server/backup/objects/digests.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "server/base/check.h"

namespace etcdd::objects {
namespace {

std::string Digest(const EVP_MD* kind, std::string_view bytes) {
  unsigned char out[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  if (EVP_Digest(bytes.data(), bytes.size(), out, &size, kind, nullptr) != 1) {
    ERR_clear_error();
    return "";
  }
  return {reinterpret_cast<const char*>(out), size};
}

}  // namespace

std::string Sha256(std::string_view bytes) {
  std::string digest = Digest(EVP_sha256(), bytes);
  ETCDD_CHECK(!digest.empty());
  return digest;
}

std::string HmacSha256(std::string_view key, std::string_view bytes) {
  unsigned char out[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  ETCDD_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                   reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), out,
                   &size) != nullptr);
  return {reinterpret_cast<const char*>(out), size};
}

std::string Md5(std::string_view bytes) { return Digest(EVP_md5(), bytes); }

}  // namespace etcdd::objects
