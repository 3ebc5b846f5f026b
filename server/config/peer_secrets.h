#pragma once

// The format of --peer-tls-secret-file: one or two secrets, each on its own line. Byte order marks,
// UTF-16, spaces around a line, empty lines and lines that begin with '#' are ignored, so members
// agree however their files were saved. Rulers are ignored too, unless the file has no other
// secret: a cluster of 1.1.0 may run on one.
//
// Thread-safe: no state.

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::server {

struct PeerSecretFile {
  std::vector<std::string> secrets;
  std::vector<std::string> warnings;  // each names a line, and does not quote it
};

// InvalidArgument names the line and the cause. It never quotes the file.
absl::StatusOr<PeerSecretFile> ParsePeerSecrets(std::string_view text);

}  // namespace etcdd::server
