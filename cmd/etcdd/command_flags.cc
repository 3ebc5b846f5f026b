#include "cmd/etcdd/command_flags.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/flag_values.h"
#include "cmd/etcdd/unit_advice.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::cmd {
namespace {

using Type = CommandFlag::Type;

absl::Status CheckCommandText(Type type, const std::string& text) {
  absl::Status status;
  int64_t number = 0;
  switch (type) {
    case Type::kString:
    case Type::kStrings:
      return absl::OkStatus();
    case Type::kBool:
      status = ParseBool(text).status();
      return status.ok() ? status : NumberError("ParseBool", text, status);
    case Type::kDuration:
      status = ParseDuration(text).status();
      if (status.ok()) return status;
      return Invalid(absl::StrCat(absl::SimpleAtoi(text, &number)
                                      ? "time: missing unit in duration \""
                                      : "time: invalid duration \"",
                                  text, "\""));
    case Type::kInt:
      status = ParseInt(text).status();
      return status.ok() ? status : NumberError("ParseInt", text, status);
    case Type::kUint32:
    case Type::kUint: {
      const uint64_t max = type == Type::kUint32
                               ? std::numeric_limits<uint32_t>::max()
                               : static_cast<uint64_t>(std::numeric_limits<int64_t>::max());
      status = ParseUint(text, max).status();
      return status.ok() ? status : NumberError("ParseUint", text, status);
    }
  }
  return absl::InternalError("unknown type of flag");
}

std::string TypeName(Type type) {
  switch (type) {
    case Type::kString:
      return " string";
    case Type::kStrings:
      return " strings";
    case Type::kBool:
      return "";
    case Type::kDuration:
      return " duration";
    case Type::kInt:
      return " int";
    case Type::kUint32:
      return " uint32";
    case Type::kUint:
      return " uint";
  }
  return "";
}

std::string DefaultHelp(const CommandFlag& flag) {
  const std::string text(flag.default_text);
  if (text.empty() || text == "0" || text == "0s" || text == "false") return "";
  if (flag.type == Type::kString) return absl::StrCat(" (default \"", text, "\")");
  if (flag.type == Type::kStrings) return absl::StrCat(" (default [", text, "])");
  return absl::StrCat(" (default ", text, ")");
}

}  // namespace

const CommandFlag* CommandFlags::Find(std::string_view name) const {
  const auto found = std::find_if(flags_.begin(), flags_.end(),
                                  [name](const CommandFlag& flag) { return flag.name == name; });
  return found == flags_.end() ? nullptr : &*found;
}

absl::Status CommandFlags::Set(const CommandFlag& flag, const std::string& text) {
  const std::string name(flag.name);
  if (const absl::Status status = CheckCommandText(flag.type, text); !status.ok()) {
    return Invalid(absl::StrCat("invalid argument \"", text, "\" for \"--", name,
                                "\" flag: ", status.message(),
                                UnitAdvice("\n", name, flag.type == Type::kDuration, text)));
  }
  const auto [entry, first] = given_.try_emplace(name, text);
  if (first) return absl::OkStatus();
  // Lists grow, all others take the last word.
  entry->second = flag.type == Type::kStrings ? absl::StrCat(entry->second, ",", text) : text;
  return absl::OkStatus();
}

absl::Status CommandFlags::Parse(absl::Span<const std::string> arguments) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (argument == "--") return absl::OkStatus();
    if (argument.size() < 2 || argument[0] != '-') {
      if (first_word_.empty()) first_word_ = argument;
      continue;
    }
    if (argument == "-h" || argument == "--help") {
      help_wanted_ = true;
      return absl::OkStatus();
    }
    if (argument[1] != '-') {
      return Invalid(
          absl::StrCat("unknown shorthand flag: '", argument.substr(1, 1), "' in ", argument));
    }
    std::string name = argument.substr(2);
    if (name[0] == '-' || name[0] == '=') {
      return Invalid(absl::StrCat("bad flag syntax: ", argument));
    }
    std::optional<std::string> text;
    if (const size_t equals = name.find('='); equals != std::string::npos) {
      text = name.substr(equals + 1);
      name.resize(equals);
    }
    const CommandFlag* const flag = Find(name);
    if (flag == nullptr) return Invalid(absl::StrCat("unknown flag: --", name));
    if (!text.has_value() && flag->type == Type::kBool) text = "true";
    if (!text.has_value()) {
      if (++i == arguments.size()) {
        return Invalid(absl::StrCat("flag needs an argument: --", name));
      }
      text = arguments[i];
    }
    ETCDD_RETURN_IF_ERROR(Set(*flag, *text));
  }
  return absl::OkStatus();
}

std::string CommandFlags::Text(std::string_view name) const {
  const auto found = given_.find(name);
  if (found != given_.end()) return found->second;
  const CommandFlag* const flag = Find(name);
  ETCDD_CHECK_MSG(flag != nullptr, name);
  return std::string(flag->default_text);
}

std::vector<std::string> CommandFlags::Texts(std::string_view name) const {
  return absl::StrSplit(Text(name), ',', absl::SkipEmpty());
}

bool CommandFlags::Bool(std::string_view name) const { return *ParseBool(Text(name)); }
int64_t CommandFlags::Int(std::string_view name) const { return *ParseInt(Text(name)); }
absl::Duration CommandFlags::Duration(std::string_view name) const {
  return *ParseDuration(Text(name));
}

std::string CommandFlags::Help() const {
  std::vector<std::pair<std::string, std::string>> lines = {{"  -h, --help", "help for start"}};
  for (const CommandFlag& flag : flags_) {
    lines.emplace_back(absl::StrCat("      --", std::string(flag.name), TypeName(flag.type)),
                       absl::StrCat(std::string(flag.help), DefaultHelp(flag)));
  }
  std::sort(lines.begin(), lines.end(),
            [](const auto& a, const auto& b) { return a.first.substr(8) < b.first.substr(8); });
  size_t width = 0;
  for (const auto& [flag, help] : lines) width = std::max(width, flag.size());
  std::string text;
  for (const auto& [flag, help] : lines) {
    absl::StrAppend(&text, flag, std::string(width - flag.size() + 3, ' '), help, "\n");
  }
  return text;
}

}  // namespace etcdd::cmd
