// Rules between flags, and the way from checked texts to a Config.

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/flag_values.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcdd/shared_settings.h"
#include "cmd/etcdd/unit_advice.h"
#include "server/base/status_macros.h"
#include "server/membership/etcd_release.h"

namespace etcdd::cmd {
namespace {

using server::Config;
using server::Url;

constexpr uint64_t kDefaultSnapshotCount = 10000;
constexpr absl::Duration kWatchProgressMin = absl::Milliseconds(100);

std::optional<uint64_t> ParseBootstrapId(const std::string& text) {
  uint64_t id = 0;
  return absl::SimpleHexAtoi(text, &id) ? std::optional(id) : std::nullopt;
}

absl::Status CheckBootstrapFlags(const FlagValues& values) {
  const std::string replaced = values.Text("replaced-etcd-release");
  if (!replaced.empty() && !membership::ParseExactRelease(replaced).has_value()) {
    return Invalid(absl::StrCat("--replaced-etcd-release must be a release of etcd 3.4 or later, ",
                                "such as 3.5.16 (set to \"", replaced, "\")"));
  }
  const std::string served = values.Text("serve-bootstrap-id");
  if (!served.empty() && !ParseBootstrapId(served).has_value()) {
    return Invalid(absl::StrCat("--serve-bootstrap-id must be the hexadecimal ID that the member ",
                                "has printed (set to \"", served, "\")"));
  }
  if (values.Text("discovery-fallback") == "proxy") {
    return Invalid(
        "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"");
  }
  const bool token = !values.Text("discovery-token").empty();
  const bool endpoints = !values.Text("discovery-endpoints").empty();
  const std::string cluster = values.Given("initial-cluster") ? values.Text("initial-cluster") : "";
  const int ways = (cluster.empty() ? 0 : 1) + (token || endpoints ? 1 : 0) +
                   (values.Text("discovery-srv").empty() ? 0 : 1);
  if (ways > 1) {
    return Invalid(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
        "\"discovery-endpoints\" or \"discovery-srv\"");
  }
  if (token != endpoints) {
    return Invalid("both --discovery-token and --discovery-endpoints must be set");
  }
  return absl::OkStatus();
}

absl::Status CheckTlsFlags(const FlagValues& values) {
  const std::string min = values.Text("tls-min-version");
  const std::string max = values.Text("tls-max-version");
  for (const std::string& version : {min, max}) {
    if (version.empty() || version == "TLS1.2" || version == "TLS1.3") continue;
    return Invalid(absl::StrCat("unexpected TLS version \"", version,
                                "\", must be one of: TLS1.2, TLS1.3"));
  }
  if (!max.empty() && min > max) {
    return Invalid(
        absl::StrCat("min version (", min, ") is greater than max version (", max, ")"));
  }
  if (min == "TLS1.3" && !values.Text("cipher-suites").empty()) {
    return Invalid("cipher suites cannot be configured when only TLS1.3 is enabled");
  }
  const bool certificate = (!values.Text("cert-file").empty() &&
                            !values.Text("key-file").empty()) || values.Bool("auto-tls");
  if (certificate) return absl::OkStatus();
  for (const char* flag : {"listen-client-urls", "listen-client-http-urls"}) {
    for (const Url& url : values.Urls(flag)) {
      if (!url.IsTls()) continue;
      return Invalid(absl::StrCat("TLS key/cert (--cert-file, --key-file) must be provided for "
                                  "client url ",
                                  url.ToString(), " with HTTPS scheme"));
    }
  }
  if (std::ranges::any_of(values.Urls("listen-metrics-urls"), &Url::IsTls)) {
    return Invalid(
        "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url");
  }
  return absl::OkStatus();
}

absl::Status CheckListenerFlags(const FlagValues& values) {
  const std::vector<Url> client_urls = values.Urls("listen-client-urls");
  for (const Url& url : values.Urls("listen-client-http-urls")) {
    if (std::any_of(client_urls.begin(), client_urls.end(),
                    [&url](const Url& each) { return each.address == url.address; })) {
      return Invalid(absl::StrCat("cannot bind both --listen-client-urls and "
                                  "--listen-client-http-urls on the same url ",
                                  url.ToString()));
    }
  }
  if (values.Given("listen-client-urls") && !values.Given("advertise-client-urls")) {
    return AdvertiseUrlsMissing();
  }
  return absl::OkStatus();
}

// --auto-compaction-mode and -retention. A bare number means hours, or revisions; with a unit it is
// a time in both modes, and of a time etcd takes the nanoseconds for revisions: next to none is
// ever compacted then.
absl::Status FillCompaction(const FlagValues& values, Config* config) {
  config->auto_compaction_retention_min = values.Duration("auto-compaction-min-retention");
  const std::string mode = values.Text("auto-compaction-mode");
  std::string retention = values.Text("auto-compaction-retention");
  if (retention.empty()) retention = "0";
  if (mode.empty()) return Invalid("undefined auto-compaction-mode");
  if (mode != "periodic" && mode != "revision") {
    return Invalid(absl::StrCat("unknown auto-compaction-mode \"", mode, "\""));
  }
  config->auto_compaction_mode = mode == "revision" ? server::CompactionMode::kRevision
                                                    : server::CompactionMode::kPeriodic;
  int64_t number = 0;
  if (absl::SimpleAtoi(retention, &number) && number >= 0) {
    config->auto_compaction_period = absl::Hours(mode == "revision" ? 0 : number);
    config->auto_compaction_revisions = mode == "revision" ? number : 0;
    return absl::OkStatus();
  }
  const absl::StatusOr<absl::Duration> period = ParseDuration(retention);
  if (!period.ok()) {
    std::string advice = UnitAdvice(". ", "", /*is_duration=*/true, retention);
    if (!advice.empty() && mode == "revision") advice = ". Write a number of revisions, in digits";
    return Invalid(absl::StrCat("error parsing CompactionRetention: time: invalid duration \"",
                                retention, "\"", advice));
  }
  if (mode == "revision") {
    config->auto_compaction_revisions = absl::ToInt64Nanoseconds(*period);
  } else {
    config->auto_compaction_period = *period;
  }
  return absl::OkStatus();
}

// A value where etcd takes zero for "the default".
template <typename T>
T OrDefault(T value, T when_zero) {
  return value == T() ? when_zero : value;
}

absl::Status FillBackup(const FlagValues& values, server::BackupConfig* backup) {
  backup->url = values.Text("backup-url");
  backup->key_file = values.Text("backup-key-file");
  backup->scratch_dir = values.Text("backup-scratch-dir");
  backup->restores_if_empty = values.Bool("backup-restore-if-empty");
  backup->restore_timeline = values.Text("backup-restore-timeline");
  backup->is_read_only = values.Bool("backup-read-only");
  backup->retention = values.Duration("backup-retention");
  backup->base_interval = values.Duration("backup-base-interval");
  backup->proof_interval = values.Duration("backup-proof-interval");
  backup->upload_interval = values.Duration("backup-upload-interval");
  backup->backlog_bytes_max = values.Uint("backup-backlog-bytes");
  if (backup->base_interval == absl::ZeroDuration()) {
    backup->base_interval = std::clamp(backup->retention / 4, absl::Seconds(1), absl::Hours(24));
  }
  for (const auto& [name, time] : {std::pair("retention", backup->retention),
                                   std::pair("base-interval", backup->base_interval),
                                   std::pair("proof-interval", backup->proof_interval)}) {
    if (time < absl::Seconds(1)) {
      return Invalid(absl::StrCat("--backup-", name, " must be at least 1s"));
    }
  }
  if (backup->upload_interval < absl::Milliseconds(100) ||
      backup->upload_interval > absl::Minutes(10)) {
    return Invalid("--backup-upload-interval must be between 100ms and 10m");
  }
  if (backup->backlog_bytes_max < (1 << 20)) {
    return Invalid("--backup-backlog-bytes must be at least 1048576");
  }
  backup->has_ended = values.Bool("confirm-no-backup");
  if (backup->has_ended && !backup->url.empty()) {
    return Invalid("--confirm-no-backup is for a member without --backup-url; remove one of them");
  }
  if (backup->url.empty() && !backup->key_file.empty()) {
    return Invalid("--backup-key-file needs --backup-url; without it nothing is backed up");
  }
  return absl::OkStatus();
}

void FillMember(const FlagValues& values, Config* config) {
  config->name = values.Text("name");
  config->data_dir = values.Text("data-dir");
  if (config->data_dir.empty()) config->data_dir = config->name + ".etcd";
  config->wal_dir = values.Text("wal-dir");
  config->snapshot_count_entries =
      OrDefault(values.Uint("snapshot-count"), kDefaultSnapshotCount);
  config->snapshot_catchup_entries =
      values.Given("snapshot-catchup-entries") ? values.Uint("snapshot-catchup-entries") : 0;
  config->snapshot_files_max = values.Uint("max-snapshots");
  config->wal_files_max = values.Uint("max-wals");
  config->heartbeat_interval_ms = values.Uint("heartbeat-interval");
  config->election_timeout_ms = values.Uint("election-timeout");
  config->initial_election_tick_advance = values.Bool("initial-election-tick-advance");
  config->pre_vote = values.Bool("pre-vote");
  config->strict_reconfig_check = values.Bool("strict-reconfig-check");
  config->learners_max = values.Uint("max-learners");
  config->unsafe_no_fsync = values.Bool("unsafe-no-fsync");
  config->force_new_cluster = values.Bool("force-new-cluster");
  config->force_bump_revisions = values.Uint("force-new-cluster-bump-amount");
  config->served_bootstrap_id = ParseBootstrapId(values.Text("serve-bootstrap-id"));
  config->leader_priority = values.Uint("leader-priority");
  config->standby = values.Bool("standby");
  // Clients have usually seen revisions that a standby lacks.
  constexpr uint64_t kFailoverBumpRevisions = 1'000'000'000;
  if (config->standby && !values.Given("force-new-cluster-bump-amount")) {
    config->force_bump_revisions = kFailoverBumpRevisions;
  }
  config->take_over_etcd_data = values.Bool("take-over-etcd-data");
  config->io_threads = values.Int("io-threads");
  config->memory_limit_bytes = values.Uint("memory-limit-bytes");
  config->auto_repair = values.Bool("auto-repair");
  config->auto_disarm_nospace = values.Bool("auto-disarm-nospace");
  config->allow_etcd34_clients = values.Bool("allow-etcd34-clients");
  config->allow_replaced_etcd_clients = values.Bool("allow-replaced-etcd-clients");
  config->replaced_etcd_release = values.Text("replaced-etcd-release");
  config->join_etcd_cluster = values.Bool("experimental-join-etcd-cluster");
  config->audit_log = {
      values.Text("audit-log-path"), values.Uint("audit-log-max-bytes"),
      values.Uint("audit-log-max-files"),
      absl::StrSplit(values.Text("audit-log-read-prefixes"), ',', absl::SkipEmpty()),
      values.Text("audit-log-when-slow") == "delay"};
  config->memory_lock = values.Bool("memory-mlock");
  config->bootstrap_defrag_threshold_megabytes =
      values.Uint("bootstrap-defrag-threshold-megabytes");
  config->listen_peer_urls = values.Urls("listen-peer-urls");
  config->listen_client_urls = values.Urls("listen-client-urls");
  config->listen_client_http_urls = values.Urls("listen-client-http-urls");
  config->listen_metrics_urls = values.Urls("listen-metrics-urls");
  config->socket_reuse_port = values.Bool("socket-reuse-port");
}

// A comma separated list; empty items are dropped.
std::vector<std::string> List(const std::string& text) {
  std::vector<std::string> items;
  for (const auto& item : absl::StrSplit(text, ',')) {
    const auto stripped = absl::StripAsciiWhitespace(item);
    if (!stripped.empty()) items.emplace_back(stripped);
  }
  return items;
}

void FillTls(const FlagValues& values, Config* config) {
  server::TlsSettings& client = config->client_tls;
  client.cert_file = values.Text("cert-file");
  client.key_file = values.Text("key-file");
  client.trusted_ca_file = values.Text("trusted-ca-file");
  client.crl_file = values.Text("client-crl-file");
  client.client_cert_auth = values.Bool("client-cert-auth");
  client.auto_tls = values.Bool("auto-tls");
  client.allowed_hostnames = List(values.Text("client-cert-allowed-hostname"));
  server::TlsSettings& peer = config->peer_tls;
  peer.cert_file = values.Text("peer-cert-file");
  peer.key_file = values.Text("peer-key-file");
  peer.client_cert_file = values.Text("peer-client-cert-file");
  peer.client_key_file = values.Text("peer-client-key-file");
  peer.trusted_ca_file = values.Text("peer-trusted-ca-file");
  peer.crl_file = values.Text("peer-crl-file");
  peer.client_cert_auth = values.Bool("peer-client-cert-auth");
  peer.auto_tls = values.Bool("peer-auto-tls");
  peer.allowed_cns = List(values.Text("peer-cert-allowed-cn"));
  peer.allowed_hostnames = List(values.Text("peer-cert-allowed-hostname"));
  peer.skip_client_san_verification = values.Bool("peer-skip-client-san-verification");
  config->self_signed_cert_validity_years = values.Uint("self-signed-cert-validity");
  config->cipher_suites = List(values.Text("cipher-suites"));
  config->tls_min_version = values.Text("tls-min-version");
  config->tls_max_version = values.Text("tls-max-version");
}

// --cors and --host-whitelist: lists in which "*" means all.
void FillHttp(const FlagValues& values, Config* config) {
  config->console = values.Bool("enable-console");
  config->console_allows_changes = values.Bool("console-allow-changes");
  config->grpc_gateway = values.Bool("enable-grpc-gateway");
  config->debug_pages = values.Bool("enable-pprof") || values.Text("log-level") == "debug";
  config->host_whitelist = List(values.Text("host-whitelist"));
  config->cors_origins.clear();
  if (values.Text("cors") != "*") config->cors_origins = UrlTexts(values.Urls("cors"));
}

void FillLimits(const FlagValues& values, Config* config) {
  config->quota_backend_bytes = values.Int("quota-backend-bytes");
  config->txn_ops_max = values.Uint("max-txn-ops");
  config->request_bytes_max = values.Uint("max-request-bytes");
  config->concurrent_streams_max = static_cast<uint32_t>(values.Uint("max-concurrent-streams"));
  config->auth_token = values.Text("auth-token");
  config->auth_token_ttl = absl::Seconds(values.Uint("auth-token-ttl"));
  config->bcrypt_cost = values.Uint("bcrypt-cost");
  config->grpc_keepalive_min_time = values.Duration("grpc-keepalive-min-time");
  config->grpc_keepalive_interval = values.Duration("grpc-keepalive-interval");
  config->grpc_keepalive_timeout = values.Duration("grpc-keepalive-timeout");
  config->compaction_batch_revisions =
      OrDefault(values.Int("compaction-batch-limit"), config->compaction_batch_revisions);
  config->compaction_sleep_interval = values.Duration("compaction-sleep-interval");
  config->watch_progress_notify_interval =
      std::max(kWatchProgressMin, OrDefault(values.Duration("watch-progress-notify-interval"),
                                            config->watch_progress_notify_interval));
  config->warning_apply_duration = values.Duration("warning-apply-duration");
  config->warning_unary_request_duration =
      OrDefault(values.Duration("warning-unary-request-duration"),
                config->warning_unary_request_duration);
  config->metrics_extensive = values.Text("metrics") == "extensive";
}

server::TracingConfig TracingOf(const FlagValues& values) {
  return {.enabled = values.Bool("enable-distributed-tracing"),
          .address = values.Text("distributed-tracing-address"),
          .service_name = values.Text("distributed-tracing-service-name"),
          .instance_id = values.Text("distributed-tracing-instance-id"),
          .samples_per_million = values.Int("distributed-tracing-sampling-rate")};
}

// The password may be part of --discovery-user, behind a colon.
void FillDiscovery(const FlagValues& values, server::DiscoveryConfig* discovery) {
  discovery->endpoints = List(values.Text("discovery-endpoints"));
  discovery->token = values.Text("discovery-token");
  discovery->dial_timeout = values.Duration("discovery-dial-timeout");
  discovery->request_timeout = values.Duration("discovery-request-timeout");
  discovery->insecure_transport = values.Bool("discovery-insecure-transport");
  discovery->insecure_skip_tls_verify = values.Bool("discovery-insecure-skip-tls-verify");
  discovery->cert_file = values.Text("discovery-cert");
  discovery->key_file = values.Text("discovery-key");
  discovery->ca_file = values.Text("discovery-cacert");
  discovery->user = values.Text("discovery-user");
  discovery->password = values.Text("discovery-password");
  if (discovery->password.empty()) {
    const std::vector<std::string> parts =
        absl::StrSplit(discovery->user, absl::MaxSplits(':', 1));
    discovery->user = parts[0];
    if (parts.size() > 1) discovery->password = parts[1];
  }
  discovery->srv_domain = values.Text("discovery-srv");
  discovery->srv_name = values.Text("discovery-srv-name");
}

absl::Status FillCluster(const FlagValues& values, Config* config) {
  config->initial_advertise_peer_urls = values.Urls("initial-advertise-peer-urls");
  config->advertise_client_urls = values.Urls("advertise-client-urls");
  config->initial_cluster_state = values.Text("initial-cluster-state");
  config->initial_cluster_token = values.Text("initial-cluster-token");
  FillDiscovery(values, &config->discovery);
  config->raft_read_timeout =
      std::max(server::kRaftTimeoutMin, values.Duration("raft-read-timeout"));
  config->raft_write_timeout =
      std::max(server::kRaftTimeoutMin, values.Duration("raft-write-timeout"));
  config->corrupt_check_interval = values.Duration("corrupt-check-time");
  config->compact_hash_check_interval = values.Duration("compact-hash-check-time");
  if (!values.Given("initial-cluster")) {
    // A member without a name is none of them: it can only be started again.
    config->initial_cluster = {{config->name.empty() ? Config().name : config->name,
                                config->initial_advertise_peer_urls}};
    return absl::OkStatus();
  }
  ETCDD_ASSIGN_OR_RETURN(config->initial_cluster,
                         server::ParseInitialCluster(values.Text("initial-cluster")));
  return absl::OkStatus();
}

}  // namespace

absl::Status AdvertiseUrlsMissing() {
  return Invalid("--advertise-client-urls is required when --listen-client-urls is set explicitly");
}

absl::Status CheckFlagRules(const FlagValues& values) {
  ETCDD_RETURN_IF_ERROR(CheckBootstrapFlags(values));
  ETCDD_RETURN_IF_ERROR(CheckListenerFlags(values));
  ETCDD_RETURN_IF_ERROR(CheckTlsFlags(values));
  return absl::OkStatus();
}

absl::StatusOr<Config> MakeConfig(const FlagValues& values) {
  Config config;
  FillMember(values, &config);
  FillTls(values, &config);
  config.tracing = TracingOf(values);
  FillLimits(values, &config);
  FillHttp(values, &config);
  ETCDD_RETURN_IF_ERROR(FillCluster(values, &config));
  ETCDD_RETURN_IF_ERROR(FillCompaction(values, &config));
  ETCDD_RETURN_IF_ERROR(FillLogging(values, &config));
  ETCDD_RETURN_IF_ERROR(FillBackup(values, &config.backup));
  ETCDD_ASSIGN_OR_RETURN(config.features, ParseFeatureGates(values.Text("feature-gates")));
  ETCDD_RETURN_IF_ERROR(config.Validate());
  config.shared_settings = SharedSettings(values, config);
  return config;
}

}  // namespace etcdd::cmd
