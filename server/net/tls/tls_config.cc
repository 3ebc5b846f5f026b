#include "server/net/tls/tls_config.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"

namespace etcdd::net {
namespace {

// Go's texts quote lists like this: ["a" "b"]. Requires: there is a name.
std::string Quoted(const std::vector<std::string>& names) {
  return absl::StrCat("[\"", absl::StrJoin(names, "\" \""), "\"]");
}

// The suites etcd knows: Go's. Those of TLS 1.3 have no second name, since they cannot be chosen;
// those that OpenSSL does not have any more, RC4 and 3DES, have "-".
struct Suite {
  absl::string_view iana;
  absl::string_view openssl;
  bool by_default;
};

constexpr Suite kSuites[] = {
    {"TLS_AES_128_GCM_SHA256", "", true},
    {"TLS_AES_256_GCM_SHA384", "", true},
    {"TLS_CHACHA20_POLY1305_SHA256", "", true},
    {"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256", true},
    {"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256", true},
    {"TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384", true},
    {"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384", true},
    {"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305", true},
    {"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305", true},
    {"TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA", true},
    {"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "ECDHE-RSA-AES128-SHA", true},
    {"TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA", true},
    {"TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", "ECDHE-RSA-AES256-SHA", true},
    {"TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256", "ECDHE-ECDSA-AES128-SHA256", false},
    {"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "ECDHE-RSA-AES128-SHA256", false},
    {"TLS_RSA_WITH_AES_128_GCM_SHA256", "AES128-GCM-SHA256", false},
    {"TLS_RSA_WITH_AES_256_GCM_SHA384", "AES256-GCM-SHA384", false},
    {"TLS_RSA_WITH_AES_128_CBC_SHA", "AES128-SHA", false},
    {"TLS_RSA_WITH_AES_256_CBC_SHA", "AES256-SHA", false},
    {"TLS_RSA_WITH_AES_128_CBC_SHA256", "AES128-SHA256", false},
    {"TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", "-", false},
    {"TLS_RSA_WITH_3DES_EDE_CBC_SHA", "-", false},
    {"TLS_ECDHE_ECDSA_WITH_RC4_128_SHA", "-", false},
    {"TLS_ECDHE_RSA_WITH_RC4_128_SHA", "-", false},
    {"TLS_RSA_WITH_RC4_128_SHA", "-", false},
};

const Suite* FindSuite(const std::string& name) {
  // Names that Go had before IANA's were complete.
  const bool short_name = name == "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" ||
                          name == "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
  const std::string iana = short_name ? name + "_SHA256" : name;
  const auto* const found = std::find_if(std::begin(kSuites), std::end(kSuites),
                                         [&](const Suite& suite) { return suite.iana == iana; });
  return found == std::end(kSuites) ? nullptr : found;
}

}  // namespace

absl::Status CheckTlsConfig(const TlsConfig& config, bool accepting) {
  if (config.secrets.empty() && (config.cert_file.empty() || config.key_file.empty()) &&
      (accepting || config.cert_file.empty() != config.key_file.empty())) {
    return absl::InvalidArgumentError(
        absl::StrCat("KeyFile and CertFile must both be present[key: ", config.key_file,
                     ", cert: ", config.cert_file, "]"));
  }
  if (config.client_cert_file.empty() != config.client_key_file.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat("ClientKeyFile and ClientCertFile must both be present or both absent: key: ",
                     config.client_key_file, ", cert: ", config.client_cert_file, "]"));
  }
  if (!config.allowed_cns.empty() && !config.allowed_hostnames.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "AllowedCNs and AllowedHostnames are mutually exclusive (cns=", Quoted(config.allowed_cns),
        ", hostnames=", Quoted(config.allowed_hostnames), ")"));
  }
  return ChooseCipherSuites(config.cipher_suites).status();
}

absl::StatusOr<TlsVersion> ParseTlsVersion(const std::string& text) {
  if (text.empty()) return TlsVersion::kDefault;
  if (text == "TLS1.2") return TlsVersion::k12;
  if (text == "TLS1.3") return TlsVersion::k13;
  return absl::InvalidArgumentError(
      absl::StrCat("unexpected TLS version \"", text, "\", must be one of: TLS1.2, TLS1.3"));
}

absl::StatusOr<CipherSuites> ChooseCipherSuites(const std::vector<std::string>& names) {
  CipherSuites result;
  std::vector<absl::string_view> chosen;
  if (names.empty()) {
    for (const Suite& suite : kSuites) {
      if (suite.by_default && !suite.openssl.empty()) chosen.push_back(suite.openssl);
    }
  }
  for (const std::string& name : names) {
    const Suite* const suite = FindSuite(name);
    if (suite == nullptr) {
      return absl::InvalidArgumentError(absl::StrCat("unexpected TLS cipher suite \"", name, "\""));
    }
    if (suite->openssl == "-") {
      result.missing.push_back(name);
    } else if (!suite->openssl.empty()) {
      chosen.push_back(suite->openssl);
    }
  }
  result.openssl = absl::StrJoin(chosen, ":");
  return result;
}

}  // namespace etcdd::net
