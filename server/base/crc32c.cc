#include "server/base/crc32c.h"

#include <array>
#include <bit>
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

using Table = std::array<uint32_t, 256>;

// kTables[k][b]: the checksum register after byte b and then k zero bytes.
constexpr std::array<Table, 8> MakeTables() {
  std::array<Table, 8> tables{};
  for (uint32_t byte = 0; byte < 256; ++byte) {
    uint32_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? kPolynomial : 0);
    tables[0][byte] = crc;
  }
  for (size_t k = 1; k < 8; ++k) {
    for (size_t byte = 0; byte < 256; ++byte) {
      const uint32_t before = tables[k - 1][byte];
      tables[k][byte] = (before >> 8) ^ tables[0][before & 0xff];
    }
  }
  return tables;
}
constexpr std::array<Table, 8> kTables = MakeTables();

uint64_t Load64(const char* in) {
  uint64_t value;
  std::memcpy(&value, in, sizeof value);
  return value;
}

uint32_t Byte(uint32_t crc, char byte) {
  return (crc >> 8) ^ kTables[0][(crc ^ static_cast<uint8_t>(byte)) & 0xff];
}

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
  for (; size >= 8; data += 8, size -= 8) crc = SumWord(crc, Load64(data));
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
  while (data.size() >= 8) {
    uint64_t word = Load64(data.data());
    if constexpr (std::endian::native == std::endian::big) word = __builtin_bswap64(word);
    word ^= crc;
    crc = 0;
    for (size_t i = 0; i < 8; ++i) crc ^= kTables[7 - i][(word >> (8 * i)) & 0xff];
    data.remove_prefix(8);
  }
  for (const char byte : data) crc = Byte(crc, byte);
  return ~crc;
}

}  // namespace etcdd::base
