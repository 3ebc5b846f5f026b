#include "cmd/etcdd/secret_files.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/config_file.h"
#include "server/auth/password_hash.h"
#include "server/auth/token_options.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"
#include "server/base/text/utf8.h"
#include "server/config/peer_secrets.h"
#include "server/config/weak_secrets.h"

namespace etcdd::cmd {
namespace {

constexpr size_t kSecretBytesMin = 16;
constexpr size_t kSecretBytesMax = 4096;
constexpr char kPeerSecretSource[] = "--peer-tls-secret-file: ";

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

// Names what the file's author probably did not mean to be in the secret. Empty: there is nothing.
std::string UnintendedPartOf(const std::string& secret) {
  const std::vector<std::string> lines = absl::StrSplit(secret, absl::ByAnyChar("\r\n"));
  if (lines.size() > 1 && base::IsUtf8(secret) && std::ranges::any_of(lines, server::IsRuler))
    return "a ruler line";
  return base::InvisiblePartOf(secret);
}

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
  if (const std::string part = UnintendedPartOf(*text); !part.empty()) {
    notices->push_back(
        {base::LogLevel::kWarn,
         absl::StrCat(file.source, ": the secret includes ", part, ". ", file.remedy),
         {base::LogField("path", path)}});
  }
  return text;
}

absl::StatusOr<server::PeerSecretFile> ReadPeerSecretFile(const std::string& path) {
  const absl::StatusOr<std::string> text = ReadSmallFile(path);
  if (!text.ok()) return Invalid(absl::StrCat(kPeerSecretSource, text.status().message()));
  absl::StatusOr<server::PeerSecretFile> file = server::ParsePeerSecrets(*text);
  if (file.ok()) return file;
  return Invalid(absl::StrCat(kPeerSecretSource, path, ": ", file.status().message()));
}

// Empty for a pipe, which can be read only once, and on errors, which the key's user reports.
std::string PeekAtKey(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored) ? ReadSmallFile(path).value_or("") : "";
}

void WarnOfWeakSecrets(const server::Config& config, std::vector<Notice>* notices) {
  const auto check = [notices](const char* source, const std::string& secret, const char* remedy) {
    if (secret.empty() || !server::IsWeakSecret(secret)) return;
    notices->push_back(
        {base::LogLevel::kWarn,
         absl::StrCat(source, " is a weak secret. Generate one with `openssl rand -hex 32`, and ",
                      remedy),
         {}});
  };
  check(kJoinSecret.source, config.join_secret, "give it to all members");
  check("the initial root password", config.root_password,
        "set it with `etcdctl user passwd root`");
  check("--backup-key-file", PeekAtKey(config.backup.key_file),
        "use it with a new --backup-url. Keep the old key for the old backups");
  const auto jwt = auth::ParseTokenOptions(config.auth_token);
  if (jwt.ok() && jwt->sign_method.starts_with("HS")) {
    check("--auth-token priv-key", PeekAtKey(jwt->private_key_file), "give it to all members");
  }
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
    ETCDD_ASSIGN_OR_RETURN(server::PeerSecretFile file, ReadPeerSecretFile(path));
    config->peer_tls.secrets = std::move(file.secrets);
    for (const std::string& warning : file.warnings) {
      notices->push_back(
          {base::LogLevel::kWarn, kPeerSecretSource + warning, {base::LogField("path", path)}});
    }
  }
  config->root_password = root_password;
  if (!root_password_file.empty()) {
    ETCDD_ASSIGN_OR_RETURN(config->root_password,
                           ReadSecret(kRootSecret, root_password_file, notices));
  }
  WarnOfWeakSecrets(*config, notices);
  if (config->root_password.size() <= auth::kPasswordBytesMax) return absl::OkStatus();
  return Invalid(absl::StrCat(kRootPassword, " has more than ", auth::kPasswordBytesMax, " bytes"));
}

absl::StatusOr<std::string> ReadJoinSecret(const std::string& path) {
  std::vector<Notice> ignored;
  return ReadSecret(kJoinSecret, path, &ignored);
}

absl::StatusOr<std::vector<std::string>> ReadPeerSecrets(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(server::PeerSecretFile file, ReadPeerSecretFile(path));
  return std::move(file.secrets);
}

}  // namespace etcdd::cmd
