#pragma once

// OpenSSL's digests, as raw bytes. Thread-safe.

#include <string>
#include <string_view>

namespace etcdd::objects {

std::string Sha256(std::string_view bytes);
std::string HmacSha256(std::string_view key, std::string_view bytes);
// Empty where OpenSSL's configuration forbids MD5.
std::string Md5(std::string_view bytes);

}  // namespace etcdd::objects
