#include "cmd/etcddutl/connection.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <limits>
#include <map>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/member_settings.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/text/shell_word.h"
#include "server/discovery/dns_resolver.h"

namespace etcdd::utl {
namespace {

enum class ValueKind { kText, kList, kFile, kBool, kDuration, kBytes };

struct ConnectionFlag {
  const char* name;
  ValueKind kind;
  const char* default_text;
  const char* help;
  const char* short_name = "";
};

constexpr ConnectionFlag kConnectionFlags[] = {
    {"endpoints", ValueKind::kList, "127.0.0.1:2379", "Comma-separated client URLs of members"},
    {"cacert", ValueKind::kFile, "", "CA bundle to verify the server's certificate"},
    {"cert", ValueKind::kFile, "", "TLS client certificate file"},
    {"key", ValueKind::kFile, "", "Private key of --cert"},
    {"user", ValueKind::kText, "", "NAME:PASSWORD, or NAME to prompt for the password"},
    {"password", ValueKind::kText, "", "Password; --user then takes only the name"},
    {"auth-jwt-token", ValueKind::kText, "", "JWT to use instead of a user and password"},
    {"dial-timeout", ValueKind::kDuration, "2s", "Timeout for connecting to an endpoint"},
    {"command-timeout", ValueKind::kDuration, "5s", "Timeout for one request"},
    {"keepalive-time", ValueKind::kDuration, "2s", "Idle time before a ping; 10s if set lower"},
    {"keepalive-timeout", ValueKind::kDuration, "6s", "Timeout for the reply to a ping"},
    {"max-request-bytes", ValueKind::kBytes, "0", "Maximum request size; 0: no client limit"},
    {"max-recv-bytes", ValueKind::kBytes, "0", "Maximum response size; 0: 2 GiB"},
    {"insecure-transport", ValueKind::kBool, "true", "=false: TLS for endpoints without a scheme"},
    {"insecure-skip-tls-verify", ValueKind::kBool, "false", "Do not verify server certificates"},
    {"insecure-discovery", ValueKind::kBool, "true", "=false: use only SRV records for TLS"},
    {"discovery-srv", ValueKind::kText, "", "Domain to query for endpoints (DNS SRV)", "-d"},
    {"discovery-srv-name", ValueKind::kText, "", "Suffix of the SRV service name"},
    {"debug", ValueKind::kBool, "false", "Log the endpoints that are used"},
};

// By name of the flag. Each text was checked.
using FlagTexts = std::map<std::string, std::string>;

std::string VariableOf(const std::string& name) {
  return "ETCDCTL_" + absl::AsciiStrToUpper(absl::StrReplaceAll(name, {{"-", "_"}}));
}

// An empty variable counts as none.
std::string FromEnvironment(const std::string& name) {
  const char* const value = std::getenv(VariableOf(name).c_str());
  return value == nullptr ? "" : value;
}

// What is expected in place of `text`; null if it is good.
const char* Expected(ValueKind kind, const std::string& text) {
  bool on = false;
  int bytes = 0;
  absl::Duration time;
  switch (kind) {
    case ValueKind::kText:
    case ValueKind::kList:
      return nullptr;
    case ValueKind::kFile:
      return text.empty() ? "the name of a file" : nullptr;
    case ValueKind::kBool:
      return absl::SimpleAtob(text, &on) ? nullptr : "true or false";
    case ValueKind::kDuration:
      return absl::ParseDuration(text, &time) && time >= absl::ZeroDuration()
                 ? nullptr
                 : "a duration such as 5s";
    case ValueKind::kBytes:
      return absl::SimpleAtoi(text, &bytes) && bytes >= 0 ? nullptr : "a number of bytes";
  }
  return nullptr;
}

absl::StatusOr<std::string> TextOf(const CLI::App& command, const ConnectionFlag& flag) {
  std::string source = absl::StrCat("--", flag.name);
  const std::vector<std::string>& given = command.get_option(source)->results();
  std::string text = FromEnvironment(flag.name);
  if (given.empty() && text.empty()) return std::string(flag.default_text);
  if (given.empty()) {
    source = VariableOf(flag.name);
  } else if (text.empty()) {
    text = flag.kind == ValueKind::kList ? absl::StrJoin(given, ",") : given.back();
  } else {
    return absl::InvalidArgumentError(absl::StrCat(
        "conflicting environment variable is shadowed by corresponding command-line flag: unset ",
        VariableOf(flag.name), " or leave out ", source));
  }
  const char* const expected = Expected(flag.kind, text);
  if (expected == nullptr) return text;
  return absl::InvalidArgumentError(
      absl::StrCat(source, " is \"", ForTerminal(text), "\", but must be ", expected));
}

bool IsOn(const std::string& text) {
  bool on = false;
  return absl::SimpleAtob(text, &on) && on;
}

absl::Duration DurationOr(const std::string& text, absl::Duration for_zero) {
  absl::Duration time;
  return absl::ParseDuration(text, &time) && time > absl::ZeroDuration() ? time : for_zero;
}

int BytesOr(const std::string& text, int for_zero) {
  int bytes = 0;
  return absl::SimpleAtoi(text, &bytes) && bytes > 0 ? bytes : for_zero;
}

absl::Status SetEndpointsFromSrv(const FlagTexts& texts, client::ClientOptions* options) {
  const std::string& domain = texts.at("discovery-srv");
  const std::string& suffix = texts.at("discovery-srv-name");
  const bool insecure = IsOn(texts.at("insecure-discovery"));
  const auto resolver = discovery::NewDnsResolver();
  absl::Status failure;
  options->endpoints.clear();
  for (const bool tls : {true, false}) {
    if (!tls && !insecure) break;
    const auto records = resolver->LookupSrv(absl::StrCat(
        "_etcd-client", tls ? "-ssl" : "", suffix.empty() ? "" : "-", suffix, "._tcp.", domain));
    failure.Update(records.status());
    if (!records.ok()) continue;
    for (const discovery::SrvRecord& record : *records) {
      options->endpoints.push_back(
          absl::StrCat(tls ? "https://" : "http://", record.target, ":", record.port));
    }
  }
  // Whoever forges a record also chooses its host, so certificates must name the domain.
  if (!insecure) options->server_name = domain;
  if (!options->endpoints.empty()) return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat("--discovery-srv: ", failure.message()));
}

absl::Status SetUser(const FlagTexts& texts, client::ClientOptions* options) {
  options->token = texts.at("auth-jwt-token");
  options->user = texts.at("user");
  options->password = texts.at("password");
  if (options->user.empty()) return absl::OkStatus();
  if (!options->token.empty()) {
    return absl::InvalidArgumentError("--auth-jwt-token and --user exclude each other");
  }
  if (!options->password.empty()) return absl::OkStatus();
  if (const size_t colon = options->user.find(':'); colon != std::string::npos) {
    options->password = options->user.substr(colon + 1);
    options->user.resize(colon);
    return absl::OkStatus();
  }
  const std::optional<std::string> password = AskForSecret("Password: ");
  if (!password.has_value()) {
    return absl::InvalidArgumentError("--user needs a password: NAME:PASSWORD, or --password");
  }
  options->password = *password;
  return absl::OkStatus();
}

}  // namespace

