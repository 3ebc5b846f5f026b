#pragma once

// etcd's --config-file: one YAML document (or JSON, which is YAML) in place of all flags and
// variables. Keys are the flags' names; those of TLS, discovery and socket options are nested, as
// in etcd's sample file. What comes out is what the same flags would have given.
//
// More is taken than etcd takes: durations also as "5s", numbers also in quotes, texts also
// without, lists also as one text with commas, and flags that have no key in etcd under their own
// names.
//
// Thread-safe: no state.

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcdd/flag_values.h"

namespace etcdd::cmd {

inline constexpr size_t kConfigFileBytesMax = 16 << 20;

struct ConfigFileWarning {
  std::string text;
  bool leaves_port_open = false;  // the key was meant to ask for certificates
};

struct ConfigFile {
  FlagValues values;
  // client-transport-security.allowed-cn, for which there is no flag.
  std::vector<std::string> client_allowed_cns;
  std::vector<ConfigFileWarning> warnings;
  absl::Status lost_feature;  // the first that CheckNoFeatureIsLost has found
};

// `text` is the file's content. Unknown and repeated keys and later documents are ignored, as etcd
// does. Each key without effect gets a warning. Empty values of most keys mean the default. Errors
// name the key.
absl::StatusOr<ConfigFile> ParseConfigFile(std::string_view text);

// The flag that a key sets, with dots between its levels ("client-transport-security.cert-file");
// null: none.
const FlagRow* FlagOfKey(std::string_view key);

// Reads a file or a pipe, and stops soon after kConfigFileBytesMax.
absl::StatusOr<std::string> ReadSmallFile(const std::string& path);

}  // namespace etcdd::cmd
