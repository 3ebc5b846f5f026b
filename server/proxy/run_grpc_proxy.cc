#include "server/proxy/run_grpc_proxy.h"

#include <unistd.h>

#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/base/metrics.h"
#include "server/base/status_macros.h"
#include "server/discovery/dns_resolver.h"
#include "server/net/front_door.h"
#include "server/net/health_service.h"
#include "server/net/tls/certificate_names.h"
#include "server/net/tls/self_signed.h"
#include "server/net/tls/tls_context.h"
#include "server/net/tls/tls_files.h"
#include "server/net/tls/tls_stream.h"
#include "server/os/process_metrics.h"
#include "server/proxy/endpoint_sync.h"
#include "server/proxy/grpc_proxy.h"
#include "server/proxy/member_names.h"
#include "server/proxy/pages.h"
#include "server/proxy/process.h"
#include "server/proxy/upstream.h"

namespace etcdd::proxy {
namespace {

// Running requests get so long at the end.
constexpr absl::Duration kDrainMax = absl::Seconds(5);

absl::Status CheckCommand(const GrpcProxyCommand& command) {
  if (!command.resolver_prefix.empty() && command.resolver_seconds < 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid resolver-ttl ", command.resolver_seconds));
  }
  if (command.resolver_prefix.empty() && command.resolver_seconds > 0) {
    return absl::InvalidArgumentError("invalid resolver-prefix \"\"");
  }
  if (!command.resolver_prefix.empty() && command.advertised.empty()) {
    return absl::InvalidArgumentError("invalid advertise-client-url \"\"");
  }
  const bool checks_clients = !command.trusted_ca_file.empty() || !command.crl_file.empty();
  if (checks_clients && command.cert_file.empty() && !command.auto_tls) {
    return absl::InvalidArgumentError(
        "--trusted-ca-file and --client-crl-file need TLS: add --cert-file and --key-file, or "
        "--auto-tls");
  }
  if (command.auto_tls && command.self_signed_years == 0) {
    return absl::InvalidArgumentError(
        "selfSignedCertValidity is invalid,it should be greater than 0");
  }
  return absl::OkStatus();
}

std::string HostName() {
  char name[256] = {};
  return ::gethostname(name, sizeof name - 1) == 0 ? name : "";
}

// --- towards clients

// Kubernetes knows this text, and then tries to store the object without its managedFields.
absl::Status TooLargeToSend(size_t size, size_t size_max) {
  return absl::ResourceExhaustedError(
      absl::StrCat("trying to send message larger than max (", size, " vs. ", size_max, ")"));
}

// Null without TLS.
absl::StatusOr<std::unique_ptr<net::TlsServerContext>> ListenerTls(base::FileSystem* files,
                                                                   const GrpcProxyCommand& command,
                                                                   absl::Time now) {
  net::TlsConfig tls;
  tls.cert_file = command.cert_file;
  tls.key_file = command.key_file;
  const auto min_version = net::ParseTlsVersion(command.tls_min_version);
  if (!min_version.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("tls-min-version is invalid: ", min_version.status().message()));
  }
  const auto max_version = net::ParseTlsVersion(command.tls_max_version);
  if (!max_version.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("tls-max-version is invalid: ", max_version.status().message()));
  }
  if (tls.cert_file.empty() && tls.key_file.empty()) {
    if (!command.auto_tls) return nullptr;
    ETCDD_ASSIGN_OR_RETURN(
        const net::SelfSignedFiles made,
        net::EnsureSelfSigned(*files, command.data_dir + "/fixtures/proxy",
                              {command.listen_address}, command.self_signed_years, now));
    tls.cert_file = made.cert_file;
    tls.key_file = made.key_file;
  }
  tls.trusted_ca_file = command.trusted_ca_file;
  tls.crl_file = command.crl_file;
  tls.cipher_suites = command.cipher_suites;
  tls.min_version = *min_version;
  tls.max_version = *max_version;
  tls.alpn_protocols = {"h2", "http/1.1"};
  ETCDD_LOG(kInfo, "gRPC proxy server TLS",
            {{"tls-info", absl::StrCat("cert = ", tls.cert_file, ", key = ", tls.key_file,
                                       ", trusted-ca = ", tls.trusted_ca_file,
                                       ", crl-file = ", tls.crl_file)}});
  return net::TlsServerContext::Create(files, std::move(tls));
}

// --- towards the members

bool WantsMemberTls(const GrpcProxyCommand& command) {
  return command.skip_verify || !command.member_cert_file.empty() ||
         !command.member_key_file.empty() || !command.member_ca_file.empty();
}

absl::StatusOr<std::unique_ptr<net::TlsClientContext>> MemberTls(base::FileSystem* files,
                                                                 const GrpcProxyCommand& command,
                                                                 const char* protocol) {
  if (!command.member_cert_file.empty()) {
    // Members take the name in a certificate for a user, and all clients would be that one.
    ETCDD_ASSIGN_OR_RETURN(
        const net::CertificateAndKey own,
        net::LoadCertificateAndKey(*files, command.member_cert_file, command.member_key_file));
    const std::string name = net::CommonName(own.leaf.get());
    if (!name.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("cert has non empty Common Name (", name, "): ", command.member_cert_file));
    }
  }
  net::TlsConfig tls;
  tls.cert_file = command.member_cert_file;
  tls.key_file = command.member_key_file;
  tls.trusted_ca_file = command.member_ca_file;
  tls.skip_server_verification = command.skip_verify;
  tls.alpn_protocols = {protocol};
  return net::TlsClientContext::Create(files, std::move(tls));
}

