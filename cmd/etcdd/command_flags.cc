#include "cmd/etcdd/command_flags.h"

#include <algorithm>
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

using TextList = std::vector<std::string>;

// In the order of the types of CommandFlag::place.
constexpr const char* kPlaceTypeNames[] = {" string", " strings", "",     " duration",
                                           " int",    " uint32",  " uint"};

template <typename T>
bool HasType(const CommandFlag& flag) {
  return std::holds_alternative<T*>(flag.place);
}

template <typename T>
T& PlaceOf(const CommandFlag& flag) {
  return *std::get<T*>(flag.place);
}

absl::Status StoreValue(const CommandFlag& flag, const std::string& text) {
  const auto store = [&text]<typename T>(const char* parser, const auto& parsed, T& place) {
    if (!parsed.ok()) return NumberError(parser, text, parsed.status());
    place = static_cast<T>(*parsed);
    return absl::OkStatus();
  };
  if (HasType<bool>(flag)) return store("ParseBool", ParseBool(text), PlaceOf<bool>(flag));
  if (HasType<int64_t>(flag)) return store("ParseInt", ParseInt(text), PlaceOf<int64_t>(flag));
  if (HasType<uint32_t>(flag)) {
    return store("ParseUint", ParseUint(text, UINT32_MAX), PlaceOf<uint32_t>(flag));
  }
  if (HasType<uint64_t>(flag)) {
    return store("ParseUint", ParseUint(text, INT64_MAX), PlaceOf<uint64_t>(flag));
  }
  if (HasType<std::string>(flag)) {
    PlaceOf<std::string>(flag) = text;
  } else if (HasType<TextList>(flag)) {
    PlaceOf<TextList>(flag) = absl::StrSplit(text, ',', absl::SkipEmpty());
  } else if (const auto duration = ParseDuration(text); duration.ok()) {
    PlaceOf<absl::Duration>(flag) = *duration;
  } else {
    int64_t number = 0;
    return Invalid(absl::StrCat(absl::SimpleAtoi(text, &number)
                                    ? "time: missing unit in duration \""
                                    : "time: invalid duration \"",
                                text, "\""));
  }
  return absl::OkStatus();
}

std::string DefaultHelp(const CommandFlag& flag) {
  const std::string text(flag.default_text);
  if (text.empty() || text == "0" || text == "0s" || text == "false") return "";
  if (HasType<std::string>(flag)) return absl::StrCat(" (default \"", text, "\")");
  if (HasType<TextList>(flag)) return absl::StrCat(" (default [", text, "])");
  return absl::StrCat(" (default ", text, ")");
}

}  // namespace

CommandFlags::CommandFlags(std::vector<CommandFlag> flags) : flags_(std::move(flags)) {
  for (const CommandFlag& flag : flags_) {
    ETCDD_CHECK_MSG(StoreValue(flag, std::string(flag.default_text)).ok(), flag.name);
  }
}

const CommandFlag* CommandFlags::Find(std::string_view name) const {
  const auto found = std::ranges::find(flags_, name, &CommandFlag::name);
  return found == flags_.end() ? nullptr : &*found;
}

absl::Status CommandFlags::Set(const CommandFlag& flag, const std::string& text) {
  const std::string name(flag.name);
  std::string& given = given_[name];
  // Lists grow, all others take the last word.
  given = HasType<TextList>(flag) ? absl::StrCat(given, ",", text) : text;
  absl::Status status = StoreValue(flag, given);
  if (status.ok()) return status;
  return Invalid(absl::StrCat("invalid argument \"", text, "\" for \"--", name,
                              "\" flag: ", status.message(),
                              UnitAdvice("\n", name, HasType<absl::Duration>(flag), text)));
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
    if (!text.has_value() && HasType<bool>(*flag)) text = "true";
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

std::string CommandFlags::Help() const {
  std::vector<std::pair<std::string, std::string>> lines = {{"  -h, --help", "help for start"}};
  for (const CommandFlag& flag : flags_) {
    const char* const type = kPlaceTypeNames[flag.place.index()];
    lines.emplace_back(absl::StrCat("      --", std::string(flag.name), type),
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
