#pragma once

// PEM, the text form of certificates and keys, by the rules of Go's encoding/pem, as etcd reads it.
//
// A block counts when its BEGIN stands at the start of a line, its END line names the same label
// and nothing else, and all between them, lines of headers aside, is padded base64. Lines may be of
// any length, blank or indented, and end in CRLF. Text around blocks is skipped, and so is a block
// that breaks a rule: behind a byte order mark, for one.
//
// Thread-safe: no state.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace etcdd::base {

struct PemBlock {
  std::string label;  // "CERTIFICATE", "EC PRIVATE KEY"
  std::string bytes;
};

std::vector<PemBlock> DecodePem(std::string_view text);

// Standard base64 with padding, in which only the characters `skipped` are passed over.
std::optional<std::string> DecodePaddedBase64(std::string_view text, std::string_view skipped);

}  // namespace etcdd::base
