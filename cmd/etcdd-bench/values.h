#pragma once

// What the values of puts look like. Everything about a value follows from its stamp, the number in
// its first 8 bytes, so that a reader who knows the options can tell whether it is whole.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::bench {

inline constexpr size_t kStampBytes = 8;
// Above the default limit of a request (--max-request-bytes, 1.5 MiB), to see it refused.
inline constexpr uint32_t kValueBytesMax = 4 << 20;

// A value size and how often it occurs, in relation to the weights of the others.
struct SizeShare {
  uint32_t bytes = 0;
  uint32_t weight = 1;
};

// "10000", or sizes with weights: "256:80,10000:19,1000000:1". Sizes are kStampBytes to
// kValueBytesMax.
absl::StatusOr<std::vector<SizeShare>> ParseValueSizes(std::string_view text);

// The stamp of a put of key number `key`; `random` tells it from the key's other puts.
inline uint64_t MakeStamp(uint64_t key, uint64_t random) { return random << 32 | key; }
inline uint64_t KeyOfStamp(uint64_t stamp) { return stamp & 0xffffffff; }

// What follows the stamps.
enum class ValueText {
  kRandom,    // a text of its own for each value, in which lz4 finds nothing to save
  kObjects,   // a text of its own; 10 KB of it compress 3 to 5 times, as Kubernetes' objects do
  kRepeated,  // the same text in every value
};

class Values {
 public:
  // Requires: sizes as ParseValueSizes returns them.
  Values(std::vector<SizeShare> sizes, ValueText text);

  const std::vector<SizeShare>& sizes() const { return sizes_; }

  struct Value {
    size_t size_index = 0;  // in sizes()
    std::string_view tail;  // what follows the stamp; valid as long as this object
  };
  Value Of(uint64_t stamp) const;
  // `value` is what Of says for the stamp at its head.
  bool IsWhole(std::string_view value) const;

 private:
  const std::vector<SizeShare> sizes_;
  const bool repeated_;
  uint64_t weights_ = 0;
  std::string text_;  // tails are parts of it
};

// Text of `size` random letters and digits, so that compression finds as much as in real text that
// does not repeat: six bits a byte. The same seed gives the same text.
std::string RandomText(size_t size, uint64_t seed);

}  // namespace etcdd::bench