Connection::Connection(CLI::App& command)
    : command_(&command), takes_settings_(command.get_option_no_throw("--env-file") == nullptr) {
  if (takes_settings_) {
    AddSettingsFlags(command);
    command.get_option("--env-file")
        ->description(
            "Read a client's etcdctl.env from `init`, or a member's settings, such as "
            "/etc/default/etcdd. A member's settings have no client certificate");
  }
  for (const ConnectionFlag& flag : kConnectionFlags) {
    const std::string names =
        absl::StrCat(flag.short_name, *flag.short_name == '\0' ? "--" : ",--", flag.name);
    const std::string help = absl::StrCat(flag.help, " (", VariableOf(flag.name), ")");
    CLI::Option* const option = flag.kind == ValueKind::kBool
                                    ? command.add_flag(names, help)
                                    : command.add_option(names, help)->type_name("TEXT");
    if (flag.kind != ValueKind::kBool) option->default_str(flag.default_text);
    option->group("Connection");
  }
}

absl::Status Connection::TakeSettings() const {
  ETCDD_ASSIGN_OR_RETURN(FlagTexts variables, ReadClientVariables(*command_));
  const bool is_of_member = variables.empty();
  std::string& endpoints = variables[VariableOf("endpoints")];
  if (is_of_member) {
    ETCDD_ASSIGN_OR_RETURN(const server::Config config,
                           ReadSettings(*command_, SettingsUse::kConnection));
    if (IsGiven("endpoints") || IsGiven("discovery-srv")) return absl::OkStatus();
    if (NamesClientUrls(*command_, config))
      endpoints = absl::StrJoin(server::UrlTexts(config.advertise_client_urls), ",");
    variables[VariableOf("cacert")] = config.client_tls.trusted_ca_file;
  }
  if (endpoints.empty() && variables[VariableOf("discovery-srv")].empty() &&
      !IsGiven("endpoints") && !IsGiven("discovery-srv")) {
    return absl::InvalidArgumentError(
        command_->count("--config-file") > 0
            ? "--config-file names no endpoint. Set advertise-client-urls, or give --endpoints"
            : "--env-file names no endpoint. Set ETCDCTL_ENDPOINTS in it, or give --endpoints");
  }
  const std::string of_shell = FromEnvironment("endpoints");
  if (!of_shell.empty() && !endpoints.empty() && of_shell != endpoints) {
    return absl::InvalidArgumentError(
        "ETCDCTL_ENDPOINTS and --env-file name different endpoints: unset the ETCDCTL_* variables "
        "or leave out --env-file");
  }
  for (const ConnectionFlag& flag : kConnectionFlags) {
    const std::string& value = variables[VariableOf(flag.name)];
    if (value.empty() || IsGiven(flag.name)) continue;
    command_->get_option(absl::StrCat("--", flag.name))->add_result(value);
  }
  return absl::OkStatus();
}

