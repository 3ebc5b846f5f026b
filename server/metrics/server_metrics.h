#pragma once

// The handles of everything a member counts, under etcd's metric names so that existing dashboards
// and alerts work. Names, labels and buckets are etcd's; compatibility.md says which of its
// metrics are missing. The histograms of apply and range durations are missing because they
// would cost one or two clock reads per request.
//
//   base::Metrics metrics;
//   ServerMetrics counts(&metrics);
//   counts.puts.Add();
//
// What the server knows anyway (revision, sizes, indexes) is not counted here but asked for when a
// page is made; see EtcdServer.
//
// Thread-safe: every use of a handle is a relaxed atomic operation.

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/base/metrics.h"

namespace etcdd::server {

// Requests whose time from receipt to reply is measured, and their label values.
enum class TimedRequest {
  kPut,
  kDeleteRange,
  kTxn,
  kCompaction,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseCheckpoint,
  kAlarm,
  kClusterVersionSet,
  kClusterMemberAttrSet
};
inline constexpr int kTimedRequestCount = 10;

struct ServerMetrics {
  // `metrics` must outlive the handles, and these any page that is made.
  explicit ServerMetrics(base::Metrics* metrics);

  base::Metrics& registry;

  // --- consensus
  base::Counter& leader_changes = registry.AddCounter("etcd_server_leader_changes_seen_total",
                                                      "Leaders this member has seen elected.");
  base::Counter& late_heartbeats = registry.AddCounter(
      "etcd_server_heartbeat_send_failures_total",
      "Heartbeats the leader sent too late, likely for a busy machine or a slow disk.");
  base::Counter& proposals_failed = registry.AddCounter(
      "etcd_server_proposals_failed_total", "Proposals that were dropped or timed out.");
  base::Counter& read_indexes_failed = registry.AddCounter(
      "etcd_server_read_indexes_failed_total", "Rounds of linearizable reads that failed.");
  base::Counter& read_indexes_slow =
      registry.AddCounter("etcd_server_slow_read_indexes_total",
                          "Rounds of linearizable reads that had to be asked again.");
  base::Counter& slow_applies = registry.AddCounter(
      "etcd_server_slow_apply_total",
      "Batches of entries whose apply took longer than --warning-apply-duration.");
  base::Counter& learner_promotions = registry.AddCounter(
      "etcd_server_learner_promote_successes", "Learners promoted while this member was leader.");
  // A promotion was refused; `reason` is the error's text.
  void CountRefusedPromotion(std::string_view reason);
  void SetKnownPeer(uint64_t local_id, uint64_t peer_id, bool known);
  base::Histogram& request_seconds(TimedRequest kind, bool success) {
    return *request_seconds_[static_cast<int>(kind)][success ? 1 : 0];
  }

  // --- store
  base::Counter& puts =
      registry.AddCounter("etcd_mvcc_put_total", "Puts executed, those inside a Txn included.");
  base::Counter& deletes = registry.AddCounter(
      "etcd_mvcc_delete_total", "Range deletions executed, those inside a Txn included.");
  base::Counter& ranges =
      registry.AddCounter("etcd_mvcc_range_total", "Ranges executed, those inside a Txn included.");
  base::Counter& txns =
      registry.AddCounter("etcd_mvcc_txn_total", "Store transactions of more than one operation.");
  base::Counter put_bytes;  // shown as a gauge, as in etcd
  base::Gauge& long_reads = registry.AddGauge("etcd_mvcc_db_open_read_transactions",
                                              "Long reads now running beside the loop.");
  base::Counter& compacted_keys = registry.AddCounter(
      "etcd_debugging_mvcc_db_compaction_keys_total", "Revisions removed by compactions.");
  base::Gauge& last_compaction_seconds = registry.AddGauge(
      "etcd_debugging_mvcc_db_compaction_last",
      "Unix time of the end of the last compaction; 0 when there was none since the start.");
  base::Histogram& compaction_step_ms = registry.AddHistogram(
      "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
      "Length of one step of a compaction, in milliseconds.", base::ExponentialBuckets(1, 2, 13));
  base::Histogram& compaction_ms = registry.AddHistogram(
      "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
      "Length of a whole compaction, in milliseconds.", base::ExponentialBuckets(100, 2, 14));
  base::Histogram& hash_seconds =
      registry.AddHistogram("etcd_mvcc_hash_duration_seconds", "Time of a Hash request.",
                            base::ExponentialBuckets(0.01, 2, 15));
  base::Histogram& hash_kv_seconds =
      registry.AddHistogram("etcd_mvcc_hash_rev_duration_seconds", "Time of a HashKV request.",
                            base::ExponentialBuckets(0.01, 2, 15));