absl::StatusOr<std::vector<net::DialTarget>> FindMembers(const GrpcProxyCommand& command) {
  std::vector<std::string> urls = command.endpoints;
  if (!command.srv.domain.empty()) {
    const auto resolver = discovery::NewDnsResolver();
    const auto clock = base::NewSystemClock();
    ETCDD_ASSIGN_OR_RETURN(const auto found, AskSrv(*resolver, command.srv, *clock));
    urls.clear();
    for (const SrvEndpoint& each : found) urls.push_back(each.url());
  }
  if (urls.empty()) return absl::InvalidArgumentError("no endpoints found");
  std::vector<net::DialTarget> targets;
  for (const std::string& url : urls) {
    const char* const scheme = absl::StrContains(url, "://") ? ""
                               : WantsMemberTls(command)     ? "https://"
                                                             : "http://";
    // For gRPC, an endpoint without a host is on this machine.
    const std::string whole = absl::StrReplaceAll(scheme + url, {{"://:", "://localhost:"}});
    ETCDD_ASSIGN_OR_RETURN(net::DialTarget target, net::ParseDialUrl(whole));
    targets.push_back(std::move(target));
  }
  return targets;
}

Upstream::Options UpstreamOptions(const GrpcProxyCommand& command,
                                  std::vector<net::DialTarget> members) {
  Upstream::Options options;
  options.endpoints = std::move(members);
  if (command.received_bytes_max > 0) {
    options.link.message_bytes_max = static_cast<size_t>(command.received_bytes_max);
  }
  if (command.ping_after > absl::ZeroDuration()) options.link.ping_after = command.ping_after;
  options.link.ping_wait_max = command.ping_wait_max;
  options.link.ping_without_requests = command.ping_without_requests;
  return options;
}

}  // namespace

absl::Status RunGrpcProxy(const GrpcProxyCommand& command) {
  ETCDD_RETURN_IF_ERROR(CheckCommand(command));
  const auto files = base::NewPosixFileSystem();
  ETCDD_ASSIGN_OR_RETURN(const auto member_tls, MemberTls(files.get(), command, "h2"));
  ETCDD_ASSIGN_OR_RETURN(const auto page_tls, MemberTls(files.get(), command, "http/1.1"));
  const auto with = [](net::TlsClientContext* tls) {
    return [tls](int fd, const net::DialTarget& target) {
      return net::NewTlsClientStream(fd, tls, target.host);
    };
  };
  Process process(with(member_tls.get()));
  net::Dialer page_dialer = process.MakeDialer(with(page_tls.get()));
  ETCDD_ASSIGN_OR_RETURN(const auto listener_tls,
                         ListenerTls(files.get(), command, process.clock().Wall()));
  ETCDD_ASSIGN_OR_RETURN(auto members, Process::Await<std::vector<net::DialTarget>>(
                                           [command] { return FindMembers(command); }));

  base::Metrics metrics;
  os::AddProcessMetrics(&metrics);
  Upstream upstream(&process.dialer(), UpstreamOptions(command, std::move(members)));
  std::optional<EndpointSync> sync;
  if (command.sync_interval > absl::ZeroDuration()) {
    sync.emplace(&upstream, command.sync_interval);
  }
  const KeySpace space(command.key_prefix);
  std::unique_ptr<MemberNames> names;
  if (!command.advertised.empty()) {
    names = std::make_unique<MemberNames>(
        &upstream, &space,
        MemberNamesOptions{command.advertised, command.resolver_prefix, command.resolver_seconds,
                           HostName()});
  }
  GrpcProxy proxy(&upstream, &space, names.get(), &metrics,
                  {command.ordered_reads, command.log_requests});
  net::HealthService health(&proxy);
  health.SetServing(true);
  Pages pages(&upstream, &page_dialer, &metrics);
  net::Http1Handler serve_page = [&pages](auto exchange) { pages.Serve(std::move(exchange)); };

  net::FrontDoorOptions options;
  options.http2.dispatcher = &health;
  if (command.sent_bytes_max > 0) {
    options.http2.message_bytes_max = static_cast<size_t>(command.sent_bytes_max);
    options.http2.too_large_error = TooLargeToSend;
  }
  options.http2.streams_max = command.streams_max;
  options.http2.ping_interval_min = command.ping_interval_min;
  options.http2.keepalive_interval = command.keepalive_interval;
  options.http2.keepalive_timeout = command.keepalive_timeout;
  options.http1.handler = &serve_page;
  ETCDD_ASSIGN_OR_RETURN(options.connections_max, process.ConnectionsMax());
  net::FrontDoor door(&process.loop(), options);
  net::ListenOptions listen;
  listen.tls = listener_tls.get();
  const char* const scheme = listener_tls != nullptr ? "https://" : "http://";
  ETCDD_RETURN_IF_ERROR(door.Listen(scheme + command.listen_address, listen));
  ETCDD_LOG(kInfo, "listening for gRPC proxy client requests",
            {{"address", command.listen_address}});
  if (!command.metrics_address.empty()) {
    listen.grpc = false;
    ETCDD_RETURN_IF_ERROR(door.Listen(command.metrics_address, listen));
    ETCDD_LOG(kInfo, "gRPC proxy listening for metrics", {{"address", command.metrics_address}});
  }
  ETCDD_LOG(kInfo, "started gRPC proxy", {{"address", command.listen_address}});
  process.NotifyReady();
  process.Run([&](auto drained) {
    health.SetServing(false);
    door.Drain(kDrainMax, std::move(drained));
  });
  return absl::OkStatus();
}

}  // namespace etcdd::proxy
