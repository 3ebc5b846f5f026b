// Debian's static libstdc++ and libcrypt call these, for at most 256 bytes. glibc 2.34 lacks them.

#include <unistd.h>

#include <cstdint>

#include "server/base/check.h"

extern "C" [[gnu::visibility("hidden")]] void arc4random_buf(void* buffer, size_t size) noexcept {
  ETCDD_CHECK(getentropy(buffer, size) == 0);
}

extern "C" [[gnu::visibility("hidden")]] uint32_t arc4random() noexcept {
  uint32_t value = 0;
  arc4random_buf(&value, sizeof(value));
  return value;
}
