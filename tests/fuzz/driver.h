#pragma once

// One program holds all targets. A file adds one with
//
//   const testing::Target kPem("pem", FuzzPem);
//
// and testdata/ has a corpus of the same name.

#include <cstddef>
#include <string_view>
#include <vector>

namespace etcdd::testing {

// Must end and hold its checks whatever `input` is. Returns whether the parser took the input: a
// corpus of which it takes nothing has gone stale.
using FuzzFunction = bool (*)(std::string_view input);

struct Target {
  Target(const char* name, FuzzFunction function);
};

// An input that stands for several values, with "<|>" between them. Each has memory of its own, so
// that a sanitizer sees a read beyond its end.
class Parts {
 public:
  explicit Parts(std::string_view input);

  size_t size() const { return parts_.size(); }  // at least 1
  // Empty beyond the last one.
  std::string_view operator[](size_t index) const;

 private:
  std::vector<std::vector<char>> parts_;
};

// Takes the first byte off `input`, for a choice of the target; 0 when there is none.
size_t TakeByte(std::string_view* input);

}  // namespace etcdd::testing
