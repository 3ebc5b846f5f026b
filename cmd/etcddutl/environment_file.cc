#include "cmd/etcddutl/environment_file.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"

namespace etcdd::utl {
namespace {

using Variables = std::map<std::string, std::string>;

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

// A line that is no comment, with the lines that its value continues on.
struct Statement {
  size_t line = 0;
  std::string text;
  std::string name;
  bool assigns = false;
  std::optional<std::string> value;  // nullopt: it assigns nothing, or a quote is not closed
  // The line of a comment whose final backslash makes systemd before 254 skip this statement.
  size_t skipped_by = 0;
};

std::vector<Statement> StatementsOf(std::string_view text) {
  std::vector<Statement> all;
  size_t line = 1;
  size_t continued_comment = 0;
  while (!text.empty()) {
    const std::string_view start = text;
    const size_t skipped_by = std::exchange(continued_comment, 0);
    SkipTo(text.find_first_not_of(kBlanks), text);
    const std::string_view begin = text;
    const bool is_comment = text.starts_with('#') || text.starts_with(';');
    std::string name(text.substr(0, text.find_first_of(is_comment ? "\r\n" : "=\r\n")));
    SkipTo(name.size(), text);
    if (is_comment) {
      // Before a carriage return, the backslash escapes only that.
      const bool escapes = (name.size() - name.find_last_not_of('\\')) % 2 == 0;
      if (escapes && text.starts_with('\n')) continued_comment = line;
    } else if (!name.empty() || text.starts_with('=')) {
      Statement& statement = all.emplace_back();
      statement.line = line;
      statement.skipped_by = skipped_by;
      statement.name = name.erase(name.find_last_not_of(kBlanks) + 1);
      statement.assigns = text.starts_with('=');
      if (statement.assigns) {
        text.remove_prefix(1);
        statement.value = TakeValue(text);
      }
      statement.text = begin.substr(0, begin.size() - text.size());
    }
    SkipTo(1, text);
    const auto taken = start.substr(0, start.size() - text.size());
    line += static_cast<size_t>(std::ranges::count(taken, '\n'));
  }
  return all;
}

// The rest of a list that is half commented out, such as m2=URL, sets a variable that nobody reads.
bool IsSetting(const std::string& name) {
  return name.starts_with("ETCD") || name.starts_with("AWS_") || name.starts_with("SSL_") ||
         absl::EndsWithIgnoreCase(name, "_proxy");
}

absl::Status CheckVersionsAgree(const std::vector<Statement>& statements) {
  std::map<std::string, const Statement*> last;
  Variables before_254;
  for (const Statement& each : statements) {
    if (!each.value.has_value() || !IsSetting(each.name)) continue;
    last[each.name] = &each;
    if (each.skipped_by == 0) before_254[each.name] = *each.value;
  }
  for (const auto& [name, statement] : last) {
    if (statement->value == before_254[name]) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "the comment in line ", statement->skipped_by,
        " ends in a backslash, so systemd before 254 skips the next line. Delete the backslash"));
  }
  return absl::OkStatus();
}

// In an etcdctl.env from `init`, a shell sets this to the folder of that file.
constexpr char kFolderVariable[] = "etcdctl_folder";
constexpr char kClientPrefix[] = "ETCDCTL_";
constexpr char kApiVariable[] = "ETCDCTL_API";  // it has no effect

using Words = std::initializer_list<std::string_view>;

bool IsAmong(std::string_view word, Words words) { return std::ranges::count(words, word) > 0; }

