#pragma once

// What to write in place of a refused value whose unit is wrong or missing: "8Gi" for bytes,
// "100ms" for a number of milliseconds, "5" for a duration.
//
// Thread-safe: no state.

#include <string>
#include <string_view>

#include "cmd/etcdd/flag_table.h"

namespace etcdd::cmd {

// A sentence behind `separator`; empty: the flag has no unit, or `text` begins with no number.
std::string UnitAdvice(std::string_view separator, std::string_view flag, bool is_duration,
                       const std::string& text);
// `row` may be null. This one also advises on a plain number, such as "10k".
std::string UnitAdvice(std::string_view separator, const FlagRow* row, const std::string& text);

}  // namespace etcdd::cmd
