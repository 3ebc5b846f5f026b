#pragma once

// Reads the join secret, the peer secrets and the root password.
//
// Thread-safe: no state. The calls block.

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcdd/flag_values.h"
#include "cmd/etcdd/flags.h"
#include "server/config/config.h"

namespace etcdd::cmd {

// Bitnami's image has these two. They are no flags, and count beside a config file too.
inline constexpr char kRootPassword[] = "ETCD_ROOT_PASSWORD";
inline constexpr char kRootPasswordFile[] = "ETCD_ROOT_PASSWORD_FILE";

// Puts all secrets into `config`. The two texts are the values of the variables above.
absl::Status AddSecrets(const FlagValues& values, const std::string& root_password,
                        const std::string& root_password_file, server::Config* config,
                        std::vector<Notice>* notices);

// The secret in a --join-secret-file.
absl::StatusOr<std::string> ReadJoinSecret(const std::string& path);

// The secrets in a --peer-tls-secret-file. Errors name the flag, the file and the cause.
absl::StatusOr<std::vector<std::string>> ReadPeerSecrets(const std::string& path);

}  // namespace etcdd::cmd
