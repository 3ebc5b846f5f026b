#include "server/lifecycle/options.h"

#include <algorithm>
#include <climits>
#include <cstdint>

#include "server/auth/password_hash.h"
#include "server/auth/token_options.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/membership/etcd_release.h"

namespace etcdd::server {

EtcdServerOptions ServerOptions(const Config& config, const MemoryBudget& memory) {
  EtcdServerOptions options;
  options.name = config.name;
  options.token_tag = membership::TokenTag(config.initial_cluster_token);
  options.client_urls = UrlTexts(config.advertise_client_urls);
  options.tick_interval = absl::Milliseconds(config.heartbeat_interval_ms);
  options.election_ticks = config.ElectionTicks();
  options.pre_vote = config.pre_vote;
  options.initial_election_tick_advance = config.initial_election_tick_advance;
  options.learners_max = config.learners_max;
  options.leader_priority = config.leader_priority;
  options.standby = config.standby;
  options.strict_reconfig_check = config.strict_reconfig_check;
  if (config.IsAuto()) {
    options.join_rules = {config.JoinKey(), !config.join_secret.empty(),
                          std::ranges::any_of(config.listen_peer_urls, &Url::IsTls),
                          config.RequiresPeerCertificates(), config.peer_tls.secrets};
  }
  options.snapshot_count = config.snapshot_count_entries;
  options.snapshot_catchup_entries = config.snapshot_catchup_entries;
  options.quota_bytes = config.quota_backend_bytes;
  const int64_t quota = options.quota_bytes == 0 ? kDefaultQuotaBytes : options.quota_bytes;
  if (quota > 0) options.store.quota_bytes = static_cast<uint64_t>(quota);
  options.auto_disarm_nospace = config.auto_disarm_nospace;
  options.request_bytes_max = config.request_bytes_max;
  options.txn_ops_max = static_cast<int>(std::min<uint64_t>(config.txn_ops_max, INT_MAX));
  options.compaction_pause = config.compaction_sleep_interval;
  options.store.compaction_step_revisions_max =
      static_cast<uint32_t>(std::min<int64_t>(config.compaction_batch_revisions, UINT32_MAX));
  options.store.compaction_step_scan_max =
      std::max(options.store.compaction_step_scan_max, options.store.compaction_step_revisions_max);
  if (config.features.compact_hash_check) options.store.whole_hash_bytes_max = UINT64_MAX;
  options.watch_progress_interval = config.watch_progress_notify_interval;
  options.warning_apply_duration = config.warning_apply_duration;
  options.fast_lease_keep_alive = config.features.fast_lease_keep_alive;
  options.lease_checkpoint = config.features.lease_checkpoint;
  options.write_window = config.features.write_window;
  options.bcrypt_cost = auth::EffectiveBcryptCost(config.bcrypt_cost);
  // With certificates from --auto-tls, no client is asked for one.
  options.client_cert_auth = config.client_tls.client_cert_auth &&
                             !(config.client_tls.auto_tls && config.client_tls.cert_file.empty());
  options.allow_etcd34_clients = config.allow_etcd34_clients;
  options.allow_replaced_etcd_clients = config.allow_replaced_etcd_clients;
  options.memory = memory;
  options.store.resident_bytes_max = memory.values_bytes_max;
  options.store.full_scan_bytes_max =
      std::min(options.store.full_scan_bytes_max, memory.values_bytes_max / 4);
  return options;
}

BootstrapOptions LogOptions(const Config& config, const MemoryBudget& memory,
                            ServerMetrics* metrics) {
  const DataDir dir(config.data_dir, config.wal_dir);
  BootstrapOptions options;
  options.name = config.name;
  options.wal_dir = dir.WalDir();
  options.peer_urls = UrlTexts(config.initial_advertise_peer_urls);
  options.cluster_token = config.initial_cluster_token;
  options.wal.synced_end_path = dir.WalEndFile();
  options.wal.unsafe_no_fsync = config.unsafe_no_fsync;
  options.wal.on_sync = [metrics](absl::Duration took) {
    metrics->wal_sync_seconds.Observe(absl::ToDoubleSeconds(took));
  };
  options.wal.on_write_bytes = [metrics](uint64_t bytes) { metrics->wal_write_bytes.Add(bytes); };
  options.log = consensus::LogLimitsWithin(memory.raft_entries_bytes_max, memory.apply_bytes_max);
  return options;
}

void AddFeatureGauges(const FeatureGates& on, base::Metrics* metrics) {
  const struct {
    const char* name;
    const char* stage;
    bool value;
  } gates[] = {{"CompactHashCheck", "ALPHA", on.compact_hash_check},
               {"FastLeaseKeepAlive", "BETA", on.fast_lease_keep_alive},
               {"InitialCorruptCheck", "ALPHA", on.initial_corrupt_check},
               {"LeaseCheckpoint", "ALPHA", on.lease_checkpoint},
               {"LeaseCheckpointPersist", "ALPHA", on.lease_checkpoint_persist},
               {"PriorityRequest", "ALPHA", on.priority_request},
               {"SetMemberLocalAddr", "ALPHA", on.set_member_local_addr},
               {"StopGRPCServiceOnDefrag", "ALPHA", on.stop_grpc_service_on_defrag},
               {"TxnModeWriteWithSharedBuffer", "BETA", on.txn_mode_write_with_shared_buffer},
               {"WriteWindow", "BETA", on.write_window}};
  for (const auto& gate : gates) {
    metrics
        ->AddGauge("etcd_server_feature_enabled", "1 when the feature gate is on, else 0.",
                   {{"name", gate.name}, {"stage", gate.stage}})
        .Set(gate.value ? 1 : 0);
  }
}

absl::StatusOr<std::unique_ptr<auth::TokenProvider>> NewTokenProvider(const Config& config,
                                                                      base::FileSystem& fs,
                                                                      const base::Clock& clock,
                                                                      base::Random& random) {
  ETCDD_ASSIGN_OR_RETURN(const auth::TokenOptions options,
                         auth::ParseTokenOptions(config.auth_token));
  return auth::MakeTokenProvider(options, {&clock, &random, &fs, config.auth_token_ttl});
}

}  // namespace etcdd::server
