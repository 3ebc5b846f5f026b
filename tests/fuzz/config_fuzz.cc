// What an operator writes: the configuration file, flags and variables.

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/command_flags.h"
#include "cmd/etcdd/config_file.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/yaml_value.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"

namespace etcdd::cmd {
namespace {

std::string InQuotes(const std::string& text) {
  return '"' + absl::StrReplaceAll(text, {{"\\", "\\\\"}, {"\"", "\\\""}, {"\n", "\\n"}}) + '"';
}

// On one line, with every single value in quotes.
std::string FlowText(const YamlValue& value) {
  if (value.kind == YamlValue::Kind::kNull) return "~";
  std::string inside;
  for (const YamlValue& item : value.items) inside += FlowText(item) + ", ";
  for (const auto& [key, entry] : value.entries) {
    inside += "? " + InQuotes(key) + " : " + FlowText(entry) + ", ";
  }
  if (value.kind == YamlValue::Kind::kList) return "[" + inside + "]";
  if (value.kind == YamlValue::Kind::kMap) return "{" + inside + "}";
  return InQuotes(value.text);
}

// A document that is written without aliases and merges reads the same. Its values make a Config or
// an error.
bool FuzzConfigFile(std::string_view input) {
  constexpr size_t kWrittenBytesMax = 1 << 16;  // far from the limits of a document
  if (const auto document = ParseYaml(input); document.ok()) {
    const std::string text = FlowText(document->first);
    if (text.size() <= kWrittenBytesMax &&
        std::all_of(text.begin(), text.end(), absl::ascii_isprint)) {
      const auto again = ParseYaml(text);
      ETCDD_CHECK_MSG(again.ok() && FlowText(again->first) == text, text);
    }
  }
  const auto file = ParseConfigFile(input);
  return file.ok() && CheckFlagRules(file->values).ok() && MakeConfig(file->values).ok();
}

// The parser of subcommands takes or refuses any line, with flags of each type.
void CheckCommandFlags(const std::vector<std::string>& arguments) {
  std::string text;
  std::vector<std::string> list;
  bool on = false;
  absl::Duration duration;
  int64_t number = 0;
  uint32_t narrow = 0;
  uint64_t wide = 0;
  CommandFlags flags({{"s", &text, "", ""},
                      {"list", &list, "", ""},
                      {"b", &on, "false", ""},
                      {"d", &duration, "1s", ""},
                      {"i", &number, "0", ""},
                      {"u32", &narrow, "0", ""},
                      {"u", &wide, "0", ""}});
  const absl::Status status = flags.Parse(arguments);
  ETCDD_CHECK(status.ok() || absl::IsInvalidArgument(status));
  ETCDD_CHECK(wide <= uint64_t{INT64_MAX});
}

// A line is an argument or a variable. A member starts, or the operator is told why not.
bool FuzzFlags(std::string_view input) {
  // These would open any file of the machine.
  if (absl::StrContains(Abseil(input), "config-file") ||
      absl::StrContains(Abseil(input), "CONFIG_FILE")) {
    return false;
  }
  std::vector<std::string> arguments;
  std::vector<std::string> environment;
  for (const absl::string_view line : absl::StrSplit(Abseil(input), '\n')) {
    (absl::StartsWith(line, "ETCD_") ? environment : arguments).emplace_back(line);
  }
  CheckCommandFlags(arguments);
  arguments.insert(arguments.begin(), "etcdd");
  const ParsedFlags parsed = ParseFlags(arguments, environment);
  if (parsed.run) {
    ETCDD_CHECK(parsed.exit_code == 0 && parsed.config.Validate().ok());
  } else if (parsed.exit_code == 0) {
    ETCDD_CHECK(!parsed.standard_output.empty());
  } else {
    ETCDD_CHECK(!parsed.standard_error.empty() || !parsed.notices.empty());
  }
  return parsed.run;
}

const testing::Target kConfigFileTarget("config_file", FuzzConfigFile);
const testing::Target kFlagsTarget("flags", FuzzFlags);

}  // namespace
}  // namespace etcdd::cmd
