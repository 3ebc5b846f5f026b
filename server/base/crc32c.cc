#include "server/base/crc32c.h"

#include <array>
#include <cstddef>
#include <cstring>

#if defined(__SSE4_2__)
#include <nmmintrin.h>
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#endif

namespace etcdd::base {
namespace {

// The Castagnoli polynomial, bits reversed.
constexpr uint32_t kPolynomial = 0x82f63b78;

// The checksum register after each byte.
constexpr auto kTable = [] {
  std::array<uint32_t, 256> table{};
  for (uint32_t byte = 0; byte < table.size(); ++byte) {
    uint32_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? kPolynomial : 0);
    table[byte] = crc;
  }
  return table;
}();

#if defined(__SSE4_2__)

bool HasInstruction() { return true; }
uint64_t SumWord(uint64_t crc, uint64_t word) { return _mm_crc32_u64(crc, word); }
uint64_t SumByte(uint64_t crc, uint8_t byte) {
  return _mm_crc32_u8(static_cast<uint32_t>(crc), byte);
}

#elif defined(__aarch64__)

// The first processors of this kind lack the instruction, so the compiler has to be told.
#pragma GCC push_options
#pragma GCC target("+crc")

bool HasInstruction() { return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }
uint64_t SumWord(uint64_t crc, uint64_t word) {
  return __crc32cd(static_cast<uint32_t>(crc), word);
}
uint64_t SumByte(uint64_t crc, uint8_t byte) { return __crc32cb(static_cast<uint32_t>(crc), byte); }

#endif

#if defined(__SSE4_2__) || defined(__aarch64__)

uint32_t Crc32cHardware(uint32_t seed, std::string_view input) {
  const char* data = input.data();
  size_t size = input.size();
  uint64_t crc = ~seed;
  for (uint64_t word = 0; size >= sizeof word; data += sizeof word, size -= sizeof word) {
    std::memcpy(&word, data, sizeof word);
    crc = SumWord(crc, word);
  }
  for (; size > 0; ++data, --size) crc = SumByte(crc, static_cast<uint8_t>(*data));
  return ~static_cast<uint32_t>(crc);
}

#if defined(__aarch64__)
#pragma GCC pop_options
#endif

#else

bool HasInstruction() { return false; }
uint32_t Crc32cHardware(uint32_t seed, std::string_view data) { return Crc32cPortable(seed, data); }

#endif

}  // namespace

uint32_t Crc32c(uint32_t seed, std::string_view data) {
  static const bool has_instruction = HasInstruction();
  return has_instruction ? Crc32cHardware(seed, data) : Crc32cPortable(seed, data);
}

uint32_t Crc32cPortable(uint32_t seed, std::string_view data) {
  uint32_t crc = ~seed;
  for (const char c : data) crc = (crc >> 8) ^ kTable[(crc ^ static_cast<uint8_t>(c)) & 0xff];
  return ~crc;
}

}  // namespace etcdd::base
