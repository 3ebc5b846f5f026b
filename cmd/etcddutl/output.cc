#include "cmd/etcddutl/output.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"

namespace etcdd::utl {
namespace {

// A box of light lines: the header centred, the row to the right.
std::string Table(const std::vector<Fact>& facts) {
  std::string top = "┌", header = "│", middle = "├", row = "│", bottom = "└";
  for (size_t i = 0; i < facts.size(); ++i) {
    const Fact& fact = facts[i];
    const size_t width = std::max(fact.column.size(), fact.brief.size());
    const size_t left = (width - fact.column.size()) / 2;
    const bool last = i + 1 == facts.size();
    const std::string line = absl::StrReplaceAll(std::string(width + 2, '-'), {{"-", "─"}});
    absl::StrAppend(&top, line, last ? "┐" : "┬");
    absl::StrAppend(&middle, line, last ? "┤" : "┼");
    absl::StrAppend(&bottom, line, last ? "┘" : "┴");
    absl::StrAppend(&header, std::string(left + 1, ' '), fact.column,
                    std::string(width - fact.column.size() - left + 1, ' '), "│");
    absl::StrAppend(&row, std::string(width - fact.brief.size() + 1, ' '), fact.brief, " │");
  }
  return absl::StrCat(top, "\n", header, "\n", middle, "\n", row, "\n", bottom, "\n");
}

}  // namespace

Fact NumberFact(std::string field, std::string json, std::string column, int64_t value) {
  return {std::move(field), std::move(json), std::move(column), absl::StrCat(value),
          absl::StrCat(value)};
}

absl::StatusOr<std::string> Format(const std::vector<Fact>& facts, std::string_view form) {
  const auto joined = [&facts](const char* separator, auto text) {
    return absl::StrJoin(facts, separator, [text](std::string* out, const Fact& fact) {
      absl::StrAppend(out, text(fact));
    });
  };
  if (form == "simple") {
    return joined(", ", [](const Fact& fact) { return fact.brief; }) + "\n";
  }
  if (form == "json") {
    return absl::StrCat("{", joined(",", [](const Fact& fact) {
                          return absl::StrCat("\"", fact.json, "\":", fact.exact);
                        }), "}\n");
  }
  if (form == "fields") {
    return joined("", [](const Fact& fact) {
      std::string value = fact.exact;  // etcdutl quotes names only
      value.erase(std::remove(value.begin(), value.end(), '"'), value.end());
      return absl::StrCat("\"", fact.field, "\" : ", value, "\n");
    });
  }
  if (form == "table") return Table(facts);
  return absl::UnimplementedError(form == "protobuf" ? "protobuf not supported as output format"
                                                     : "unsupported output format");
}

}  // namespace etcdd::utl
