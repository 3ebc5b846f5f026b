#include "cmd/etcdd/config_file.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/nearest_key.h"
#include "cmd/etcdd/old_flags.h"
#include "cmd/etcdd/unit_advice.h"
#include "cmd/etcdd/yaml_value.h"
#include "server/base/status_macros.h"

namespace etcdd::cmd {
namespace {

struct NestedKey {
  std::string_view key;
  std::string_view flag;
};

constexpr NestedKey kNestedKeys[] = {
    {"client-transport-security.cert-file", "cert-file"},
    {"client-transport-security.key-file", "key-file"},
    {"client-transport-security.client-cert-file", "client-cert-file"},
    {"client-transport-security.client-key-file", "client-key-file"},
    {"client-transport-security.client-cert-auth", "client-cert-auth"},
    {"client-transport-security.trusted-ca-file", "trusted-ca-file"},
    {"client-transport-security.auto-tls", "auto-tls"},
    {"client-transport-security.allowed-hostname", "client-cert-allowed-hostname"},
    {"peer-transport-security.cert-file", "peer-cert-file"},
    {"peer-transport-security.key-file", "peer-key-file"},
    {"peer-transport-security.client-cert-file", "peer-client-cert-file"},
    {"peer-transport-security.client-key-file", "peer-client-key-file"},
    {"peer-transport-security.client-cert-auth", "peer-client-cert-auth"},
    {"peer-transport-security.trusted-ca-file", "peer-trusted-ca-file"},
    {"peer-transport-security.auto-tls", "peer-auto-tls"},
    {"peer-transport-security.allowed-cn", "peer-cert-allowed-cn"},
    {"peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"},
    {"peer-transport-security.skip-client-san-verification", "peer-skip-client-san-verification"},
    {"discovery-config.token", "discovery-token"},
    {"discovery-config.client.endpoints", "discovery-endpoints"},
    {"discovery-config.client.dial-timeout", "discovery-dial-timeout"},
    {"discovery-config.client.request-timeout", "discovery-request-timeout"},
    {"discovery-config.client.keepalive-time", "discovery-keepalive-time"},
    {"discovery-config.client.keepalive-timeout", "discovery-keepalive-timeout"},
    {"discovery-config.client.secure.insecure-transport", "discovery-insecure-transport"},
    {"discovery-config.client.secure.insecure-skip-tls-verify",
     "discovery-insecure-skip-tls-verify"},
    {"discovery-config.client.secure.cert", "discovery-cert"},
    {"discovery-config.client.secure.key", "discovery-key"},
    {"discovery-config.client.secure.cacert", "discovery-cacert"},
    {"discovery-config.client.auth.username", "discovery-user"},
    {"discovery-config.client.auth.password", "discovery-password"},
    {"socket-options.reuse-port", "socket-reuse-port"},
    {"socket-options.reuse-address", "socket-reuse-address"},
};

constexpr std::string_view kClientNamesKey = "client-transport-security.allowed-cn";
// A file that is no configuration at all must not fill the log.
constexpr size_t kIgnoredKeysMax = 200;
constexpr size_t kShownKeyBytesMax = 200;

absl::Status InvalidKey(std::string_view key, std::string_view reason) {
  return absl::InvalidArgumentError(
      absl::StrCat("config file: ", std::string(key), ": ", std::string(reason)));
}

// Whether there are keys below this one.
bool IsGroup(std::string_view key) {
  return std::any_of(std::begin(kNestedKeys), std::end(kNestedKeys), [key](const NestedKey& each) {
    return each.key.size() > key.size() && each.key.starts_with(key) && each.key[key.size()] == '.';
  });
}

absl::Status InvalidValue(std::string_view key, const FlagRow* row, const std::string& text,
                          const absl::Status& reason) {
  return InvalidKey(key, absl::StrCat("invalid value \"", text, "\": ", reason.message(),
                                      UnitAdvice(". ", row, text)));
}

std::vector<RightKey> RightKeys() {
  std::vector<RightKey> keys;
  for (const FlagRow& row : AllFlags()) {
    if (FlagOfKey(row.name) != nullptr) keys.push_back({row.name, row.name});
  }
  for (const NestedKey& nested : kNestedKeys) {
    keys.push_back({nested.key, nested.flag});
    const std::string_view group = nested.key.substr(0, nested.key.rfind('.'));
    keys.push_back({group, group});
  }
  keys.push_back({kClientNamesKey, "client-cert-allowed-cn"});
  return keys;
}

// The text that the flag would have; none: the default.
std::optional<std::string> TextOf(const FlagRow& row, const YamlValue& value) {
  const bool is_number = value.kind == YamlValue::Kind::kNumber && !value.plain.empty();
  switch (row.type) {
    case FlagType::kBool:
      return value.kind == YamlValue::Kind::kBool ? value.plain : value.text;
    case FlagType::kUint:
    case FlagType::kUint32:
    case FlagType::kInt:
      return is_number ? value.plain : value.text;
    case FlagType::kDuration:
      // A number is one of nanoseconds.
      if (is_number) return value.plain + "ns";
      return ParseInt(value.text).ok() ? value.text + "ns" : value.text;
    case FlagType::kUrls:
    case FlagType::kUrlsOrAll:
    case FlagType::kFeatureGates:
    case FlagType::kChoice:
      if (value.text.empty()) return std::nullopt;
      return value.text;
    case FlagType::kString:
    case FlagType::kChoices:
    case FlagType::kDropped:
      break;
  }
  if (value.text.empty() && row.name == "host-whitelist") return std::nullopt;
  return value.text;
}

class KeyReader {
 public:
  explicit KeyReader(ConfigFile* file) : file_(file) {}

