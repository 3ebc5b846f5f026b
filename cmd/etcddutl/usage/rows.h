#pragma once

// Lists of prefixes, for people and for programs.
//
// Thread-safe: no state.

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::utl {

// True for "json", false for "simple" and "table". Unimplemented for other forms.
absl::StatusOr<bool> WantsJson(const std::string& form);

// The field "prefix". Where that is not UTF-8, "prefix_base64" follows with the exact bytes.
std::string PrefixFields(std::string_view prefix);
// `objects` lack their braces.
void PrintJsonList(const std::vector<std::string>& objects);

// As ForTerminal; the empty prefix is "".
std::string PrefixCell(std::string_view prefix);
// The last cell of each row is left as it is; the others are aligned to the right.
void PrintColumns(const std::vector<std::vector<std::string>>& rows);

}  // namespace etcdd::utl
