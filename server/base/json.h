#pragma once

// Parses JSON. The library's parser takes seconds to compile, so only one source instantiates it.

#include <nlohmann/json.hpp>
#include <string_view>

namespace etcdd::base {

// If the text is not JSON, the result is_discarded().
nlohmann::json ParseJson(std::string_view text);
// The same, but objects keep the order of their fields.
nlohmann::ordered_json ParseOrderedJson(std::string_view text);

}  // namespace etcdd::base
