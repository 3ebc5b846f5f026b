#include "cmd/etcdd/proxy_commands.h"

#include <cstdio>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcdd/command_flags.h"
#include "server/base/log.h"
#include "server/base/log/journal.h"
#include "server/base/log/log_queue.h"
#include "server/proxy/run_gateway.h"
#include "server/proxy/run_grpc_proxy.h"

namespace etcdd::cmd {
namespace {

CommandFlags GatewayFlags(proxy::GatewayCommand& to) {
  return CommandFlags({
      {"discovery-srv", &to.srv.domain, "", "DNS domain whose SRV records list the members"},
      {"discovery-srv-name", &to.srv.service_name, "", "suffix of the SRV service name"},
      {"endpoints", &to.endpoints, "127.0.0.1:2379", "comma-separated member endpoints"},
      {"insecure-discovery", &to.srv.insecure, "false", "also accept SRV records without TLS"},
      {"listen-addr", &to.listen_address, "127.0.0.1:23790", "address to listen on"},
      {"retry-delay", &to.retry_delay, "1m0s",
       "time before an unreachable member is tried again; 0: 5m"},
      {"trusted-ca-file", &to.srv.trusted_ca_file, "",
       "CA file for verifying the members found by SRV records"},
  });
}

absl::Status StartGateway(proxy::GatewayCommand command) {
  if (command.retry_delay <= absl::ZeroDuration()) command.retry_delay = absl::Minutes(5);
  return proxy::RunGateway(command);
}

// With the flags that the proxy itself does not look at.
struct GrpcProxyLine : proxy::GrpcProxyCommand {
  bool debug = false;
  bool pprof = false;
  std::string leasing_prefix;
};

CommandFlags GrpcProxyFlags(GrpcProxyLine& to) {
  return CommandFlags({
      {"advertise-client-url", &to.advertised, "127.0.0.1:23790",
       "address to return to clients in the member list; empty: the members' own URLs"},
      {"auto-tls", &to.auto_tls, "false", "serve TLS with a generated, self-signed certificate"},
      {"cacert", &to.member_ca_file, "", "CA file for verifying the members"},
      {"cert", &to.member_cert_file, "",
       "client certificate file for connections to members; must have no Common Name"},
      {"cert-file", &to.cert_file, "", "TLS certificate file to present to clients"},
      {"client-crl-file", &to.crl_file, "", "certificate revocation list (CRL) for clients"},
      {"data-dir", &to.data_dir, "default.proxy", "directory for the --auto-tls certificate"},
      {"debug", &to.debug, "false", "enable debug logging"},
      {"dial-keepalive-time", &to.ping_after, "0s",
       "idle time after which the proxy sends a keepalive ping to a member; 0: never"},
      {"dial-keepalive-timeout", &to.ping_wait_max, "20s",
       "timeout for a member's reply to a keepalive ping"},
      {"discovery-srv", &to.srv.domain, "", "DNS domain whose SRV records list the members"},
      {"discovery-srv-name", &to.srv.service_name, "", "suffix of the SRV service name"},
      {"enable-pprof", &to.pprof, "false", "no effect: etcdd has no Go profiles"},
      {"endpoints", &to.endpoints, "127.0.0.1:2379", "comma-separated member endpoints"},
      {"endpoints-auto-sync-interval", &to.sync_interval, "0s",
       "time between updates of the endpoints from the member list; 0: never"},
      {"experimental-enable-grpc-logging", &to.log_requests, "false", "log every unary request"},
      {"experimental-leasing-prefix", &to.leasing_prefix, "",
       "not supported: the proxy does not start if this is set"},
      {"experimental-serializable-ordering", &to.ordered_reads, "false",
       "never let a serializable read return an older revision than an earlier one"},
      {"grpc-keepalive-interval", &to.keepalive_interval, "2h0m0s",
       "idle time after which the proxy sends a keepalive ping to a client; 0: never"},
      {"grpc-keepalive-min-time", &to.ping_interval_min, "5s",
       "minimum time between a client's keepalive pings"},
      {"grpc-keepalive-timeout", &to.keepalive_timeout, "20s",
       "timeout for a client's reply to a keepalive ping"},
      {"insecure-discovery", &to.srv.insecure, "false", "also accept SRV records without TLS"},
      {"insecure-skip-tls-verify", &to.skip_verify, "false",
       "do not verify the members' certificates; for testing only"},
      {"key", &to.member_key_file, "", "private key file for --cert"},
      {"key-file", &to.key_file, "", "private key file for --cert-file"},
      {"listen-addr", &to.listen_address, "127.0.0.1:23790", "address to listen on"},
      {"listen-cipher-suites", &to.cipher_suites, "", "TLS 1.2 cipher suites for clients"},
      {"max-concurrent-streams", &to.streams_max, "4294967295",
       "maximum number of concurrent HTTP/2 streams on one client connection"},
      {"max-recv-bytes", &to.received_bytes_max, "2147483647",
       "maximum size of a member's response, in bytes"},
      {"max-send-bytes", &to.sent_bytes_max, "1572864",
       "maximum size of a client request, in bytes"},
      {"metrics-addr", &to.metrics_address, "", "additional URL for /metrics and /health"},
      {"namespace", &to.key_prefix, "", "prefix to add to all keys; clients do not see it"},
      {"permit-without-stream", &to.ping_without_requests, "false",
       "send keepalive pings to members even with no request in flight"},
      {"resolver-prefix", &to.resolver_prefix, "",
       "key prefix under which proxies register, to appear in each other's member list"},
      {"resolver-ttl", &to.resolver_seconds, "0", "TTL of the proxy's registration, in seconds"},
      {"self-signed-cert-validity", &to.self_signed_years, "1",
       "validity of the --auto-tls certificate, in years"},
      {"tls-max-version", &to.tls_max_version, "",
       "maximum TLS version for clients; empty: the highest supported"},
      {"tls-min-version", &to.tls_min_version, "TLS1.2", "minimum TLS version for clients"},
      {"trusted-ca-file", &to.trusted_ca_file, "",
       "CA file for verifying clients; if set, clients must present a certificate"},
  });
}

absl::Status StartGrpcProxy(GrpcProxyLine command) {
  if (!command.leasing_prefix.empty()) {
    return absl::InvalidArgumentError(
        "--experimental-leasing-prefix is not supported: without it, reads ask the members");
  }
  if (command.debug) base::SetLogLevel(base::LogLevel::kDebug);
  command.srv.trusted_ca_file = command.member_ca_file;
  return proxy::RunGrpcProxy(command);
}

std::string CommandHelp(const std::string& name, const char* start_help) {
  return absl::StrCat(name, " commands\n\nUsage:\n  etcdd ", name,
                      " [command]\n\nAvailable Commands:\n  start       ", start_help,
                      "\n\nFlags:\n  -h, --help   help for ", name, "\n\nUse \"etcdd ", name,
                      " [command] --help\" for more information about a command.\n");
}

std::string StartUsage(const std::string& name, const CommandFlags& flags) {
  return absl::StrCat("Usage:\n  etcdd ", name, " start [flags]\n\nFlags:\n", flags.Help());
}

// `start` is called once `flags` have written their values.
int ParseAndStart(const std::vector<std::string>& arguments, const char* start_help,
                  CommandFlags flags, absl::FunctionRef<absl::Status()> start) {
  const std::string& name = arguments[1];
  const absl::Status parsed = flags.Parse(absl::MakeSpan(arguments).subspan(2));
  if (!parsed.ok()) {
    base::PrintError(absl::StrCat("Error: ", parsed.message(), "\n"));
    std::fprintf(stderr, "%s\n", StartUsage(name, flags).c_str());
    return 1;
  }
  if (flags.first_word() != "start") {
    std::fputs(CommandHelp(name, start_help).c_str(), stdout);
    return 0;
  }
  if (flags.help_wanted()) {
    std::fprintf(stdout, "%s\n\n%s", start_help, StartUsage(name, flags).c_str());
    return 0;
  }
  base::StartLogQueues();
  ETCDD_LOG(kInfo, "Running: ", {{"args", arguments}});
  const absl::Status started = start();
  if (started.ok() || absl::IsCancelled(started)) return 0;
  if (base::FlushLog()) base::PrintError(absl::StrCat(started.message(), "\n"));
  return 1;
}

}  // namespace

bool IsProxyCommand(const std::vector<std::string>& arguments) {
  return arguments.size() >= 2 && (arguments[1] == "gateway" || arguments[1] == "grpc-proxy");
}

int RunProxyCommand(const std::vector<std::string>& arguments) {
  if (arguments[1] == "gateway") {
    proxy::GatewayCommand command;
    return ParseAndStart(arguments, "start the TCP gateway", GatewayFlags(command),
                         [&command] { return StartGateway(command); });
  }
  GrpcProxyLine command;
  return ParseAndStart(arguments, "start the gRPC proxy", GrpcProxyFlags(command),
                       [&command] { return StartGrpcProxy(command); });
}

}  // namespace etcdd::cmd
