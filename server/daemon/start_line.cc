#include "server/daemon/start_line.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "server/backup/objects/object_store.h"
#include "server/base/log.h"
#include "server/config/version.h"

namespace etcdd::server {
namespace {

std::vector<std::string> OrAll(std::vector<std::string> names) {
  if (names.empty()) return {"*"};
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

std::string CompactionRetention(const Config& config) {
  // etcd has one number for both: of revisions, or of nanoseconds.
  return base::LogDuration(config.auto_compaction_mode == CompactionMode::kRevision
                               ? absl::Nanoseconds(config.auto_compaction_revisions)
                               : config.auto_compaction_period);
}

}  // namespace

void LogStartLine(const Config& config, const DataDir& dir) {
  const DiscoveryConfig& discovery = config.discovery;
  ETCDD_LOG(
      kInfo, "starting an etcd server",
      {{"etcd-version", kEtcdVersion},
       {"etcdd-version", kEtcddVersion},
       {"name", config.name},
       {"data-dir", config.data_dir},
       {"wal-dir", config.wal_dir},
       {"wal-dir-dedicated", config.wal_dir},
       {"member-dir", dir.MemberDir()},
       {"force-new-cluster", config.force_new_cluster},
       {"force-new-cluster-bump-amount", config.force_bump_revisions},
       {"leader-priority", config.leader_priority},
       {"standby", config.standby},
       {"heartbeat-interval", base::LogDuration(absl::Milliseconds(config.heartbeat_interval_ms))},
       {"election-timeout", base::LogDuration(absl::Milliseconds(config.election_timeout_ms))},
       {"initial-election-tick-advance", config.initial_election_tick_advance},
       {"snapshot-count", config.snapshot_count_entries},
       {"max-wals", config.wal_files_max},
       {"max-snapshots", config.snapshot_files_max},
       {"snapshot-catchup-entries", CatchUpEntries(config.snapshot_catchup_entries)},
       {"initial-advertise-peer-urls", UrlTexts(config.initial_advertise_peer_urls)},
       {"listen-peer-urls", UrlTexts(config.listen_peer_urls)},
       {"advertise-client-urls", UrlTexts(config.advertise_client_urls)},
       {"listen-client-urls", UrlTexts(config.listen_client_urls)},
       {"listen-metrics-urls", UrlTexts(config.listen_metrics_urls)},
       {"local-address", config.PeerLocalAddress()},
       {"cors", OrAll(config.cors_origins)},
       {"host-whitelist", OrAll(config.host_whitelist)},
       {"initial-cluster", InitialClusterText(config.initial_cluster)},
       {"initial-cluster-state", config.initial_cluster_state},
       {"initial-cluster-token", config.initial_cluster_token},
       {"quota-backend-bytes",
        config.quota_backend_bytes == 0 ? kDefaultQuotaBytes : config.quota_backend_bytes},
       {"max-request-bytes", config.request_bytes_max},
       {"max-concurrent-streams", config.concurrent_streams_max},
       {"pre-vote", config.pre_vote},
       {"corrupt-check-time-interval", base::LogDuration(config.corrupt_check_interval)},
       {"compact-check-time-interval", base::LogDuration(config.compact_hash_check_interval)},
       {"auto-compaction-mode",
        config.auto_compaction_mode == CompactionMode::kRevision ? "revision" : "periodic"},
       {"auto-compaction-retention", CompactionRetention(config)},
       {"auto-compaction-interval", CompactionRetention(config)},
       {"discovery-token", discovery.token},
       {"discovery-endpoints", absl::StrJoin(discovery.endpoints, ",")},
       {"discovery-dial-timeout", base::LogDuration(discovery.dial_timeout)},
       {"discovery-request-timeout", base::LogDuration(discovery.request_timeout)},
       {"discovery-insecure-transport", discovery.insecure_transport},
       {"discovery-insecure-skip-tls-verify", discovery.insecure_skip_tls_verify},
       {"discovery-cert", discovery.cert_file},
       {"discovery-key", discovery.key_file},
       {"discovery-cacert", discovery.ca_file},
       {"discovery-user", discovery.user},
       {"max-learners", config.learners_max},
       {"v2-deprecation", "write-only"},
       {"take-over-etcd-data", config.take_over_etcd_data},
       {"io-threads", config.io_threads},
       {"memory-limit-bytes", config.memory_limit_bytes},
       {"backup-url", config.backup.url.empty() ? "" : objects::RedactUrl(config.backup.url)},
       {"backup-retention", base::LogDuration(config.backup.retention)},
       {"backup-upload-interval", base::LogDuration(config.backup.upload_interval)},
       {"enable-console", config.console},
       {"console-allow-changes", config.console_allows_changes},
       {"audit-log-path", config.audit_log.path},
       {"auto-repair", config.auto_repair},
       {"backup-restore-if-empty", config.backup.restores_if_empty},
       {"backup-restore-timeline", config.backup.restore_timeline},
       {"backup-read-only", config.backup.is_read_only},
       {"auto-disarm-nospace", config.auto_disarm_nospace},
       {"auto-compaction-min-retention", base::LogDuration(config.auto_compaction_retention_min)},
       {"allow-etcd34-clients", config.allow_etcd34_clients},
       {"allow-replaced-etcd-clients", config.allow_replaced_etcd_clients},
       {"replaced-etcd-release", config.replaced_etcd_release},
       {"experimental-join-etcd-cluster", config.join_etcd_cluster}});
}

void LogQuota(int64_t configured_bytes) {
  const base::LogField name("quota-name", "v3-applier");
  if (configured_bytes < 0) {
    ETCDD_LOG(kInfo, "disabled backend quota", {name, {"quota-size-bytes", configured_bytes}});
    return;
  }
  const int64_t bytes = configured_bytes == 0 ? kDefaultQuotaBytes : configured_bytes;
  if (bytes > kSuggestedQuotaBytesMax) {
    ETCDD_LOG(kWarn, "quota exceeds the maximum value",
              {name,
               {"quota-size-bytes", bytes},
               {"quota-size", base::ShortSize(static_cast<uint64_t>(bytes))},
               {"quota-maximum-size-bytes", kSuggestedQuotaBytesMax},
               {"quota-maximum-size", base::ShortSize(kSuggestedQuotaBytesMax)}});
  }
  ETCDD_LOG(
      kInfo,
      configured_bytes == 0 ? "enabled backend quota with default value" : "enabled backend quota",
      {name,
       {"quota-size-bytes", bytes},
       {"quota-size", base::ShortSize(static_cast<uint64_t>(bytes))}});
}

}  // namespace etcdd::server