// The words of a shell's line. nullopt: it does more than quote.
std::optional<std::vector<std::string>> ShellWords(absl::string_view line,
                                                   const std::string& folder) {
  std::vector<std::string> words(1);
  char quote = 0;  // the one that is open
  while (!line.empty()) {
    std::string& word = words.back();
    if (quote == 0 && line[0] == '#' && word.empty()) {
      line.remove_prefix(std::min(line.find('\n'), line.size() - 1) + 1);
      continue;
    }
    if (quote != '\'' && absl::ConsumePrefix(&line, absl::StrCat("$", kFolderVariable, "/"))) {
      word += folder + "/";
      continue;
    }
    const char c = line[0];
    line.remove_prefix(1);
    const bool is_home = c == '~' && quote == 0 && (word.ends_with('=') || word.ends_with(':'));
    if (quote != 0 ? c == quote : c == '"' || c == '\'') {
      quote = quote != 0 ? '\0' : c;
    } else if (quote != '\'' && c == '\\' && !line.empty()) {
      if (quote != 0 && line.find_first_of("\"\\`$\n") != 0) word += c;
      if (line[0] != '\n') word += line[0];
      line.remove_prefix(1);
    } else if (is_home ||
               (quote != '\'' && absl::StrContains(quote == 0 ? "$`\\;&|<>()" : "$`", c))) {
      return std::nullopt;
    } else if (quote == 0 && kBlanks.find(c) != std::string_view::npos) {
      words.emplace_back();
    } else {
      word += c;
    }
  }
  std::erase(words, "");
  return quote == 0 ? std::optional(words) : std::nullopt;
}

bool IsName(absl::string_view name) {
  return !name.empty() &&
         std::ranges::all_of(name, [](char c) { return absl::ascii_isalnum(c) || c == '_'; });
}

// Takes a line that only assigns, exports or unsets variables. Returns false for any other.
bool TakePlainLine(const std::string& line, const std::string& folder, Variables& variables) {
  auto words = ShellWords(line, folder).value_or(std::vector<std::string>());
  if (words.empty()) return false;
  const std::string command = words[0];
  const bool has_command = command == "export" || command == "unset";
  if (has_command) words.erase(words.begin());
  const auto is_understood = [has_command](const std::string& word) {
    return IsName(word.substr(0, word.find('='))) && (has_command || absl::StrContains(word, '='));
  };
  if (!std::ranges::all_of(words, is_understood)) return false;
  for (const std::string& word : words) {
    const size_t equals = word.find('=');
    if (command == "unset") variables.erase(word);
    if (!word.starts_with(kClientPrefix) || equals == std::string::npos) continue;
    variables[word.substr(0, equals)] = word.substr(equals + 1);
  }
  return true;
}

// Whether the value is meant as it stands. Only a password may have a shell's special characters.
// One that begins with $ is a variable if the rest has no small letter, or if `file` assigns it.
bool IsLiteral(const std::string& name, const std::string& value, const Variables& file) {
  if (name != "ETCDCTL_USER" && name != "ETCDCTL_PASSWORD") {
    return value.find_first_of("$`;&|<>") == std::string::npos && !value.starts_with('~');
  }
  absl::string_view password = value;
  if (name == "ETCDCTL_USER") password.remove_prefix(value.find(':') + 1);
  const bool is_variable =
      absl::ConsumePrefix(&password, "$") && IsName(password) &&
      !absl::ascii_isdigit(password[0]) &&
      (std::ranges::none_of(password, absl::ascii_islower) || file.contains(std::string(password)));
  return !is_variable && !absl::StrContains(value, "$(") && !absl::StrContains(value, "${") &&
         !absl::StrContains(value, kClientPrefix) && std::ranges::count(value, '`') < 2;
}

// A script's commands, which end at a newline or a semicolon. They have no comments.
std::vector<Statement> ScriptStatementsOf(std::string_view text) {
  std::vector<Statement> all(1);
  size_t line = 1;
  char quote = 0;  // the one that is open
  int parentheses = 0;
  bool is_escaped = false;
  bool is_comment = false;
  char last = '\n';  // of the characters that are no blanks
  for (const char c : absl::StrReplaceAll(std::string(text), {{"\r\n", "\n"}})) {
    std::string& command = all.back().text;
    if (command.empty()) all.back().line = line;
    if (c == '\n') ++line;
    const bool follows_escape = std::exchange(is_escaped, false);
    const bool is_bare = !follows_escape && quote == 0;
    const bool is_blank = kBlanks.find(c) != std::string_view::npos;
    const bool begins_word = command.empty() || absl::ascii_isspace(command.back());
    is_comment |= is_bare && (c == '#' ? begins_word : c == ';' && last == '\n');
    if (!is_blank) last = c;
    if (is_bare && (c == '\n' || (c == ';' && parentheses <= 0 && !is_comment))) {
      is_comment = false;
      parentheses = 0;
      if (!command.empty()) all.emplace_back();
      continue;
    }
    if (is_comment || (is_blank && command.empty())) continue;
    command += c;
    if (follows_escape) continue;
    is_escaped = c == '\\' && quote != '\'';
    if (quote != 0 ? c == quote : c == '"' || c == '\'') quote = quote != 0 ? '\0' : c;
    if (is_bare) parentheses += static_cast<int>(c == '(') - static_cast<int>(c == ')');
  }
  return all;
}

