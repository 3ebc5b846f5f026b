#include "server/config/peer_secrets.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/base/text/typed_text.h"
#include "server/config/weak_secrets.h"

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

struct SecretLine {
  int number;
  std::string text;
};

// All lines but empty ones and comments.
std::vector<SecretLine> SecretLines(std::string_view text) {
  const std::string plain =
      absl::StrReplaceAll(base::WithoutByteOrderMark(text), {{"\r\n", "\n"}, {"\r", "\n"}});
  std::vector<SecretLine> lines;
  int number = 0;
  for (const absl::string_view raw : absl::StrSplit(plain, '\n')) {
    ++number;
    // `cat old new` leaves the second file's mark in the middle.
    std::string line = base::WithoutByteOrderMark({raw.data(), raw.size()});
    absl::StripAsciiWhitespace(&line);
    if (!line.empty() && !line.starts_with('#')) lines.push_back({number, std::move(line)});
  }
  return lines;
}

absl::Status CheckSecretLine(const SecretLine& line) {
  if (!std::ranges::all_of(line.text, absl::ascii_isprint)) {
    return BadSecretFile("line ", line.number,
                         " has binary data or a character outside printable ASCII");
  }
  // Either secret admits a caller, so a title must not count as one.
  if (line.text.find(' ') != std::string::npos) {
    return BadSecretFile("line ", line.number,
                         " contains a space, and a comment must begin with #");
  }
  if (line.text.size() < kSecretBytesMin) {
    return BadSecretFile("line ", line.number, " has ", line.text.size(),
                         " bytes, and a secret needs at least ", kSecretBytesMin, " bytes");
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<PeerSecretFile> ParsePeerSecrets(std::string_view text) {
  if (text.size() > kFileBytesMax)
    return BadSecretFile("it has more than ", kFileBytesMax, " bytes");
  const std::vector<SecretLine> lines = SecretLines(text);
  if (lines.empty()) return BadSecretFile("it is empty, or all its lines begin with #");
  const bool has_only_rulers = std::ranges::all_of(lines, IsRuler, &SecretLine::text);
  PeerSecretFile file;
  for (const SecretLine& line : lines) {
    absl::Status valid = CheckSecretLine(line);
    if (!has_only_rulers && IsRuler(line.text)) {
      if (!valid.ok()) continue;
      file.warnings.push_back(absl::StrCat(
          "line ", line.number,
          " is a ruler and is ignored, but etcdd 1.1.0 accepts it as a secret. Delete the line"));
      continue;
    }
    if (!valid.ok()) return valid;
    if (file.secrets.size() == kSecretsMax)
      return BadSecretFile("line ", line.number, " is a third secret");
    file.secrets.push_back(line.text);
    if (!IsWeakSecret(line.text)) continue;
    file.warnings.push_back(absl::StrCat(
        "line ", line.number,
        " is a weak secret, and whoever guesses it can read and change all data. If it is a title, "
        "begin it with #. Otherwise rotate to one from `openssl rand -hex 32`, as docs/security.md "
        "shows"));
  }
  return file;
}

}  // namespace etcdd::server