  absl::Status ReadMap(const YamlValue& map, const std::string& prefix) {
    for (const std::string& name : map.replaced) repeated_.insert(prefix + name);
    for (const auto& [name, value] : map.entries) {
      ETCDD_RETURN_IF_ERROR(Read(prefix + name, value));
    }
    return absl::OkStatus();
  }

  // Once all keys are read: those with their present names count.
  absl::Status TakeOld() {
    for (const auto& [old, value] : old_) {
      const std::string name(old->name);
      if (value.kind == YamlValue::Kind::kList || value.kind == YamlValue::Kind::kMap) {
        return InvalidKey(name, "a single value is expected");
      }
      const FlagRow* const row = old->gate.empty() ? FindFlag(old->flag) : nullptr;
      std::string text = value.plain.empty() ? value.text : value.plain;
      if (row != nullptr) text = TextOf(*row, value).value_or("");
      const bool is_overruled = row != nullptr && file_->values.Given(row->name);
      const absl::Status status = TakeOldFlag(*old, text, &file_->values);
      if (!status.ok()) return InvalidValue(name, row, text, status);
      file_->lost_feature.Update(CheckNoFeatureIsLost(*old, text));
      if (is_overruled) {
        Warn(name, absl::StrCat("has no effect: the file also sets its successor, \"",
                                std::string(row->name), "\". Remove it"));
      } else {
        file_->warnings.push_back({OldFlagWarning(*old, name, text)});
      }
      if (row != nullptr) WarnOfNanoseconds(name, *row, text);
    }
    return absl::OkStatus();
  }

  // Once all values are known.
  void WarnOfIgnoredKeys(const YamlValue& later_document) {
    for (const std::string& key : repeated_) {
      if (!MayWarn()) break;
      Warn(key, "is given more than once, and only one value has an effect. Remove the others");
    }
    for (const auto& [key, value] : unknown_) WarnOfUnknown(key, *value);
    if (later_document.kind != YamlValue::Kind::kNull) {
      file_->warnings.push_back(
          {"config file: only its first YAML document has an effect. Remove each \"---\" or "
           "\"...\" between the keys"});
      WarnOfLater(later_document, "");
    }
    if (ignored_keys_ > kIgnoredKeysMax) {
      file_->warnings.push_back({"config file: more keys have no effect"});
    }
  }

 private:
  bool MayWarn() { return ++ignored_keys_ <= kIgnoredKeysMax; }

  void Warn(const std::string& key, const std::string& text, const std::string& open_port = "") {
    const std::string shown = key.substr(0, kShownKeyBytesMax);
    file_->warnings.push_back(
        {absl::StrCat("config file: the key \"", shown, "\" ", text, open_port),
         /*leaves_port_open=*/!open_port.empty()});
  }

