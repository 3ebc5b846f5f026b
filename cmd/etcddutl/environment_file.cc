#include "cmd/etcddutl/environment_file.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/base/text/typed_text.h"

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

// In an etcdctl.env from `init`, a shell sets this to the folder of that file.
constexpr char kFolderVariable[] = "etcdctl_folder";

// The words of a shell's line. nullopt: it does more than quote.
std::optional<std::vector<std::string>> ShellWords(absl::string_view line,
                                                   const std::string& folder) {
  std::vector<std::string> words(1);
  char quote = 0;  // the one that is open
  while (!line.empty() && (quote != 0 || line[0] != '#' || !words.back().empty())) {
    if (quote != '\'' && absl::ConsumePrefix(&line, absl::StrCat("$", kFolderVariable, "/"))) {
      words.back() += folder + "/";
      continue;
    }
    const char c = line[0];
    line.remove_prefix(1);
    if (quote != 0 ? c == quote : c == '"' || c == '\'') {
      quote = quote != 0 ? '\0' : c;
    } else if (quote != '\'' && absl::StrContains(quote == 0 ? "$`\\;&|<>()~" : "$`\\", c)) {
      return std::nullopt;
    } else if (quote == 0 && kBlanks.find(c) != std::string_view::npos) {
      words.emplace_back();
    } else {
      words.back() += c;
    }
  }
  std::erase(words, "");
  return quote == 0 ? std::optional(words) : std::nullopt;
}

// Whether `word` is NAME or begins with NAME=.
bool NamesVariable(absl::string_view word) {
  const absl::string_view name = word.substr(0, word.find('='));
  return !name.empty() &&
         std::ranges::all_of(name, [](char c) { return absl::ascii_isalnum(c) || c == '_'; });
}

}  // namespace

absl::StatusOr<std::map<std::string, std::string>> ParseClientFile(std::string_view text,
                                                                   const std::string& folder) {
  std::map<std::string, std::string> variables;
  const std::vector<std::string> lines = absl::StrSplit(base::WithoutByteOrderMark(text), '\n');
  for (size_t at = 0; at < lines.size(); ++at) {
    absl::string_view line = absl::StripAsciiWhitespace(lines[at]);
    const bool exports =
        absl::ConsumePrefix(&line, "export ") || absl::ConsumePrefix(&line, "export\t");
    const bool is_harmless =
        line == "set -a" || line == "set +a" || absl::StrContains(line, kFolderVariable) ||
        (NamesVariable(line) && absl::StrContains(line, '=') && !absl::StrContains(line, ';'));
    if (is_harmless && !absl::StrContains(line, "ETCDCTL_")) continue;
    const auto words = ShellWords(line, folder);
    const auto is_understood = [exports](const std::string& word) {
      return NamesVariable(word) && (exports || absl::StrContains(word, '='));
    };
    if (!words.has_value() || !std::ranges::all_of(*words, is_understood)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "only a shell can read line ", at + 1,
          ". Write it as NAME='value', or load the file with `.` and leave out --env-file"));
    }
    for (const std::string& word : *words) {
      const size_t equals = word.find('=');
      if (!word.starts_with("ETCDCTL_") || equals == std::string::npos) continue;
      variables[word.substr(0, equals)] = word.substr(equals + 1);
    }
  }
  return variables;
}

absl::StatusOr<std::map<std::string, std::string>> ParseEnvironmentFile(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) {
    return absl::InvalidArgumentError("it holds a zero byte. Save it as UTF-8");
  }
  const std::string_view whole = text;
  std::map<std::string, std::string> variables;
  while (true) {
    SkipTo(text.find_first_not_of(" \t\r\n"), text);
    if (text.empty()) return variables;
    const bool is_comment = text[0] == '#' || text[0] == ';';
    std::string name(text.substr(0, text.find_first_of(is_comment ? "\r\n" : "=\r\n")));
    SkipTo(name.size(), text);
    if (is_comment && (name.size() - name.find_last_not_of('\\')) % 2 == 0) {
      const auto line = 1 + std::ranges::count(whole.substr(0, whole.size() - text.size()), '\n');
      return absl::InvalidArgumentError(absl::StrCat(
          "the comment in line ", line,
          " ends in a backslash, so systemd before 254 skips the next line. Delete the backslash"));
    }
    if (!text.starts_with('=')) continue;
    text.remove_prefix(1);
    name.erase(name.find_last_not_of(kBlanks) + 1);
    const std::optional<std::string> value = TakeValue(text);
    if (!value) return absl::InvalidArgumentError("close the quote in the value of " + name);
    variables[name] = *value;
  }
}

}  // namespace etcdd::utl
