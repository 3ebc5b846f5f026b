#include "server/config/peer_secrets.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/base/text/typed_text.h"

namespace etcdd::server {
namespace {

// Any caller gets a member's certificate, and can test guesses against it offline.
constexpr size_t kSecretBytesMin = 32;
constexpr size_t kSecretsMax = 2;
constexpr size_t kFileBytesMax = 16 << 10;

template <typename... Args>
absl::Status BadSecretFile(const Args&... cause) {
  return absl::InvalidArgumentError(
      absl::StrCat(cause..., ". The file needs one or two secrets, each on its own line. ",
                   "Generate one with `openssl rand -hex 32`"));
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ParsePeerSecrets(std::string_view text) {
  if (text.size() > kFileBytesMax)
    return BadSecretFile("it has more than ", kFileBytesMax, " bytes");
  const std::string lines =
      absl::StrReplaceAll(base::WithoutByteOrderMark(text), {{"\r\n", "\n"}, {"\r", "\n"}});
  std::vector<std::string> secrets;
  int number = 0;
  for (const absl::string_view raw : absl::StrSplit(lines, '\n')) {
    ++number;
    // `cat old new` leaves the second file's mark in the middle.
    std::string line = base::WithoutByteOrderMark({raw.data(), raw.size()});
    absl::StripAsciiWhitespace(&line);
    if (line.empty() || line.starts_with('#')) continue;
    if (!std::ranges::all_of(line, absl::ascii_isprint)) {
      return BadSecretFile("line ", number,
                           " has binary data or a character outside printable ASCII");
    }
    // Either secret admits a caller, so a title must not count as one.
    if (line.find(' ') != std::string::npos) {
      return BadSecretFile("line ", number, " contains a space, and a comment must begin with #");
    }
    if (line.size() < kSecretBytesMin) {
      return BadSecretFile("line ", number, " has ", line.size(),
                           " bytes, and a secret needs at least ", kSecretBytesMin, " bytes");
    }
    if (secrets.size() == kSecretsMax) return BadSecretFile("line ", number, " is a third secret");
    secrets.push_back(line);
  }
  if (secrets.empty()) return BadSecretFile("it is empty, or all its lines begin with #");
  return secrets;
}

}  // namespace etcdd::server
