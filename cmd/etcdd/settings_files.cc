#include "cmd/etcdd/settings_files.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcdd/config_file.h"
#include "cmd/etcdd/secret_files.h"
#include "server/auth/token_options.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/base/text/pem.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::cmd {
namespace {

using server::SettingsFiles;

// Empty unless `path` can be read a second time.
std::string IfRegularFile(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored) ? path : "";
}

std::string InAnyOrder(const std::vector<std::string>& items) {
  return absl::StrJoin(std::set<std::string>(items.begin(), items.end()), "\n");
}

// The PEM blocks of a file, or all its bytes if it has none.
absl::StatusOr<std::string> ReadKeysOrCertificates(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const std::string text, ReadSmallFile(path));
  std::vector<std::string> blocks;
  for (base::PemBlock& block : base::DecodePem(text)) blocks.push_back(std::move(block.bytes));
  return blocks.empty() ? text : InAnyOrder(blocks);
}

absl::StatusOr<std::string> ReadRevocations(const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const net::RevokedSerials serials,
                         net::LoadRevokedSerials(*base::NewPosixFileSystem(), path));
  return absl::StrJoin(serials, "\n");
}

class SettingsReader {
 public:
  SettingsReader(const std::string& config_path, FlagValues values, const server::Config& config)
      : values_(std::move(values)),
        config_path_(IfRegularFile(config_path)),
        client_allowed_cns_(config.client_tls.allowed_cns),
        join_path_(IfRegularFile(values_.Text("join-secret-file"))),
        join_secret_(config.join_secret),
        peer_path_(IfRegularFile(values_.Text("peer-tls-secret-file"))),
        peer_secrets_(config.peer_tls.secrets) {
    const auto jwt = auth::ParseTokenOptions(config.auth_token).value_or(auth::TokenOptions());
    for (const auto& [flag, path] : {std::pair("--auth-token pub-key", jwt.public_key_file),
                                     {"--auth-token priv-key", jwt.private_key_file}}) {
      const absl::StatusOr<std::string> key = ReadKeysOrCertificates(IfRegularFile(path));
      if (key.ok()) token_keys_.push_back({flag, path, *key});
    }
  }

  SettingsFiles operator()() const {
    SettingsFiles files;
    CheckConfigFile(&files);
    CheckJoinSecret(&files);
    CheckPeerSecrets(&files);
    CheckTokenKeys(&files);
    AddTrust(&files);
    return files;
  }

 private:
  struct TokenKey {
    std::string flag;
    std::string path;
    std::string in_use;
  };

  // Quotes no value and no error of the parser, which may hold a password.
  void CheckConfigFile(SettingsFiles* files) const {
    if (config_path_.empty()) return;
    const std::string name = "--config-file " + config_path_;
    const absl::StatusOr<std::string> text = ReadSmallFile(config_path_);
    if (!text.ok()) return files->changes.push_back(name + " cannot be read");
    const absl::StatusOr<ConfigFile> file = ParseConfigFile(*text);
    if (!file.ok()) return files->changes.push_back(name + " is invalid, so a restart would fail");
    std::vector<std::string> keys;
    for (const FlagRow& row : AllFlags()) {
      if (file->values.Text(row.name) != values_.Text(row.name)) keys.emplace_back(row.name);
    }
    if (file->client_allowed_cns != client_allowed_cns_) keys.emplace_back("allowed-cn");
    if (keys.empty()) return;
    files->changes.push_back(name + " has another value for " + absl::StrJoin(keys, ", "));
  }

  void CheckJoinSecret(SettingsFiles* files) const {
    if (join_path_.empty() || ReadJoinSecret(join_path_).value_or("") == join_secret_) return;
    files->secrets = Invalid("--join-secret-file has changed, or cannot be read");
    files->changes.emplace_back(files->secrets.message());
  }

  void CheckPeerSecrets(SettingsFiles* files) const {
    if (peer_secrets_.empty()) return;
    files->shared["--peer-tls-secret-file"] = InAnyOrder(peer_secrets_);
    if (peer_path_.empty()) return;
    const absl::StatusOr<std::vector<std::string>> stored = ReadPeerSecrets(peer_path_);
    if (!stored.ok()) {
      files->secrets.Update(stored.status());
      files->changes.emplace_back(stored.status().message());
      return;
    }
    if (InAnyOrder(*stored) == InAnyOrder(peer_secrets_)) return;
    const auto is_stored = [&stored](const std::string& secret) {
      return std::ranges::count(*stored, secret) > 0;
    };
    files->changes.push_back(
        absl::StrCat("--peer-tls-secret-file ", peer_path_,
                     std::ranges::all_of(peer_secrets_, is_stored)
                         ? " has a secret that the member has not loaded"
                         : " lacks a secret that still opens the member's peer port"));
    if (std::ranges::none_of(peer_secrets_, is_stored)) {
      files->secrets.Update(Invalid("--peer-tls-secret-file has none of the secrets in use"));
    }
  }

  void CheckTokenKeys(SettingsFiles* files) const {
    for (const TokenKey& key : token_keys_) {
      files->shared[key.flag] = key.in_use;
      if (ReadKeysOrCertificates(key.path).value_or("") == key.in_use) continue;
      files->changes.push_back(
          absl::StrCat(key.flag, " ", key.path, " has changed, or cannot be read"));
    }
  }

  // A listener reloads these files, and reports one that it cannot use.
  void AddTrust(SettingsFiles* files) const {
    for (const auto& [flag, read] : {std::pair("trusted-ca-file", &ReadKeysOrCertificates),
                                     {"peer-trusted-ca-file", &ReadKeysOrCertificates},
                                     {"client-crl-file", &ReadRevocations},
                                     {"peer-crl-file", &ReadRevocations}}) {
      const std::string path = IfRegularFile(values_.Text(flag));
      if (path.empty()) continue;
      const absl::StatusOr<std::string> content = read(path);
      if (content.ok()) files->shared[absl::StrCat("--", flag)] = *content;
    }
  }

  FlagValues values_;
  std::string config_path_;
  std::vector<std::string> client_allowed_cns_;
  std::string join_path_;
  std::string join_secret_;
  std::string peer_path_;
  std::vector<std::string> peer_secrets_;
  std::vector<TokenKey> token_keys_;
};

}  // namespace

std::function<SettingsFiles()> SettingsFilesReader(const std::string& config_path,
                                                   const FlagValues& values,
                                                   const server::Config& config) {
  return SettingsReader(config_path, values, config);
}

}  // namespace etcdd::cmd
