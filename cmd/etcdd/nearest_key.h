#pragma once

// The key of the configuration file that was probably meant by one that has no effect. Keys have
// dots between their levels.
//
// Thread-safe: no state.

#include <optional>
#include <string>
#include <string_view>

#include "absl/types/span.h"

namespace etcdd::cmd {

struct RightKey {
  std::string_view key;
  std::string_view flag;  // the name that people know from the command line
};

// Sees through typos, missing words, other separators, wrong levels, and the names of flags and
// variables. nullopt: none is near.
std::optional<RightKey> NearestKey(std::string_view written, absl::Span<const RightKey> keys);

// A question that names `right`, and its level.
std::string KeyAdvice(std::string_view written, std::string_view right);

}  // namespace etcdd::cmd