  void WarnOfUnknown(const std::string& key, const YamlValue& value) {
    if (!MayWarn()) return;
    // Some flags, such as --version, have no key.
    const bool is_flag = FindFlag(key) != nullptr;
    const std::optional<RightKey> right = NearestKey(key, right_keys_);
    if (right.has_value() && (!is_flag || right->flag == key)) {
      Warn(key, absl::StrCat("has no effect. ", KeyAdvice(key, right->key)),
           OpenPort(right->flag, value));
    } else {
      Warn(key, "has no effect. Remove it");
    }
    if (right.has_value() && !IsGroup(right->key)) return;
    for (const auto& [name, below] : value.entries) {
      WarnOfUnknown(absl::StrCat(key.substr(0, kShownKeyBytesMax), ".", name), below);
    }
  }

  void WarnOfLater(const YamlValue& map, const std::string& prefix) {
    for (const auto& [name, value] : map.entries) {
      const std::string key = prefix + absl::AsciiStrToLower(name);
      if (IsGroup(key)) {
        WarnOfLater(value, key + ".");
      } else if (MayWarn()) {
        const FlagRow* const row = FlagOfKey(key);
        Warn(key, "has no effect. Move it into the first document.",
             row == nullptr ? "" : OpenPort(row->name, value));
      }
    }
  }

  // What follows when the key for `flag` was meant to ask for certificates, and no other one does.
  std::string OpenPort(std::string_view flag, const YamlValue& value) const {
    const std::string peer = flag.starts_with("peer-") ? "peer-" : "";
    const std::string auth = peer + "client-cert-auth";
    const std::string authority = peer + "trusted-ca-file";
    const bool asks = flag == auth ? value.plain == "true" || ParseBool(value.text).value_or(false)
                                   : flag == authority && !value.text.empty();
    if (!asks || file_->values.Bool(auth) || !file_->values.Text(authority).empty()) return "";
    return absl::StrCat(" Until then the ", peer.empty() ? "client" : "peer",
                        " port stays open to anyone without a certificate");
  }

  // etcd reads a number as nanoseconds, so it is no error; nobody means less than a millisecond.
  void WarnOfNanoseconds(const std::string& key, const FlagRow& row, const std::string& text) {
    if (row.type != FlagType::kDuration || !text.ends_with("ns")) return;
    const absl::Duration duration = ParseDuration(text).value_or(absl::ZeroDuration());
    if (duration <= absl::ZeroDuration() || duration >= absl::Milliseconds(1)) return;
    const std::string number = text.substr(0, text.size() - 2);
    Warn(key, absl::StrCat("means ", number, " nanoseconds", UnitAdvice(". ", &row, number)));
  }

  absl::Status Read(const std::string& written, const YamlValue& value) {
    // Go's JSON, in which etcd reads its file, does not mind the case.
    const std::string key = absl::AsciiStrToLower(written);
    const OldFlag* const old = FindOldFlag(key);
    const FlagRow* const row = FlagOfKey(key);
    if (old == nullptr && row == nullptr && !IsGroup(key) && key != kClientNamesKey) {
      unknown_.emplace_back(written, &value);
      return absl::OkStatus();
    }
    if (value.kind == YamlValue::Kind::kNull) return absl::OkStatus();
    if (!IsGroup(key) && !seen_.insert(key).second) repeated_.insert(key);
    if (IsGroup(key)) {
      if (value.kind == YamlValue::Kind::kMap) return ReadMap(value, key + ".");
      return InvalidKey(key, "keys below it are expected");
    }
    if (key == kClientNamesKey) {
      ETCDD_ASSIGN_OR_RETURN(file_->client_allowed_cns, Items(key, value));
      return absl::OkStatus();
    }
    if (old != nullptr) {
      old_.emplace_back(old, value);
      return absl::OkStatus();
    }
    return Set(key, *row, value);
  }

