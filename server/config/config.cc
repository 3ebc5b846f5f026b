#include "server/config/config.h"

#include <arpa/inet.h>

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/base/status_macros.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {
namespace {

// Neither a name, nor an address of the machine alone, nor "all addresses".
bool IsVisibleAddress(const std::string& host) {
  in_addr v4;
  if (inet_pton(AF_INET, host.c_str(), &v4) == 1) {
    return v4.s_addr != INADDR_ANY && ntohl(v4.s_addr) >> 24 != IN_LOOPBACKNET;
  }
  in6_addr v6;
  return inet_pton(AF_INET6, host.c_str(), &v6) == 1 && !IN6_IS_ADDR_LOOPBACK(&v6) &&
         !IN6_IS_ADDR_UNSPECIFIED(&v6);
}

template <typename... Args>
absl::Status Invalid(const Args&... args) {
  return absl::InvalidArgumentError(absl::StrCat(args...));
}

std::string Joined(const std::vector<Url>& urls) { return absl::StrJoin(UrlTexts(urls), ","); }

absl::Status CheckUrls(const Config& config) {
  for (const auto* urls : {&config.listen_peer_urls, &config.listen_client_urls,
                           &config.listen_client_http_urls, &config.listen_metrics_urls}) {
    for (const Url& url : *urls) ETCDD_RETURN_IF_ERROR(CheckBindable(url));
  }
  for (const Url& url : config.initial_advertise_peer_urls) {
    if (absl::Status status = CheckAdvertisable(url); !status.ok()) {
      return Invalid("--initial-advertise-peer-urls \"", Joined(config.initial_advertise_peer_urls),
                     "\" must be \"host:port\" (", status.message(), ")");
    }
  }
  for (const Url& url : config.advertise_client_urls) {
    if (absl::Status status = CheckAdvertisable(url); !status.ok()) {
      return Invalid("--advertise-client-urls \"", Joined(config.advertise_client_urls),
                     "\" must be in the format \"scheme://host:port\" (",
                     status.message(), ")");
    }
  }
  if (config.listen_peer_urls.empty()) return Invalid("--listen-peer-urls must not be empty");
  if (config.listen_client_urls.empty()) return Invalid("--listen-client-urls must not be empty");
  if (config.initial_advertise_peer_urls.empty()) {
    return Invalid("--initial-advertise-peer-urls must not be empty");
  }
  if (config.advertise_client_urls.empty()) {
    return Invalid("--advertise-client-urls must not be empty");
  }
  return absl::OkStatus();
}

absl::Status CheckTimes(const Config& config) {
  const uint64_t heartbeat = config.heartbeat_interval_ms;
  const uint64_t election = config.election_timeout_ms;
  if (heartbeat == 0) return Invalid("--heartbeat-interval must be >0 (set to 0ms)");
  if (election == 0) return Invalid("--election-timeout must be >0 (set to 0ms)");
  // Divided rather than multiplied: the product may overflow.
  if (election / 5 < heartbeat) {
    return Invalid("--election-timeout[", election,
                   "ms] should be at least as 5 times as --heartbeat-interval[", heartbeat, "ms]");
  }
  if (election > kElectionTimeoutMaxMs) {
    return Invalid("--election-timeout[", election, "ms] is too long, and should be set less than ",
                   kElectionTimeoutMaxMs, "ms");
  }
  return absl::OkStatus();
}

absl::Status CheckTracing(const TracingConfig& tracing) {
  const int64_t rate = tracing.samples_per_million;
  if (!tracing.enabled || (rate >= 0 && rate <= 1'000'000)) return absl::OkStatus();
  // The text is etcd's, with its spelling.
  return Invalid("distributed tracing configurition is not valid: (tracing sampling rate must be ",
                 rate < 0 ? "positive)" : "less than 1000000)");
}

absl::Status CheckAuditLog(const AuditLogConfig& audit) {
  constexpr uint64_t kFileBytesMin = 4096;
  if (audit.file_bytes_max < kFileBytesMin) {
    return Invalid("--audit-log-max-bytes must be at least ", kFileBytesMin, " (set to ",
                   audit.file_bytes_max, ")");
  }
  if (audit.old_files_max == 0) return Invalid("--audit-log-max-files must be at least 1");
  if (audit.path.empty() && (audit.delays || !audit.read_prefixes.empty())) {
    return Invalid("--audit-log-when-slow and --audit-log-read-prefixes need --audit-log-path");
  }
  if (audit.path == "-" || audit.path.starts_with("/dev/std")) {
    return Invalid("--audit-log-path must name a file: the log is rotated, and read at a start");
  }
  return absl::OkStatus();
}

absl::Status CheckDiscovery(const Config& config) {
  const DiscoveryConfig& discovery = config.discovery;
  if (discovery.UsesRegistry() && discovery.UsesDns()) {
    return Invalid(
        "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
        "\"discovery-endpoints\" or \"discovery-srv\"");
  }
  if (discovery.UsesRegistry() == discovery.token.empty()) {
    return Invalid("both --discovery-token and --discovery-endpoints must be set");
  }
  if (discovery.dial_timeout <= absl::ZeroDuration()) {
    return Invalid("--discovery-dial-timeout must be >0 (set to ",
                   base::LogDuration(discovery.dial_timeout), ")");
  }
  if (discovery.request_timeout <= absl::ZeroDuration()) {
    return Invalid("--discovery-request-timeout must be >0 (set to ",
                   base::LogDuration(discovery.request_timeout), ")");
  }
  return absl::OkStatus();
}

absl::Status CheckLimits(const Config& config) {
  constexpr uint64_t kBumpRevisionsMax = 1'000'000'000'000'000;  // leaves room for later writes
  if (config.force_bump_revisions > kBumpRevisionsMax) {
    return Invalid("--force-new-cluster-bump-amount must be at most ", kBumpRevisionsMax);
  }
  if (config.compaction_batch_revisions <= 0) {
    return Invalid("--compaction-batch-limit must be >0 (set to ",
                   config.compaction_batch_revisions, ")");
  }
  if (config.auto_compaction_revisions < 0 ||
      config.auto_compaction_period < absl::ZeroDuration()) {
    return Invalid("--auto-compaction-retention must not be negative");
  }
  if (config.auto_compaction_retention_min < absl::ZeroDuration()) {
    return Invalid("--auto-compaction-min-retention must not be negative");
  }
  if (config.compact_hash_check_interval <= absl::ZeroDuration()) {
    return Invalid("--compact-hash-check-time must be >0 (set to ",
                   base::LogDuration(config.compact_hash_check_interval), ")");
  }
  if (config.corrupt_check_interval < absl::ZeroDuration()) {
    return Invalid("--corrupt-check-time must not be negative");
  }
  if (config.features.lease_checkpoint_persist && !config.features.lease_checkpoint) {
    return Invalid("enabling feature gate LeaseCheckpointPersist requires enabling feature gate ",
                   "LeaseCheckpoint");
  }
  return absl::OkStatus();
}

}  // namespace

Url Config::DefaultUrl(uint16_t port) { return *ParseUrl(absl::StrCat("http://localhost:", port)); }

int Config::ElectionTicks() const {
  return static_cast<int>(election_timeout_ms / heartbeat_interval_ms);
}

std::string Config::PeerLocalAddress() const {
  if (!features.set_member_local_addr) return "";
  for (const Url& url : initial_advertise_peer_urls) {
    if (IsVisibleAddress(url.host)) return url.host;
  }
  return "";
}

std::string Config::JoinKey() const {
  // The words in front keep the key long enough for OpenSSL's FIPS provider.
  return absl::StrCat("etcdd join key ", initial_cluster_token.size(), " ", initial_cluster_token,
                      join_secret);
}

bool Config::RequiresPeerCertificates() const {
  if (!std::ranges::all_of(listen_peer_urls, &Url::IsTls)) return false;
  if (!peer_tls.secrets.empty()) return !peer_tls.auto_tls;
  return peer_tls.HasCertificate() &&
         (peer_tls.client_cert_auth || !peer_tls.trusted_ca_file.empty());
}

absl::Status Config::Validate() const {
  ETCDD_RETURN_IF_ERROR(CheckUrls(*this));
  if (initial_cluster_state != "new" && initial_cluster_state != "existing" && !IsAuto()) {
    return Invalid("unexpected clusterState \"", initial_cluster_state, "\"");
  }
  if (IsAuto() && (discovery.UsesRegistry() || discovery.UsesDns())) {
    return Invalid("--initial-cluster-state=auto needs --initial-cluster, not discovery");
  }
  if (backup.is_read_only && !backup.restores_if_empty) {
    return Invalid("--backup-read-only needs --backup-restore-if-empty");
  }
  if (backup.restores_if_empty && (!IsAuto() || backup.url.empty())) {
    return Invalid("--backup-restore-if-empty needs --backup-url and --initial-cluster-state=auto");
  }
  if (standby && !IsAuto()) return Invalid("--standby needs --initial-cluster-state=auto");
  if (io_threads < -1 || io_threads > kIoThreadsMax) {
    return Invalid("--io-threads must be from -1 to ", kIoThreadsMax, " (set to ", io_threads, ")");
  }
  if (memory_limit_bytes > 0 && memory_limit_bytes < kMemoryLimitBytesMin) {
    return Invalid("--memory-limit-bytes must be 0 or at least ", kMemoryLimitBytesMin,
                   " (set to ", memory_limit_bytes, ")");
  }
  if (join_etcd_cluster && initial_cluster_state != "existing") {
    return Invalid("--experimental-join-etcd-cluster needs --initial-cluster-state=existing");
  }
  ETCDD_RETURN_IF_ERROR(CheckTracing(tracing));
  ETCDD_RETURN_IF_ERROR(CheckAuditLog(audit_log));
  if (console_allows_changes && !console) {
    return Invalid("--console-allow-changes needs --enable-console");
  }
  ETCDD_RETURN_IF_ERROR(CheckDiscovery(*this));
  ETCDD_RETURN_IF_ERROR(CheckTimes(*this));
  ETCDD_RETURN_IF_ERROR(CheckLimits(*this));
  if (data_dir.empty()) return Invalid("--data-dir must not be empty");
  return absl::OkStatus();
}

absl::StatusOr<std::vector<InitialMember>> ParseInitialCluster(const std::string& text) {
  // Duplicates stay, for CheckInitialCluster to find.
  std::map<std::string, std::vector<Url>> urls_by_name;
  for (const auto& item : absl::StrSplit(text, ',', absl::SkipWhitespace())) {
    const std::vector<std::string> parts =
        absl::StrSplit(absl::StripAsciiWhitespace(item), absl::MaxSplits('=', 1));
    if (parts.size() != 2 || parts[1].empty()) {
      return Invalid("--initial-cluster: empty URL given for \"", parts[0], "\"");
    }
    absl::StatusOr<Url> url = ParseUrl(parts[1]);
    if (!url.ok()) return Invalid("--initial-cluster: ", url.status().message());
    urls_by_name[parts[0]].push_back(*std::move(url));
  }
  std::vector<InitialMember> members;
  for (auto& [name, urls] : urls_by_name) {
    std::sort(urls.begin(), urls.end(),
              [](const Url& a, const Url& b) { return a.ToString() < b.ToString(); });
    members.push_back({name, std::move(urls)});
  }
  return members;
}

std::vector<std::string> PeerUrlsOf(const std::vector<InitialMember>& members) {
  std::vector<std::string> urls;
  for (const InitialMember& member : members) {
    for (std::string& url : UrlTexts(member.peer_urls)) urls.push_back(std::move(url));
  }
  return urls;
}

std::string InitialClusterText(const std::vector<InitialMember>& members) {
  std::vector<std::string> pairs;
  for (const InitialMember& member : members) {
    for (const Url& url : member.peer_urls) {
      pairs.push_back(absl::StrCat(member.name, "=", url.ToString()));
    }
  }
  return absl::StrJoin(pairs, ",");
}

absl::Status CheckInitialCluster(const Config& config) {
  std::map<std::string, int> uses;
  const std::string listed = InitialClusterText(config.initial_cluster);
  const InitialMember* own = nullptr;
  for (const InitialMember& member : config.initial_cluster) {
    if (member.name == config.name) own = &member;
    for (const Url& url : member.peer_urls) ++uses[url.ToString()];
  }
  if (own == nullptr) {
    return Invalid("couldn't find local name \"", config.name,
                   "\" in the initial cluster configuration");
  }
  for (const auto& [url, count] : uses) {
    if (count > 1) return Invalid("initial cluster ", listed, " has duplicate url");
  }
  if (config.initial_cluster_state == "existing") return absl::OkStatus();
  const std::vector<Url>& advertised = config.initial_advertise_peer_urls;
  for (const Url& url : own->peer_urls) {
    if (std::find(advertised.begin(), advertised.end(), url) == advertised.end()) {
      return Invalid("--initial-cluster has ", own->name, "=", url.ToString(),
                     " but missing from --initial-advertise-peer-urls=", Joined(advertised));
    }
  }
  for (const Url& url : advertised) {
    if (std::find(own->peer_urls.begin(), own->peer_urls.end(), url) == own->peer_urls.end()) {
      return Invalid("--initial-advertise-peer-urls has ", url.ToString(),
                     " but missing from --initial-cluster=", listed);
    }
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
