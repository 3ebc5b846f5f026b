#pragma once

// The files of page/ and the library for plots, compiled into the program (CMakeLists.txt).

#include <string_view>

#include "absl/types/span.h"

namespace etcdd::console {

struct PageFile {
  std::string_view name;  // "views/keys.js"
  std::string_view content;
};

absl::Span<const PageFile> PageFiles();

}  // namespace etcdd::console
