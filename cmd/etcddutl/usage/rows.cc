#include "cmd/etcddutl/usage/rows.h"

#include <algorithm>
#include <cstdio>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/text/utf8.h"

namespace etcdd::utl {

absl::StatusOr<bool> WantsJson(const std::string& form) {
  if (form == "json" || form == "simple" || form == "table") return form == "json";
  return absl::UnimplementedError("unsupported output format; use simple, table or json");
}

std::string PrefixFields(std::string_view prefix) {
  std::string fields = absl::StrCat("\"prefix\":", JsonText(prefix));
  if (!base::IsUtf8(prefix)) absl::StrAppend(&fields, ",\"prefix_base64\":", JsonBytes(prefix));
  return fields;
}

void PrintJsonList(const std::vector<std::string>& objects) {
  std::puts(
      JsonList(objects, [](const std::string& fields) { return "{" + fields + "}"; }).c_str());
}

std::string PrefixCell(std::string_view prefix) {
  return prefix.empty() ? "\"\"" : ForTerminal(prefix);
}

void PrintColumns(const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  for (const auto& row : rows) {
    for (size_t i = 0; i + 1 < row.size(); ++i) {
      std::printf("%*s  ", static_cast<int>(widths[i]), row[i].c_str());
    }
    std::printf("%s\n", row.back().c_str());
  }
}

}  // namespace etcdd::utl