  // --- leases
  base::Counter& leases_granted =
      registry.AddCounter("etcd_debugging_lease_granted_total", "Leases granted.");
  base::Counter& leases_revoked =
      registry.AddCounter("etcd_debugging_lease_revoked_total", "Leases revoked.");
  base::Counter& leases_renewed = registry.AddCounter("etcd_debugging_lease_renewed_total",
                                                      "Lease renewals this member made as leader.");
  base::Counter& leases_expired =
      registry.AddCounter("etcd_debugging_server_lease_expired_total",
                          "Leases that expired while this member was leader.");
  base::Histogram& lease_ttl_seconds = registry.AddHistogram(
      "etcd_debugging_lease_ttl_total", "Granted time to live of leases, in seconds.",
      base::ExponentialBuckets(1, 2, 24));

  // --- disk
  base::Histogram& wal_sync_seconds = registry.AddHistogram(
      "etcd_disk_wal_fsync_duration_seconds", "Time of a sync of the WAL.", DiskBuckets());
  base::Histogram& wal_write_seconds =
      registry.AddHistogram("etcd_disk_wal_write_duration_seconds",
                            "Time of a write to the WAL and the sync behind it.", DiskBuckets());
  base::Counter wal_write_bytes;  // shown as a gauge, as in etcd
  base::Histogram& backend_commit_seconds = registry.AddHistogram(
      "etcd_disk_backend_commit_duration_seconds",
      "Time in which one batch of applied entries was written to the backend.", DiskBuckets());
  base::Histogram& snap_sync_seconds =
      registry.AddHistogram("etcd_snap_fsync_duration_seconds",
                            "Time of the sync of a raft snapshot file.", DiskBuckets());
  base::Histogram& snap_encode_seconds =
      registry.AddHistogram("etcd_debugging_snap_save_marshalling_duration_seconds",
                            "Time in which a raft snapshot file was encoded.", DiskBuckets());
  base::Histogram& snap_save_seconds =
      registry.AddHistogram("etcd_debugging_snap_save_total_duration_seconds",
                            "Whole time in which a raft snapshot file was saved.", DiskBuckets());
  base::Histogram& snap_db_sync_seconds =
      registry.AddHistogram("etcd_snap_db_fsync_duration_seconds",
                            "Time of a sync of a received backend image.", DiskBuckets());
  base::Histogram& snap_db_save_seconds =
      registry.AddHistogram("etcd_snap_db_save_total_duration_seconds",
                            "Whole time in which a backend image was received and saved.",
                            base::ExponentialBuckets(0.1, 2, 10));

  // --- clients
  base::Counter& client_received_bytes =
      registry.AddCounter("etcd_network_client_grpc_received_bytes_total",
                          "Bytes of messages received from gRPC clients.");
  base::Counter& client_sent_bytes = registry.AddCounter(
      "etcd_network_client_grpc_sent_bytes_total", "Bytes of messages sent to gRPC clients.");
  base::Counter& health_successes =
      registry.AddCounter("etcd_server_health_success", "Requests of /health answered with true.");
  base::Counter& health_failures = registry.AddCounter("etcd_server_health_failures",
                                                       "Requests of /health answered with false.");

  // --- facts with labels of their own; rare, and they look the metric up
  // "3.7.0" counts as the present version instead of `former` (empty: none).
  void SetClusterVersion(std::string_view former, std::string_view version);
  void SetAlarm(uint64_t member_id, std::string_view alarm_type, bool active);
  // The outcome of one check of /livez or /readyz.
  void CountHealthCheck(std::string_view page, std::string_view check, bool ok);

 private:
  // Buckets shared by etcd's disk and request histograms: 1 ms to 8.192 s.
  static std::vector<double> DiskBuckets() { return base::ExponentialBuckets(0.001, 2, 14); }

  base::Histogram* request_seconds_[kTimedRequestCount][2];
};

}  // namespace etcdd::server
