// The flags of the log: where it goes, in which form, and what happens to a file that grows.

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/flag_values.h"
#include "cmd/etcdd/flags.h"
#include "server/base/json.h"
#include "server/base/status_macros.h"

namespace etcdd::cmd {
namespace {

absl::StatusOr<base::LogLevel> ParseLogLevel(const std::string& text) {
  const std::pair<const char*, base::LogLevel> levels[] = {
      {"debug", base::LogLevel::kDebug},  {"info", base::LogLevel::kInfo},
      {"", base::LogLevel::kInfo},        {"warn", base::LogLevel::kWarn},
      {"warning", base::LogLevel::kWarn}, {"error", base::LogLevel::kError},
      {"dpanic", base::LogLevel::kPanic}, {"panic", base::LogLevel::kPanic},
      {"fatal", base::LogLevel::kFatal},
  };
  for (const auto& [name, level] : levels) {
    if (absl::AsciiStrToLower(text) == name) return level;
  }
  return Invalid(absl::StrCat("unrecognized level: \"", text, "\""));
}

bool IsStandardStream(const std::string& output) {
  return output == "default" || output == "stderr" || output == "stdout";
}

bool IsFile(const std::string& output) {
  return !IsStandardStream(output) && output != "systemd/journal";
}

// --log-rotation-config-json: {"maxsize": megabytes, "maxage": days, "maxbackups": files, ...}.
absl::StatusOr<base::LogRotation> ParseRotation(const std::string& text) {
  auto given = base::ParseJson(text);
  if (!given.is_object()) return Invalid("improperly formatted log rotation config: " + text);
  auto object = nlohmann::json::object();
  for (const auto& [key, value] : given.items()) {
    // Go's JSON does not mind the case, and leaves the default where there is a null.
    // Moved: a copy takes stack for each level.
    if (!value.is_null()) object[absl::AsciiStrToLower(key)] = std::move(value);
  }
  constexpr int64_t kNumberMax = int64_t{1} << 32;
  base::LogRotation rotation;
  int64_t megabytes = 0;
  const std::pair<const char*, int64_t*> numbers[] = {{"maxsize", &megabytes},
                                                      {"maxage", &rotation.age_days_max},
                                                      {"maxbackups", &rotation.files_max}};
  const std::pair<const char*, bool*> switches[] = {{"localtime", &rotation.local_time},
                                                    {"compress", &rotation.compress}};
  for (const auto& [key, value] : numbers) {
    const auto found = object.find(key);
    if (found == object.end()) continue;
    if (!found->is_number_integer()) {
      return Invalid(absl::StrCat("invalid log rotation config: ", key, " is no count"));
    }
    // etcd starts with any number, and takes -1 for no limit of age or count.
    *value = std::clamp<int64_t>(found->get<int64_t>(), 0, kNumberMax);
  }
  for (const auto& [key, value] : switches) {
    const auto found = object.find(key);
    if (found == object.end()) continue;
    if (!found->is_boolean()) {
      return Invalid(absl::StrCat("invalid log rotation config: ", key, " is no bool"));
    }
    *value = found->get<bool>();
  }
  if (megabytes > 0) rotation.file_bytes_max = static_cast<uint64_t>(megabytes) << 20;
  return rotation;
}

}  // namespace

absl::Status FillLogging(const FlagValues& values, server::Config* config) {
  const std::string logger = values.Text("logger");
  if (logger != "zap") return Invalid(absl::StrCat("unknown logger option \"", logger, "\""));
  const std::string format = values.Text("log-format");
  if (!format.empty() && format != "json" && format != "console") {
    return Invalid(
        absl::StrCat("unknown log format: ", format, ", supported values json, console"));
  }
  config->log_format =
      format == "console" ? base::LogFormat::kConsole : base::LogFormat::kJson;
  ETCDD_ASSIGN_OR_RETURN(config->log_level, ParseLogLevel(values.Text("log-level")));
  config->log_outputs.clear();
  for (const auto& item : absl::StrSplit(values.Text("log-outputs"), ',')) {
    std::string& output = config->log_outputs.emplace_back(absl::StripAsciiWhitespace(item));
    if (output.starts_with("file:///")) output.erase(0, sizeof("file://") - 1);
    if (output.empty()) return Invalid("--log-outputs: an output is empty");
  }
  const std::vector<std::string>& outputs = config->log_outputs;
  if (outputs.size() > 1 && std::find(outputs.begin(), outputs.end(), "default") != outputs.end()) {
    return Invalid("multi logoutput for \"default\" is not supported yet");
  }
  if (!values.Bool("enable-log-rotation")) return absl::OkStatus();
  const std::set<std::string> distinct(outputs.begin(), outputs.end());
  if (std::ranges::count_if(distinct, IsFile) > 1 ||
      (outputs.size() == 1 && IsStandardStream(outputs.front()))) {
    return Invalid(
        "--log-outputs requires a single file path when --log-rotate-config-json is defined");
  }
  ETCDD_ASSIGN_OR_RETURN(config->log_rotation,
                         ParseRotation(values.Text("log-rotation-config-json")));
  return absl::OkStatus();
}

}  // namespace etcdd::cmd