// What a line that is not plain may do in a shell.
class ShellLine {
 public:
  explicit ShellLine(const std::string& text) : text_(text) {
    char quote = 0;
    for (size_t i = 0; i < text.size(); ++i) {
      const char c = text[i];
      if (c == '\\' && quote != '\'') {
        ++i;
      } else if (quote != 0 ? c == quote : c == '"' || c == '\'') {
        quote = quote != 0 ? '\0' : c;
        bare_ += '_';
      } else if (quote == 0) {
        bare_ += c;
      }
    }
    for (const absl::string_view part :
         absl::StrSplit(WithoutSubstitutions(bare_), absl::ByAnyChar(";&|()"))) {
      bool is_command = true;
      for (const absl::string_view each :
           absl::StrSplit(part, absl::ByAnyChar(" \t"), absl::SkipEmpty())) {
        const std::string word(each);
        if (!is_command && word != "{") continue;
        commands_.push_back(word);
        is_command = IsAmong(word, {"if", "elif", "then", "else", "while", "until", "do", "{"});
      }
    }
  }

  // Of these commands and keywords.
  int Count(Words words) const {
    return static_cast<int>(std::ranges::count_if(
        commands_, [words](const std::string& one) { return IsAmong(one, words); }));
  }

  // Whether it names a variable that matters, other than to read it or to print its name.
  bool MayAssign() const {
    const bool only_prints =
        Count({"echo", "alias", "[", "test", "if", "then", "else", "fi"}) == std::ssize(commands_);
    for (size_t at = text_.find(kClientPrefix); at != std::string::npos;
         at = text_.find(kClientPrefix, at + 1)) {
      const std::string_view before(text_.data(), at);
      const std::string_view rest = std::string_view(text_).substr(at);
      const bool reads = before.ends_with("${") ? rest.find('}') < rest.find('=')
                                                : before.ends_with('$') || only_prints;
      if (!reads && !rest.starts_with(kApiVariable)) return true;
    }
    return false;
  }

  // Whether it runs text that is not in the file. A program's completion sets no variable of ours.
  bool LoadsCode() const {
    const bool is_completion = absl::StrContains(text_, " completion") &&
                               (absl::StrContains(text_, "<(") || absl::StrContains(text_, "$("));
    return Count({".", "source", "eval"}) > (is_completion ? 1 : 0);
  }

  // Whether a shell goes on with the next line, and takes it as a command of its own.
  bool IsSelfContained() const {
    const absl::string_view bare = absl::StripTrailingAsciiWhitespace(bare_);
    return Count({"return", "exit", "exec"}) == 0 && !absl::StrContains(bare, "<<") &&
           !absl::EndsWith(bare, "&&") && !absl::EndsWith(bare, "|") &&
           std::ranges::count(bare, '(') <= std::ranges::count(bare, ')') &&
           std::ranges::count(bare, '`') % 2 == 0;
  }

 private:
  // The commands in $(...) run in another shell, so they cannot change or end this one.
  static std::string WithoutSubstitutions(const std::string& bare) {
    std::string outer;
    int depth = 0;
    for (size_t i = 0; i < bare.size(); ++i) {
      if (bare[i] == '(' && (depth > 0 || (i > 0 && bare[i - 1] == '$'))) ++depth;
      if (depth == 0) outer += bare[i];
      if (bare[i] == ')' && depth > 0) --depth;
    }
    return outer;
  }

  std::string text_;
  std::string bare_;  // without what is quoted
  std::vector<std::string> commands_;
};

// By how many conditions, loops and functions the next line is deeper. A title may begin with a
// keyword too, but then nothing in the file closes it.
int DepthChange(const ShellLine& line, const std::vector<ShellLine>& file) {
  const auto change = [&](Words openers, std::string_view closer) {
    const bool is_closed =
        std::ranges::any_of(file, [&](const ShellLine& each) { return each.Count({closer}) > 0; });
    return is_closed ? line.Count(openers) - line.Count({closer}) : 0;
  };
  return change({"if"}, "fi") + change({"case"}, "esac") + change({"{"}, "}") +
         change({"for", "while", "until", "select"}, "done");
}

