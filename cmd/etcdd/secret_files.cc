#include "cmd/etcdd/secret_files.h"

#include <algorithm>
#include <filesystem>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcdd/config_file.h"
#include "server/auth/password_hash.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"
#include "server/config/peer_secrets.h"

namespace etcdd::cmd {
namespace {

constexpr size_t kSecretBytesMin = 16;
constexpr size_t kSecretBytesMax = 4096;

struct SecretFile {
  const char* source;
  size_t bytes_min;
  size_t bytes_max;
  bool may_be_binary;
  const char* remedy;
};
constexpr SecretFile kJoinSecret{
    "--join-secret-file", kSecretBytesMin, kSecretBytesMax, true,
    "Give all members identical files, or save the file without that on all of them"};
constexpr SecretFile kRootSecret{
    kRootPasswordFile, 1, auth::kPasswordBytesMax, false,
    "A typed password does not match. Set another one with "
    "`etcdctl user passwd root`, as docs/security.md shows, and correct the file"};

// Final line ends do not count. Other invisible bytes stay in a secret that works with them.
absl::StatusOr<std::string> ReadSecret(const SecretFile& file, const std::string& path,
                                       std::vector<Notice>* notices) {
  absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) return Invalid(absl::StrCat(file.source, ": ", text.status().message()));
  text->erase(text->find_last_not_of("\r\n") + 1);
  const std::string name = absl::StrCat(file.source, ": ", path);
  const bool is_utf16 = base::IsUtf16(*text);
  if (text->size() > file.bytes_max || (is_utf16 && !file.may_be_binary)) {
    const size_t characters = (text->size() - 1) / 2;
    const auto zeros = static_cast<size_t>(std::ranges::count(*text, '\0'));
    *text = std::string(absl::StripAsciiWhitespace(base::WithoutByteOrderMark(*text)));
    if (is_utf16 && (zeros != characters || !std::ranges::all_of(*text, absl::ascii_isascii))) {
      return Invalid(name + " is UTF-16 with characters outside ASCII; save it as UTF-8");
    }
  }
  if (text->size() < file.bytes_min || text->size() > file.bytes_max) {
    return Invalid(
        absl::StrCat(name, " must hold ", file.bytes_min, " to ", file.bytes_max, " bytes"));
  }
  if (const std::string part = base::InvisiblePartOf(*text); !part.empty()) {
    notices->push_back(
        {base::LogLevel::kWarn,
         absl::StrCat(file.source, ": the secret includes ", part, ". ", file.remedy),
         {base::LogField("path", path)}});
  }
  return text;
}

// Empty for a pipe, which cannot be read again.
std::string RegularFileOf(const FlagValues& values, const char* flag) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(values.Text(flag), ignored) ? values.Text(flag) : "";
}

auto SecretFilesCheck(const FlagValues& values, const server::Config& config) {
  return [join_path = RegularFileOf(values, "join-secret-file"), join = config.join_secret,
          peer_path = RegularFileOf(values, "peer-tls-secret-file"),
          peer = config.peer_tls.secrets]() -> absl::Status {
    std::vector<Notice> ignored;
    if (!join_path.empty() && ReadSecret(kJoinSecret, join_path, &ignored).value_or("") != join) {
      return Invalid("--join-secret-file has changed, or cannot be read");
    }
    if (peer_path.empty()) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(const auto stored, ReadPeerSecrets(peer_path));
    if (std::ranges::find_first_of(stored, peer) != stored.end()) return absl::OkStatus();
    return Invalid("--peer-tls-secret-file has none of the secrets in use");
  };
}

}  // namespace

absl::Status AddSecrets(const FlagValues& values, const std::string& root_password,
                        const std::string& root_password_file, server::Config* config,
                        std::vector<Notice>* notices) {
  if (const std::string path = values.Text("join-secret-file"); !path.empty()) {
    ETCDD_ASSIGN_OR_RETURN(config->join_secret, ReadSecret(kJoinSecret, path, notices));
  }
  if (const std::string path = values.Text("peer-tls-secret-file"); !path.empty()) {
    for (const char* flag : {"peer-cert-file", "peer-key-file", "peer-client-cert-file",
                             "peer-client-key-file", "peer-trusted-ca-file", "peer-crl-file",
                             "peer-cert-allowed-cn", "peer-cert-allowed-hostname"}) {
      if (values.Text(flag).empty()) continue;
      return Invalid(absl::StrCat("--peer-tls-secret-file cannot be combined with --", flag,
                                  ". Use either the secret or your own peer certificates"));
    }
    ETCDD_ASSIGN_OR_RETURN(config->peer_tls.secrets, ReadPeerSecrets(path));
  }
  config->check_secret_files = SecretFilesCheck(values, *config);
  config->root_password = root_password;
  if (!root_password_file.empty()) {
    ETCDD_ASSIGN_OR_RETURN(config->root_password,
                           ReadSecret(kRootSecret, root_password_file, notices));
  }
  if (config->root_password.size() <= auth::kPasswordBytesMax) return absl::OkStatus();
  return Invalid(absl::StrCat(kRootPassword, " has more than ", auth::kPasswordBytesMax, " bytes"));
}

absl::StatusOr<std::vector<std::string>> ReadPeerSecrets(const std::string& path) {
  constexpr char kSource[] = "--peer-tls-secret-file: ";
  const absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) return Invalid(absl::StrCat(kSource, text.status().message()));
  absl::StatusOr<std::vector<std::string>> secrets = server::ParsePeerSecrets(*text);
  if (secrets.ok()) return secrets;
  return Invalid(absl::StrCat(kSource, path, ": ", secrets.status().message()));
}

}  // namespace etcdd::cmd
