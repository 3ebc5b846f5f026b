#include "server/daemon/health/peer_port.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace etcdd::server {
namespace {

// A listener has an IP address, or else the name localhost.
bool IsLocal(const Url& url) {
  return url.IsUnix() || url.host == "localhost" || url.host == "::1" ||
         url.host.starts_with("127.");
}

bool AsksForCertificates(const TlsSettings& tls) {
  return tls.client_cert_auth || !tls.trusted_ca_file.empty();
}

bool ChecksNames(const TlsSettings& tls) {
  return !tls.allowed_cns.empty() || !tls.allowed_hostnames.empty();
}

// Which strangers the listener admits, and why. Empty: none.
std::string StrangersAt(const Url& url, const TlsSettings& tls) {
  if (!url.IsTls()) return "anyone, because it has no TLS";
  if (tls.auto_tls && !tls.HasCertificate()) return "anyone, because of --peer-auto-tls";
  if (!tls.secrets.empty()) return "";
  if (!AsksForCertificates(tls)) return "anyone, because --peer-trusted-ca-file is not set";
  if (!tls.trusted_ca_file.empty() || ChecksNames(tls)) return "";
  return "certificates of all the system's CAs, because --peer-trusted-ca-file is not set";
}

bool AdmitsClientCertificates(const Config& config, const SettingsFiles& files) {
  const auto of_clients = files.shared.find("--trusted-ca-file");
  const auto of_peers = files.shared.find("--peer-trusted-ca-file");
  return of_clients != files.shared.end() && of_peers != files.shared.end() &&
         of_clients->second == of_peers->second && !ChecksNames(config.peer_tls);
}

}  // namespace

PeerPortFindings CheckPeerPort(const Config& config, const SettingsFiles& files, bool has_users) {
  const TlsSettings& tls = config.peer_tls;
  const bool checks_clients = AsksForCertificates(config.client_tls) &&
                              std::ranges::any_of(config.listen_client_urls, &Url::IsTls);
  if (!has_users && !checks_clients && tls.secrets.empty() && !AsksForCertificates(tls)) return {};
  std::vector<std::string> local;
  std::vector<std::string> remote;
  for (const Url& url : config.listen_peer_urls) {
    const std::string strangers = StrangersAt(url, tls);
    if (strangers.empty()) continue;
    (IsLocal(url) ? local : remote)
        .push_back(absl::StrCat("it listens at ", url.ToString(), ", which admits ", strangers));
  }
  PeerPortFindings findings{absl::StrJoin(remote, "; "), {}};
  if (!local.empty()) {
    findings.notes.push_back(absl::StrCat(
        "Authentication is on, but the peer port is open to the machine's users. "
        "--peer-tls-secret-file closes it, with only https:// in --listen-peer-urls. At present ",
        absl::StrJoin(local, "; "), "."));
  }
  if (has_users && AdmitsClientCertificates(config, files)) {
    findings.notes.emplace_back(
        "Clients and peers have the same CA, so a client's certificate can open the peer port, "
        "where no permissions apply. Set --peer-cert-allowed-cn, or give the peers their own CA.");
  }
  return findings;
}

}  // namespace etcdd::server
