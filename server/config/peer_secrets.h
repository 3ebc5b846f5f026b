#pragma once

// The format of --peer-tls-secret-file: one or two secrets, each on its own line. Byte order marks,
// UTF-16, spaces around a line, empty lines and lines that begin with '#' are ignored, so members
// agree however their files were saved.
//
// Thread-safe: no state.

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::server {

// InvalidArgument names the line and the cause. It never quotes the file.
absl::StatusOr<std::vector<std::string>> ParsePeerSecrets(std::string_view text);

}  // namespace etcdd::server