absl::StatusOr<client::ClientOptions> Connection::Options() const {
  if (takes_settings_ && HasSettings(*command_)) ETCDD_RETURN_IF_ERROR(TakeSettings());
  FlagTexts texts;
  for (const ConnectionFlag& flag : kConnectionFlags) {
    ETCDD_ASSIGN_OR_RETURN(texts[flag.name], TextOf(*command_, flag));
  }
  client::ClientOptions options;
  options.prefer_nearest_error = true;
  for (const auto& endpoint : absl::StrSplit(texts["endpoints"], ',', absl::SkipWhitespace())) {
    options.endpoints.emplace_back(absl::StripAsciiWhitespace(endpoint));
  }
  if (!texts["discovery-srv"].empty()) ETCDD_RETURN_IF_ERROR(SetEndpointsFromSrv(texts, &options));
  options.dial_timeout = DurationOr(texts["dial-timeout"], absl::InfiniteDuration());
  options.request_timeout = DurationOr(texts["command-timeout"], absl::InfiniteDuration());
  options.channel.keepalive_time = DurationOr(texts["keepalive-time"], absl::ZeroDuration());
  options.channel.keepalive_timeout =
      DurationOr(texts["keepalive-timeout"], options.channel.keepalive_timeout);
  options.channel.request_bytes_max = BytesOr(texts["max-request-bytes"], -1);
  options.channel.reply_bytes_max =
      BytesOr(texts["max-recv-bytes"], std::numeric_limits<int>::max());
  options.tls = {texts["cert"], texts["key"], texts["cacert"],
                 IsOn(texts["insecure-skip-tls-verify"])};
  options.insecure_transport = IsOn(texts["insecure-transport"]) && !options.tls.skip_verify;
  ETCDD_RETURN_IF_ERROR(SetUser(texts, &options));
  if (IsOn(texts["debug"])) {
    ETCDD_LOG(kInfo, "connecting", {{"endpoints", options.endpoints}, {"user", options.user}});
  }
  return options;
}

absl::StatusOr<std::unique_ptr<client::Client>> Connection::Connect(bool changes_data) const {
  static const base::Clock* const clock = base::NewSystemClock().release();
  ETCDD_ASSIGN_OR_RETURN(const client::ClientOptions options, Options());
  if (changes_data) {
    std::fprintf(stderr, "Cluster to change: %s\n",
                 ForTerminal(absl::StrJoin(options.endpoints, ",")).c_str());
  }
  return client::Client::Make(options, *clock);
}

bool Connection::IsGiven(std::string_view name) const {
  const std::string text(name);
  return command_->count("--" + text) > 0 || !FromEnvironment(text).empty();
}

std::string Connection::FlagsToRepeat(const std::string& endpoint, const std::string& user) const {
  std::string flags;
  for (const std::string name :
       {"endpoints", "cacert", "cert", "key", "user", "insecure-transport",
        "insecure-skip-tls-verify", "insecure-discovery", "discovery-srv", "discovery-srv-name"}) {
    const std::vector<std::string>& given = command_->get_option("--" + name)->results();
    if (given.empty()) continue;
    const std::string& value = name == "endpoints" ? endpoint
                               : name == "user"    ? user
                                                   : given.back();
    absl::StrAppend(&flags, " --", name, "=", base::ShellWord(value));
  }
  return flags;
}

std::string Connection::Form() const {
  for (const CLI::App* app = command_; app != nullptr; app = app->get_parent()) {
    const CLI::Option* const option = app->get_option_no_throw("--write-out");
    if (option != nullptr && option->count() > 0) return option->results().back();
  }
  const std::string form = FromEnvironment("write-out");
  return form.empty() ? "simple" : form;
}

std::optional<bool> ConnectionFlagTakesValue(std::string_view flag) {
  for (const ConnectionFlag& each : kConnectionFlags) {
    if (flag == absl::StrCat("--", each.name) || (!flag.empty() && flag == each.short_name)) {
      return each.kind != ValueKind::kBool;
    }
  }
  return std::nullopt;
}

}  // namespace etcdd::utl
