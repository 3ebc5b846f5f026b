#include "cmd/etcdd/proxy_commands.h"

#include <algorithm>
#include <cstdio>

#include "absl/strings/str_cat.h"
#include "cmd/etcdd/command_flags.h"
#include "server/base/log.h"
#include "server/base/log/journal.h"
#include "server/base/log/log_queue.h"
#include "server/proxy/run_gateway.h"
#include "server/proxy/run_grpc_proxy.h"

namespace etcdd::cmd {
namespace {

using Type = CommandFlag::Type;

constexpr CommandFlag kGatewayFlags[] = {
    {"discovery-srv", Type::kString, "", "DNS domain whose SRV records name the members"},
    {"discovery-srv-name", Type::kString, "", "suffix of the service names to ask the DNS for"},
    {"endpoints", Type::kStrings, "127.0.0.1:2379",
     "addresses of the members, separated by commas"},
    {"insecure-discovery", Type::kBool, "false", "take SRV records of members without TLS"},
    {"listen-addr", Type::kString, "127.0.0.1:23790", "address to listen on"},
    {"retry-delay", Type::kDuration, "1m0s",
     "time until a member that could not be reached is tried again; 0: five minutes"},
    {"trusted-ca-file", Type::kString, "",
     "CA certificates that sign the certificates of members found by SRV records"},
};

absl::Status StartGateway(const CommandFlags& flags) {
  proxy::GatewayCommand command;
  command.listen_address = flags.Text("listen-addr");
  command.endpoints = flags.Texts("endpoints");
  command.srv.domain = flags.Text("discovery-srv");
  command.srv.service_name = flags.Text("discovery-srv-name");
  command.srv.insecure = flags.Bool("insecure-discovery");
  command.srv.trusted_ca_file = flags.Text("trusted-ca-file");
  command.retry_delay = flags.Duration("retry-delay");
  if (command.retry_delay <= absl::ZeroDuration()) command.retry_delay = absl::Minutes(5);
  return proxy::RunGateway(command);
}

constexpr CommandFlag kGrpcProxyFlags[] = {
    {"advertise-client-url", Type::kString, "127.0.0.1:23790",
     "address that clients are told when they ask for the members; empty: those of the members"},
    {"auto-tls", Type::kBool, "false", "serve TLS with a certificate that the proxy makes itself"},
    {"cacert", Type::kString, "", "CA certificates that sign member certificates"},
    {"cert", Type::kString, "", "certificate to show to members; must have no common name"},
    {"cert-file", Type::kString, "", "certificate to show to clients"},
    {"client-crl-file", Type::kString, "", "revoked client certificates"},
    {"data-dir", Type::kString, "default.proxy", "folder for the certificate of --auto-tls"},
    {"debug", Type::kBool, "false", "log at level debug"},
    {"dial-keepalive-time", Type::kDuration, "0s",
     "time without traffic after which a member is pinged; 0: never"},
    {"dial-keepalive-timeout", Type::kDuration, "20s",
     "time to wait for a member to answer a ping"},
    {"discovery-srv", Type::kString, "", "DNS domain whose SRV records name the members"},
    {"discovery-srv-name", Type::kString, "", "suffix of the service names to ask the DNS for"},
    {"enable-pprof", Type::kBool, "false", "no effect: etcdd has no Go profiles"},
    {"endpoints", Type::kStrings, "127.0.0.1:2379",
     "addresses of the members, separated by commas"},
    {"endpoints-auto-sync-interval", Type::kDuration, "0s",
     "interval at which the members are asked for their addresses; 0: never"},
    {"experimental-enable-grpc-logging", Type::kBool, "false", "log every unary request"},
    {"experimental-leasing-prefix", Type::kString, "",
     "not supported: keys below which etcd's proxies note which of them owns a key"},
    {"experimental-serializable-ordering", Type::kBool, "false",
     "serializable reads never go back to an earlier revision"},
    {"grpc-keepalive-interval", Type::kDuration, "2h0m0s",
     "time without traffic after which a client is pinged; 0: never"},
    {"grpc-keepalive-min-time", Type::kDuration, "5s",
     "shortest interval between pings of a client"},
    {"grpc-keepalive-timeout", Type::kDuration, "20s",
     "time to wait for a client to answer a ping"},
    {"insecure-discovery", Type::kBool, "false", "take SRV records of members without TLS"},
    {"insecure-skip-tls-verify", Type::kBool, "false",
     "do not verify the certificates of members; for tests only"},
    {"key", Type::kString, "", "key of --cert"},
    {"key-file", Type::kString, "", "key of --cert-file"},
    {"listen-addr", Type::kString, "127.0.0.1:23790", "address to listen on"},
    {"listen-cipher-suites", Type::kStrings, "", "TLS 1.2 cipher suites for clients"},
    {"max-concurrent-streams", Type::kUint32, "4294967295",
     "requests that a client may have open on a connection"},
    {"max-recv-bytes", Type::kInt, "2147483647", "longest reply of a member, in bytes"},
    {"max-send-bytes", Type::kInt, "1572864", "longest request of a client, in bytes"},
    {"metrics-addr", Type::kString, "", "URL to listen on for /metrics and /health alone"},
    {"namespace", Type::kString, "", "prefix of all keys, which clients do not see"},
    {"permit-without-stream", Type::kBool, "false",
     "also ping members that have no request to answer"},
    {"resolver-prefix", Type::kString, "",
     "key below which proxies register, for clients that ask for the members"},
    {"resolver-ttl", Type::kInt, "0", "seconds that a registration outlives its proxy"},
    {"self-signed-cert-validity", Type::kUint, "1",
     "years for which the certificate of --auto-tls is valid"},
    {"tls-max-version", Type::kString, "",
     "highest TLS version for clients; empty: the highest there is"},
    {"tls-min-version", Type::kString, "TLS1.2", "lowest TLS version for clients"},
    {"trusted-ca-file", Type::kString, "",
     "CA certificates that sign client certificates; clients must then have one"},
};

absl::Status StartGrpcProxy(const CommandFlags& flags) {
  if (!flags.Text("experimental-leasing-prefix").empty()) {
    return absl::InvalidArgumentError(
        "--experimental-leasing-prefix is not supported: without it, reads ask the members");
  }
  if (flags.Bool("debug")) base::SetLogLevel(base::LogLevel::kDebug);
  proxy::GrpcProxyCommand command;
  command.listen_address = flags.Text("listen-addr");
  command.metrics_address = flags.Text("metrics-addr");
  command.cert_file = flags.Text("cert-file");
  command.key_file = flags.Text("key-file");
  command.trusted_ca_file = flags.Text("trusted-ca-file");
  command.crl_file = flags.Text("client-crl-file");
  command.cipher_suites = flags.Texts("listen-cipher-suites");
  command.tls_min_version = flags.Text("tls-min-version");
  command.tls_max_version = flags.Text("tls-max-version");
  command.auto_tls = flags.Bool("auto-tls");
  command.self_signed_years = static_cast<uint64_t>(flags.Int("self-signed-cert-validity"));
  command.data_dir = flags.Text("data-dir");
  command.streams_max = static_cast<uint32_t>(flags.Int("max-concurrent-streams"));
  command.ping_interval_min = flags.Duration("grpc-keepalive-min-time");
  command.keepalive_interval = flags.Duration("grpc-keepalive-interval");
  command.keepalive_timeout = flags.Duration("grpc-keepalive-timeout");
  command.endpoints = flags.Texts("endpoints");
  command.srv.domain = flags.Text("discovery-srv");
  command.srv.service_name = flags.Text("discovery-srv-name");
  command.srv.insecure = flags.Bool("insecure-discovery");
  command.srv.trusted_ca_file = flags.Text("cacert");
  command.member_cert_file = flags.Text("cert");
  command.member_key_file = flags.Text("key");
  command.member_ca_file = flags.Text("cacert");
  command.skip_verify = flags.Bool("insecure-skip-tls-verify");
  command.sent_bytes_max = flags.Int("max-send-bytes");
  command.received_bytes_max = flags.Int("max-recv-bytes");
  command.ping_after = flags.Duration("dial-keepalive-time");
  command.ping_wait_max = flags.Duration("dial-keepalive-timeout");
  command.ping_without_requests = flags.Bool("permit-without-stream");
  command.sync_interval = flags.Duration("endpoints-auto-sync-interval");
  command.log_requests = flags.Bool("experimental-enable-grpc-logging");
  command.key_prefix = flags.Text("namespace");
  command.ordered_reads = flags.Bool("experimental-serializable-ordering");
  command.advertised = flags.Text("advertise-client-url");
  command.resolver_prefix = flags.Text("resolver-prefix");
  command.resolver_seconds = flags.Int("resolver-ttl");
  return proxy::RunGrpcProxy(command);
}

struct Command {
  const char* name;
  const char* help;
  const char* start_help;
  absl::Span<const CommandFlag> flags;
  absl::Status (*start)(const CommandFlags& flags);
};

constexpr Command kCommands[] = {
    {"gateway", "gateway related command", "start the gateway", kGatewayFlags, &StartGateway},
    {"grpc-proxy", "grpc-proxy related command", "start the grpc proxy", kGrpcProxyFlags,
     &StartGrpcProxy},
};

const Command* FindCommand(const std::vector<std::string>& arguments) {
  if (arguments.size() < 2) return nullptr;
  const auto* const found =
      std::find_if(std::begin(kCommands), std::end(kCommands),
                   [&](const Command& each) { return arguments[1] == each.name; });
  return found == std::end(kCommands) ? nullptr : found;
}

std::string CommandHelp(const Command& command) {
  return absl::StrCat(command.help, "\n\nUsage:\n  etcd ", command.name,
                      " [command]\n\nAvailable Commands:\n  start       ", command.start_help,
                      "\n\nFlags:\n  -h, --help   help for ", command.name, "\n\nUse \"etcd ",
                      command.name, " [command] --help\" for more information about a command.\n");
}

std::string StartUsage(const Command& command, const CommandFlags& flags) {
  return absl::StrCat("Usage:\n  etcd ", command.name, " start [flags]\n\nFlags:\n", flags.Help());
}

}  // namespace

bool IsProxyCommand(const std::vector<std::string>& arguments) {
  return FindCommand(arguments) != nullptr;
}

int RunProxyCommand(const std::vector<std::string>& arguments) {
  const Command& command = *FindCommand(arguments);
  CommandFlags flags(command.flags);
  const absl::Status parsed = flags.Parse(absl::MakeSpan(arguments).subspan(2));
  if (!parsed.ok()) {
    base::PrintError(absl::StrCat("Error: ", parsed.message(), "\n"));
    std::fprintf(stderr, "%s\n", StartUsage(command, flags).c_str());
    return 1;
  }
  if (flags.first_word() != "start") {
    std::fputs(CommandHelp(command).c_str(), stdout);
    return 0;
  }
  if (flags.help_wanted()) {
    std::fprintf(stdout, "%s\n\n%s", command.start_help, StartUsage(command, flags).c_str());
    return 0;
  }
  base::StartLogQueues();
  ETCDD_LOG(kInfo, "Running: ", {{"args", arguments}});
  const absl::Status started = command.start(flags);
  if (started.ok() || absl::IsCancelled(started)) return 0;
  if (base::FlushLog()) base::PrintError(absl::StrCat(started.message(), "\n"));
  return 1;
}

}  // namespace etcdd::cmd