  absl::Status Set(const std::string& key, const FlagRow& row, const YamlValue& value) {
    std::optional<std::string> text;
    if (row.name == "v2-deprecation") {
      text = std::string(row.default_text);  // etcd looks at the flag's value, not at the key's
    } else if (value.kind == YamlValue::Kind::kList && IsList(row)) {
      ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> items, Items(key, value));
      if (items.empty()) return absl::OkStatus();
      text = absl::StrJoin(items, ",");
      if (static_cast<size_t>(std::count(text->begin(), text->end(), ',')) >= items.size()) {
        return InvalidKey(key, "an item of the list holds a comma, which is not supported");
      }
    } else if (value.kind == YamlValue::Kind::kList || value.kind == YamlValue::Kind::kMap) {
      return InvalidKey(key, "a single value is expected");
    } else {
      text = TextOf(row, value);
    }
    if (!text.has_value()) return absl::OkStatus();
    if (const absl::Status status = CheckText(row, *text); !status.ok()) {
      return InvalidValue(key, &row, *text, status);
    }
    WarnOfNanoseconds(key, row, *text);
    if (row.support == FlagSupport::kNoEffect) Warn(key, "has no effect in etcdd. Remove it");
    file_->values.Set(row, *text);
    return absl::OkStatus();
  }

  static bool IsList(const FlagRow& row) {
    return row.type == FlagType::kString || row.type == FlagType::kUrls ||
           row.type == FlagType::kFeatureGates;
  }

  static absl::StatusOr<std::vector<std::string>> Items(const std::string& key,
                                                        const YamlValue& value) {
    if (value.kind != YamlValue::Kind::kList) {
      return std::vector<std::string>(absl::StrSplit(value.text, ',', absl::SkipEmpty()));
    }
    std::vector<std::string> items;
    for (const YamlValue& item : value.items) {
      if (item.kind == YamlValue::Kind::kList || item.kind == YamlValue::Kind::kMap) {
        return InvalidKey(key, "an item of the list is no text");
      }
      items.push_back(item.text);
    }
    return items;
  }

  ConfigFile* const file_;
  std::vector<std::pair<const OldFlag*, YamlValue>> old_;
  const std::vector<RightKey> right_keys_ = RightKeys();
  std::set<std::string> seen_;
  std::set<std::string> repeated_;
  std::vector<std::pair<std::string, const YamlValue*>> unknown_;  // the document outlives this
  size_t ignored_keys_ = 0;
};

}  // namespace

const FlagRow* FlagOfKey(std::string_view key) {
  const auto* const nested = std::ranges::find(kNestedKeys, key, &NestedKey::key);
  if (nested != std::end(kNestedKeys)) return FindFlag(nested->flag);
  const bool is_nested = std::ranges::count(kNestedKeys, key, &NestedKey::flag) > 0;
  // etcd's sample file has the last one, with a value that the flag may not have.
  if (is_nested || key == "config-file" || key == "version" || key == "discovery-fallback") {
    return nullptr;
  }
  const FlagRow* const row = FindFlag(key);
  return row == nullptr || row->support == FlagSupport::kDropped ? nullptr : row;
}

absl::StatusOr<ConfigFile> ParseConfigFile(std::string_view text) {
  if (text.size() > kConfigFileBytesMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("config file: it is too long: at most ", kConfigFileBytesMax >> 20, " MiB"));
  }
  const absl::StatusOr<YamlFile> yaml = ParseYaml(text);
  if (!yaml.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("config file: ", yaml.status().message()));
  }
  const YamlValue& root = yaml->first;
  if (root.kind != YamlValue::Kind::kNull && root.kind != YamlValue::Kind::kMap) {
    return absl::InvalidArgumentError("config file: it holds no keys");
  }
  ConfigFile file;
  KeyReader reader(&file);
  ETCDD_RETURN_IF_ERROR(reader.ReadMap(root, ""));
  ETCDD_RETURN_IF_ERROR(reader.TakeOld());
  reader.WarnOfIgnoredKeys(yaml->later);
  return file;
}

absl::StatusOr<std::string> ReadSmallFile(const std::string& path) {
  std::FILE* const file = std::fopen(path.c_str(), "r");
  if (file == nullptr) {
    return absl::NotFoundError(absl::StrCat("open ", path, ": ",
                                            absl::AsciiStrToLower(std::strerror(errno))));
  }
  std::string text;
  char piece[4096];
  // A pipe or a device may have no end.
  while (text.size() <= kConfigFileBytesMax) {
    const size_t size = std::fread(piece, 1, sizeof piece, file);
    if (size == 0) break;
    text.append(piece, size);
  }
  const bool failed = std::ferror(file) != 0;
  std::fclose(file);
  if (failed) return absl::UnavailableError(absl::StrCat("read ", path, ": input/output error"));
  return text;
}

}  // namespace etcdd::cmd
