#pragma once

// SHA-256 of bytes that come in pieces. Confined to one thread at a time.

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

struct evp_md_ctx_st;

namespace etcdd::backup {

inline constexpr size_t kSha256Bytes = 32;

class Sha256 {
 public:
  Sha256();

  void Add(std::string_view bytes);
  // The 32 bytes of the digest. Requires: called once, nothing is added afterwards.
  std::string Finish();

 private:
  const std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

}  // namespace etcdd::backup
