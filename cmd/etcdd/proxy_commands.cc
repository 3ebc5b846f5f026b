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
      {"discovery-srv", &to.srv.domain, "", "DNS domain whose SRV records name the members"},
      {"discovery-srv-name", &to.srv.service_name, "",
       "suffix of the service names to ask the DNS for"},
      {"endpoints", &to.endpoints, "127.0.0.1:2379",
       "addresses of the members, separated by commas"},
      {"insecure-discovery", &to.srv.insecure, "false", "take SRV records of members without TLS"},
      {"listen-addr", &to.listen_address, "127.0.0.1:23790", "address to listen on"},
      {"retry-delay", &to.retry_delay, "1m0s",
       "time until a member that could not be reached is tried again; 0: five minutes"},
      {"trusted-ca-file", &to.srv.trusted_ca_file, "",
       "CA certificates that sign the certificates of members found by SRV records"},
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
       "address that clients are told when they ask for the members; empty: those of the members"},
      {"auto-tls", &to.auto_tls, "false",
       "serve TLS with a certificate that the proxy makes itself"},
      {"cacert", &to.member_ca_file, "", "CA certificates that sign member certificates"},
      {"cert", &to.member_cert_file, "",
       "certificate to show to members; must have no common name"},
      {"cert-file", &to.cert_file, "", "certificate to show to clients"},
      {"client-crl-file", &to.crl_file, "", "revoked client certificates"},
      {"data-dir", &to.data_dir, "default.proxy", "folder for the certificate of --auto-tls"},
      {"debug", &to.debug, "false", "log at level debug"},
      {"dial-keepalive-time", &to.ping_after, "0s",
       "time without traffic after which a member is pinged; 0: never"},
      {"dial-keepalive-timeout", &to.ping_wait_max, "20s",
       "time to wait for a member to answer a ping"},
      {"discovery-srv", &to.srv.domain, "", "DNS domain whose SRV records name the members"},
      {"discovery-srv-name", &to.srv.service_name, "",
       "suffix of the service names to ask the DNS for"},
      {"enable-pprof", &to.pprof, "false", "no effect: etcdd has no Go profiles"},
      {"endpoints", &to.endpoints, "127.0.0.1:2379",
       "addresses of the members, separated by commas"},
      {"endpoints-auto-sync-interval", &to.sync_interval, "0s",
       "interval at which the members are asked for their addresses; 0: never"},
      {"experimental-enable-grpc-logging", &to.log_requests, "false", "log every unary request"},
      {"experimental-leasing-prefix", &to.leasing_prefix, "",
       "not supported: keys below which etcd's proxies note which of them owns a key"},
      {"experimental-serializable-ordering", &to.ordered_reads, "false",
       "serializable reads never go back to an earlier revision"},
      {"grpc-keepalive-interval", &to.keepalive_interval, "2h0m0s",
       "time without traffic after which a client is pinged; 0: never"},
      {"grpc-keepalive-min-time", &to.ping_interval_min, "5s",
       "shortest interval between pings of a client"},
      {"grpc-keepalive-timeout", &to.keepalive_timeout, "20s",
       "time to wait for a client to answer a ping"},
      {"insecure-discovery", &to.srv.insecure, "false", "take SRV records of members without TLS"},
      {"insecure-skip-tls-verify", &to.skip_verify, "false",
       "do not verify the certificates of members; for tests only"},
      {"key", &to.member_key_file, "", "key of --cert"},
      {"key-file", &to.key_file, "", "key of --cert-file"},
      {"listen-addr", &to.listen_address, "127.0.0.1:23790", "address to listen on"},
      {"listen-cipher-suites", &to.cipher_suites, "", "TLS 1.2 cipher suites for clients"},
      {"max-concurrent-streams", &to.streams_max, "4294967295",
       "requests that a client may have open on a connection"},
      {"max-recv-bytes", &to.received_bytes_max, "2147483647",
       "longest reply of a member, in bytes"},
      {"max-send-bytes", &to.sent_bytes_max, "1572864", "longest request of a client, in bytes"},
      {"metrics-addr", &to.metrics_address, "", "URL to listen on for /metrics and /health alone"},
      {"namespace", &to.key_prefix, "", "prefix of all keys, which clients do not see"},
      {"permit-without-stream", &to.ping_without_requests, "false",
       "also ping members that have no request to answer"},
      {"resolver-prefix", &to.resolver_prefix, "",
       "key below which proxies register, for clients that ask for the members"},
      {"resolver-ttl", &to.resolver_seconds, "0", "seconds that a registration outlives its proxy"},
      {"self-signed-cert-validity", &to.self_signed_years, "1",
       "years for which the certificate of --auto-tls is valid"},
      {"tls-max-version", &to.tls_max_version, "",
       "highest TLS version for clients; empty: the highest there is"},
      {"tls-min-version", &to.tls_min_version, "TLS1.2", "lowest TLS version for clients"},
      {"trusted-ca-file", &to.trusted_ca_file, "",
       "CA certificates that sign client certificates; clients must then have one"},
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
  return absl::StrCat(name, " related command\n\nUsage:\n  etcd ", name,
                      " [command]\n\nAvailable Commands:\n  start       ", start_help,
                      "\n\nFlags:\n  -h, --help   help for ", name, "\n\nUse \"etcd ", name,
                      " [command] --help\" for more information about a command.\n");
}

std::string StartUsage(const std::string& name, const CommandFlags& flags) {
  return absl::StrCat("Usage:\n  etcd ", name, " start [flags]\n\nFlags:\n", flags.Help());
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
    return ParseAndStart(arguments, "start the gateway", GatewayFlags(command),
                         [&command] { return StartGateway(command); });
  }
  GrpcProxyLine command;
  return ParseAndStart(arguments, "start the grpc proxy", GrpcProxyFlags(command),
                       [&command] { return StartGrpcProxy(command); });
}

}  // namespace etcdd::cmd