// Takes an assignment that only systemd reads. Returns false for any other line.
bool TakeLiteral(const Statement& statement, const Variables& file, Variables& variables) {
  if (!statement.name.starts_with(kClientPrefix) || !IsName(statement.name) ||
      !statement.value.has_value() || !IsLiteral(statement.name, *statement.value, file)) {
    return false;
  }
  variables[statement.name] = *statement.value;
  return true;
}

bool HaveSameEffect(Variables one, Variables other) {
  one.erase(kApiVariable);
  other.erase(kApiVariable);
  return one == other;
}

absl::Status OnlyForShell(const Statement& statement) {
  return absl::InvalidArgumentError(absl::StrCat(
      "only a shell can read line ", statement.line,
      ". Write it as NAME='value', or load the file with `.` and leave out --env-file"));
}

}  // namespace

bool IsShellScript(std::string_view text) {
  for (absl::string_view line : absl::StrSplit(absl::string_view(text.data(), text.size()), '\n')) {
    line = absl::StripLeadingAsciiWhitespace(line);
    if (absl::StartsWith(line, "export") || absl::StartsWith(line, "set -")) return true;
  }
  return text.starts_with("#!");
}

bool HasOnlyComments(std::string_view text) {
  std::string lines(text);
  std::ranges::replace(lines, '\0', '\n');
  return StatementsOf(lines).empty();
}

absl::StatusOr<Variables> ParseClientFile(std::string_view text, const std::string& folder) {
  const std::string content = base::WithoutByteOrderMark(text);
  const bool is_script = IsShellScript(content);
  const std::vector<Statement> statements =
      is_script ? ScriptStatementsOf(content) : StatementsOf(content);
  if (!is_script) ETCDD_RETURN_IF_ERROR(CheckVersionsAgree(statements));
  std::vector<ShellLine> lines;
  lines.reserve(statements.size());
  for (const Statement& each : statements) lines.emplace_back(each.text);
  const Variables assigned = InstalledVariables(content);
  Variables variables;
  int depth = 0;
  bool is_certain = true;  // that a shell runs the lines outside of blocks
  for (size_t i = 0; i < statements.size(); ++i) {
    const Statement& each = statements[i];
    const ShellLine& line = lines[i];
    Variables next = variables;
    if (TakePlainLine(each.text, folder, next) || TakeLiteral(each, assigned, next)) {
      // A function may run after later lines, so even the present value may be a change.
      const bool is_in_block = depth > 0 && line.MayAssign() && absl::StrContains(each.text, '=');
      if (is_in_block || ((depth > 0 || !is_certain) && !HaveSameEffect(next, variables))) {
        return OnlyForShell(each);
      }
      variables = std::move(next);
      continue;
    }
    if (line.MayAssign()) return OnlyForShell(each);
    // systemd takes all of such a value as text.
    if (each.assigns && IsName(each.name) &&
        !(absl::StrContains(each.text, ';') && line.LoadsCode()))
      continue;
    if (!variables.empty() && line.LoadsCode()) return OnlyForShell(each);
    is_certain &= line.IsSelfContained();
    depth = std::max(0, depth + DepthChange(line, lines));
  }
  return variables;
}

Variables InstalledVariables(std::string_view text) {
  Variables variables;
  for (const Statement& each : StatementsOf(text)) {
    if (each.value.has_value()) variables[each.name] = *each.value;
  }
  return variables;
}

absl::StatusOr<Variables> ParseEnvironmentFile(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) {
    return absl::InvalidArgumentError("it holds a zero byte. Save it as UTF-8");
  }
  const std::vector<Statement> statements = StatementsOf(text);
  for (const Statement& each : statements) {
    if (!each.assigns || each.value.has_value()) continue;
    return absl::InvalidArgumentError("close the quote in the value of " + each.name);
  }
  ETCDD_RETURN_IF_ERROR(CheckVersionsAgree(statements));
  return InstalledVariables(text);
}

}  // namespace etcdd::utl
