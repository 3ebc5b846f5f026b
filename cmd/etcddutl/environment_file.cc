#include "cmd/etcddutl/environment_file.h"

#include <algorithm>
#include <optional>

namespace etcdd::utl {
namespace {

constexpr std::string_view kBlanks = " \t";

void SkipTo(size_t position, std::string_view& text) {
  text.remove_prefix(std::min(position, text.size()));
}

// Takes the value from the beginning of `text`. nullopt: a quote is not closed.
std::optional<std::string> TakeValue(std::string_view& text) {
  std::string value;
  size_t kept = 0;       // the size of the value without the blanks at its end
  char quote = 0;        // the one that is open
  bool is_bare = false;  // after the first unquoted character, quotes are ordinary characters
  while (!text.empty() && (quote != 0 || (text[0] != '\n' && text[0] != '\r'))) {
    const char c = text[0];
    text.remove_prefix(1);
    if (quote == 0 && kBlanks.find(c) != std::string_view::npos) {
      if (is_bare) value += c;
      continue;
    }
    if (quote != 0 ? c == quote : !is_bare && (c == '"' || c == '\'')) {
      quote = quote != 0 ? '\0' : c;
    } else if (c != '\\' || quote == '\'') {
      value += c;
      is_bare = quote == 0;
    } else if (!text.empty()) {
      const bool joins_lines = text[0] == '\n' || (text[0] == '\r' && quote == 0);
      if (quote != 0 && text.find_first_of("\"\\`$\n") != 0) value += c;
      if (!joins_lines) value += text[0];
      text.remove_prefix(1);
      is_bare = quote == 0;
    }
    kept = value.size();
  }
  return quote == 0 ? std::optional(value.substr(0, kept)) : std::nullopt;
}

}  // namespace

absl::StatusOr<std::map<std::string, std::string>> ParseEnvironmentFile(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) {
    return absl::InvalidArgumentError("it holds a zero byte. Save it as UTF-8");
  }
  std::map<std::string, std::string> variables;
  while (true) {
    SkipTo(text.find_first_not_of(" \t\r\n"), text);
    if (text.empty()) return variables;
    const bool is_comment = text[0] == '#' || text[0] == ';';
    std::string name(text.substr(0, text.find_first_of(is_comment ? "\r\n" : "=\r\n")));
    SkipTo(name.size(), text);
    if (!text.starts_with('=')) continue;
    text.remove_prefix(1);
    name.erase(name.find_last_not_of(kBlanks) + 1);
    const std::optional<std::string> value = TakeValue(text);
    if (!value) return absl::InvalidArgumentError("close the quote in the value of " + name);
    variables[name] = *value;
  }
}

}  // namespace etcdd::utl
