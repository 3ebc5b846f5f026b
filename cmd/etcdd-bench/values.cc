#include "cmd/etcdd-bench/values.h"

#include <algorithm>
#include <cstring>
#include <random>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/check.h"

namespace etcdd::bench {
namespace {

// Far more than the 64 KiB in which lz4 looks for repetitions, so that it finds next to none.
constexpr size_t kDistinctBytes = 16 << 20;
// Tails begin at multiples of this: a short one touches no more cache lines than it must.
constexpr size_t kAlignment = 64;
constexpr uint64_t kTextSeed = 1;
constexpr size_t kSharesMax = 100;

// The finalizer of MurmurHash3: every bit of the result depends on every bit of `x`.
uint64_t Mix(uint64_t x) {
  x = (x ^ (x >> 33)) * 0xff51afd7ed558ccd;
  x = (x ^ (x >> 33)) * 0xc4ceb9fe1a85ec53;
  return x ^ (x >> 33);
}

uint64_t WeightsOf(const std::vector<SizeShare>& sizes) {
  uint64_t sum = 0;
  for (const SizeShare& share : sizes) sum += share.weight;
  return sum;
}

size_t LargestOf(const std::vector<SizeShare>& sizes) {
  size_t largest = 0;
  for (const SizeShare& share : sizes) largest = std::max<size_t>(largest, share.bytes);
  return largest;
}

// Short random words between phrases that occurred shortly before, as names and ids stand between
// the field names of an object. Repetitions are near, so a value compresses by itself.
std::string ObjectText(size_t size) {
  constexpr size_t kWordBytes = 8;
  constexpr size_t kPhraseBytes = 46;
  constexpr size_t kDistanceBytesMax = 512;
  std::mt19937_64 random(kTextSeed);
  std::string text = RandomText(size, kTextSeed);
  for (size_t at = kDistanceBytesMax; at + kPhraseBytes <= size; at += kPhraseBytes + kWordBytes) {
    const size_t distance = kPhraseBytes + random() % (kDistanceBytesMax - kPhraseBytes);
    std::memcpy(&text[at], &text[at - distance], kPhraseBytes);
  }
  return text;
}

std::string MakeText(ValueText text, size_t value_bytes_max) {
  if (text == ValueText::kObjects) return ObjectText(value_bytes_max + kDistinctBytes);
  return RandomText(value_bytes_max + (text == ValueText::kRandom ? kDistinctBytes : 0), kTextSeed);
}

}  // namespace

absl::StatusOr<std::vector<SizeShare>> ParseValueSizes(std::string_view text) {
  std::vector<SizeShare> sizes;
  for (const absl::string_view item :
       absl::StrSplit(absl::string_view(text.data(), text.size()), ',')) {
    const std::vector<absl::string_view> parts = absl::StrSplit(item, ':');
    SizeShare share;
    if (parts.size() > 2 || !absl::SimpleAtoi(parts[0], &share.bytes) ||
        (parts.size() == 2 && !absl::SimpleAtoi(parts[1], &share.weight)) || share.weight == 0) {
      return absl::InvalidArgumentError(
          absl::StrCat("a value size is BYTES or BYTES:WEIGHT, not \"", item, "\""));
    }
    if (share.bytes < kStampBytes || share.bytes > kValueBytesMax) {
      return absl::InvalidArgumentError(
          absl::StrCat("a value has ", kStampBytes, " to ", kValueBytesMax, " bytes"));
    }
    sizes.push_back(share);
  }
  if (sizes.size() > kSharesMax) return absl::InvalidArgumentError("too many value sizes");
  return sizes;
}

Values::Values(std::vector<SizeShare> sizes, ValueText text)
    : sizes_(std::move(sizes)),
      repeated_(text == ValueText::kRepeated),
      weights_(WeightsOf(sizes_)),
      text_(MakeText(text, LargestOf(sizes_))) {
  ETCDD_CHECK(weights_ > 0);
}

Values::Value Values::Of(uint64_t stamp) const {
  const uint64_t mixed = Mix(stamp);
  Value value;
  uint64_t chance = (mixed & 0xffffffff) % weights_;
  while (chance >= sizes_[value.size_index].weight) chance -= sizes_[value.size_index++].weight;
  const size_t offset = repeated_ ? 0 : (mixed >> 32) % (kDistinctBytes / kAlignment) * kAlignment;
  value.tail = std::string_view(text_).substr(offset, sizes_[value.size_index].bytes - kStampBytes);
  return value;
}

bool Values::IsWhole(std::string_view value) const {
  if (value.size() < kStampBytes) return false;
  uint64_t stamp = 0;
  std::memcpy(&stamp, value.data(), kStampBytes);
  return value.substr(kStampBytes) == Of(stamp).tail;
}

std::string RandomText(size_t size, uint64_t seed) {
  static constexpr std::string_view kAlphabet =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  constexpr int kBitsPerLetter = 6;
  constexpr int kLettersPerDraw = 64 / kBitsPerLetter;
  std::mt19937_64 random(seed);
  std::string text(size, '\0');
  uint64_t bits = 0;
  for (size_t i = 0; i < size; ++i) {
    if (i % kLettersPerDraw == 0) bits = random();
    text[i] = kAlphabet[bits % kAlphabet.size()];
    bits >>= kBitsPerLetter;
  }
  return text;
}

}  // namespace etcdd::bench
