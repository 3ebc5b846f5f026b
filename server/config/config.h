#pragma once

// Everything a member is told at its start: a plain struct, filled by cmd/etcdd/flags from flags
// and variables, or by a test or an embedder directly. Defaults are etcd's. Values are effective
// ones: "0 means the default" is resolved by whoever fills the struct, save for the quota.
//
// Not thread-safe; fixed once the member runs.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/log.h"
#include "server/base/log/log_rotation.h"
#include "server/config/timeouts.h"
#include "server/config/url.h"

namespace etcdd::server {

// Continuous backup (server/backup/archive).
struct BackupConfig {
  std::string url;  // empty: off
  std::string key_file;
  std::string scratch_dir;  // empty: in the data directory
  absl::Duration retention = absl::Hours(7 * 24);
  absl::Duration base_interval = absl::Hours(24);
  absl::Duration proof_interval = absl::Hours(6);
  absl::Duration upload_interval = absl::Milliseconds(500);
  uint64_t backlog_bytes_max = uint64_t{1} << 30;
  bool restores_if_empty = false;  // with `auto`, when all members are empty
  std::string restore_timeline;
  bool is_read_only = false;
  bool has_ended = false;  // --confirm-no-backup
};

// One entry of --initial-cluster.
struct InitialMember {
  std::string name;
  std::vector<Url> peer_urls;
};

// TLS of one side, towards clients or towards peers. Names of files as given; nothing is read here.
struct TlsSettings {
  std::string cert_file;
  std::string key_file;
  std::string client_cert_file;  // shown when dialing instead of cert_file (peers only)
  std::string client_key_file;
  std::string trusted_ca_file;
  std::string crl_file;
  bool client_cert_auth = false;
  bool auto_tls = false;  // a self-signed certificate, when none is named
  std::vector<std::string> allowed_cns;
  std::vector<std::string> allowed_hostnames;
  bool skip_client_san_verification = false;
  std::vector<std::string> secrets;  // the content of --peer-tls-secret-file (peers only)

  bool HasCertificate() const { return !cert_file.empty() && !key_file.empty(); }
};

enum class CompactionMode { kPeriodic, kRevision };

// etcd's feature gates.
struct FeatureGates {
  bool fast_lease_keep_alive = true;
  bool lease_checkpoint = false;
  bool lease_checkpoint_persist = false;          // no effect: checkpoints are always stored
  bool txn_mode_write_with_shared_buffer = true;  // no effect: all read the same memory
  bool stop_grpc_service_on_defrag = false;       // no effect: a Defragment stops nobody
  bool initial_corrupt_check = false;
  bool compact_hash_check = false;
  bool set_member_local_addr = false;
  bool priority_request = false;  // no effect: lease revocations get no priority
  bool write_window = true;       // only etcdd has it
};

// Where a member without a WAL finds its cluster, when --initial-cluster does not say it: in the
// registry of another etcd cluster (v3 discovery), or in the DNS. See server/discovery.
struct DiscoveryConfig {
  std::vector<std::string> endpoints;  // of the registry: "http://host:port", "host:port"
  std::string token;
  absl::Duration dial_timeout = absl::Seconds(2);
  absl::Duration request_timeout = absl::Seconds(5);
  bool insecure_transport = true;
  bool insecure_skip_tls_verify = false;
  std::string cert_file;
  std::string key_file;
  std::string ca_file;
  std::string user;
  std::string password;

  std::string srv_domain;
  std::string srv_name;  // suffix of the service's name

  bool UsesRegistry() const { return !endpoints.empty(); }
  bool UsesDns() const { return !srv_domain.empty(); }
};

// See docs/reference/audit-log.md.
struct AuditLogConfig {
  std::string path;  // empty: no audit log
  uint64_t file_bytes_max = 100 << 20;
  uint64_t old_files_max = 10;
  std::vector<std::string> read_prefixes;
  bool delays = false;  // requests, when its disk is slow; else it drops lines
};

// Shorter timeouts of connections between members are raised to this.
inline constexpr absl::Duration kRaftTimeoutMin = absl::Seconds(5);

struct TracingConfig {
  bool enabled = false;
  std::string address = "localhost:4317";
  std::string service_name = "etcd";
  std::string instance_id;
  int64_t samples_per_million = 0;  // of the calls that have no parent
};

// How many entries stay behind a snapshot at least, by Config::snapshot_catchup_entries.
inline uint64_t CatchUpEntries(uint64_t given) { return given > 0 ? given : 5000; }

// What the files that a member's settings name hold at one moment.
struct SettingsFiles {
  // By flag, the content in use that all members should have alike. It includes secrets.
  std::map<std::string, std::string> shared;
  // One sentence for each file that differs from what the member uses.
  std::vector<std::string> changes;
  // An error: the next start would not find the secrets in use in their files.
  absl::Status secrets;
};

struct Config {
  // --- the member
  std::string name = "default";
  std::string data_dir = "default.etcd";
  std::string wal_dir;  // empty: inside data_dir
  uint64_t snapshot_count_entries = 10000;
  uint64_t snapshot_catchup_entries = 0;  // 0: not given; the log stays by its size (ADR 0009)
  uint64_t snapshot_files_max = 5;        // 0: keep all
  uint64_t wal_files_max = 5;             // 0: keep all
  uint64_t heartbeat_interval_ms = 100;   // one raft tick
  uint64_t election_timeout_ms = 1000;
  bool initial_election_tick_advance = true;
  bool pre_vote = true;
  bool strict_reconfig_check = true;
  uint64_t learners_max = 1;
  uint64_t leader_priority = 0;
  bool standby = false;  // as a learner, it does not ask for a vote
  bool unsafe_no_fsync = false;
  bool force_new_cluster = false;
  uint64_t force_bump_revisions = 0;  // counts only with force_new_cluster
  // The member serves data with this bootstrap id beside any other cluster (membership/meeting.h).
  std::optional<uint64_t> served_bootstrap_id;
  // Goes on with a data directory of etcd, keeping its files aside.
  bool take_over_etcd_data = false;
  // Threads for TLS with clients besides the loop; negative: by processors.
  int64_t io_threads = -1;
  // What the process may use; 0: what can be found out (memory_limit.h).
  uint64_t memory_limit_bytes = 0;
  // A member with damaged files repairs itself with the help of the others; else it stops.
  bool auto_repair = true;
  // A NOSPACE alarm that a member raised ends when there is room again.
  bool auto_disarm_nospace = true;
  // Clients may list the members and keep leases alive without a user, as with etcd 3.4.
  bool allow_etcd34_clients = false;
  // The same for the requests that the replaced etcd allowed, and that clients need.
  bool allow_replaced_etcd_clients = true;
  // "3.5.16". It counts while the cluster has recorded none. Empty: not given.
  std::string replaced_etcd_release;
  // Joins also a cluster whose members run etcd.
  bool join_etcd_cluster = false;
  BackupConfig backup;
  AuditLogConfig audit_log;
  bool is_service = false;   // etcdd.service runs the member, so advice names systemctl
  bool memory_lock = false;  // --memory-mlock
  uint64_t bootstrap_defrag_threshold_megabytes = 0;  // above 0: the log says that none is needed

  // --- listeners
  std::vector<Url> listen_peer_urls = {DefaultUrl(2380)};
  std::vector<Url> listen_client_urls = {DefaultUrl(2379)};
  // HTTP alone. When there are any, the client URLs serve gRPC alone.
  std::vector<Url> listen_client_http_urls;
  std::vector<Url> listen_metrics_urls;
  bool socket_reuse_port = false;  // other processes may bind the same addresses

  // --- TLS, for the URLs above whose scheme asks for it
  TlsSettings client_tls;
  TlsSettings peer_tls;
  uint64_t self_signed_cert_validity_years = 1;
  std::vector<std::string> cipher_suites;  // IANA names; empty: the library's choice
  std::string tls_min_version = "TLS1.2";
  std::string tls_max_version;  // empty: the library's

  // --- authentication
  std::string auth_token = "simple";  // the kind of tokens: see auth/token_options.h
  absl::Duration auth_token_ttl = absl::Seconds(300);  // of an unused simple token
  uint64_t bcrypt_cost = 10;
  std::string root_password;  // not empty: the member turns authentication on before it serves

  // --- what clients get over HTTP/1.1
  bool console = false;
  bool console_allows_changes = false;
  bool grpc_gateway = true;                         // the JSON gateway, /v3/
  std::vector<std::string> cors_origins = {"*"};    // "*", or none: all
  std::vector<std::string> host_whitelist = {"*"};  // likewise, on plain text URLs
  bool debug_pages = false;                         // /debug/

  // --- limits towards clients
  int64_t quota_backend_bytes = 0;  // 0: kDefaultQuotaBytes; negative: no limit
  uint64_t txn_ops_max = 128;
  uint64_t request_bytes_max = 1572864;
  uint32_t concurrent_streams_max = UINT32_MAX;  // per connection
  absl::Duration grpc_keepalive_min_time = absl::Seconds(5);
  absl::Duration grpc_keepalive_interval = absl::Hours(2);    // 0: off
  absl::Duration grpc_keepalive_timeout = absl::Seconds(20);  // 0: off

  // --- the cluster
  std::vector<Url> initial_advertise_peer_urls = {DefaultUrl(2380)};
  std::vector<Url> advertise_client_urls = {DefaultUrl(2379)};
  std::vector<InitialMember> initial_cluster = {{"default", {DefaultUrl(2380)}}};  // by name
  std::string initial_cluster_state = "new";
  std::string initial_cluster_token = "etcd-cluster";
  std::string join_secret;  // the content of --join-secret-file; empty: none
  DiscoveryConfig discovery;
  // How long a connection to or from a peer may be silent, or take nothing.
  absl::Duration raft_read_timeout = kRaftTimeoutMin;
  absl::Duration raft_write_timeout = kRaftTimeoutMin;

  // --- history
  CompactionMode auto_compaction_mode = CompactionMode::kPeriodic;
  absl::Duration auto_compaction_period;  // periodic mode; 0: off
  int64_t auto_compaction_revisions = 0;  // revision mode: how many to keep; 0: off
  // Above 0: history is also compacted when it fills the quota, but so much of it stays.
  absl::Duration auto_compaction_retention_min;
  int64_t compaction_batch_revisions = 1000;
  // Between two batches; 0: by how long a batch takes, 10 ms at most.
  absl::Duration compaction_sleep_interval;
  absl::Duration watch_progress_notify_interval = absl::Minutes(10);  // plus up to 10 % of jitter

  // --- comparing members' data (server/upkeep/corruption_checker.h)
  absl::Duration corrupt_check_interval;                          // 0: off
  absl::Duration compact_hash_check_interval = absl::Minutes(1);  // with the gate CompactHashCheck

  // --- observation
  base::LogLevel log_level = base::LogLevel::kInfo;
  base::LogFormat log_format = base::LogFormat::kJson;
  std::vector<std::string> log_outputs = {"default"};  // as base::SetLogOutputs takes them
  std::optional<base::LogRotation> log_rotation;       // with one file as the output
  bool metrics_extensive = false;                      // with how long requests of each method take
  absl::Duration warning_apply_duration = absl::Milliseconds(100);
  absl::Duration warning_unary_request_duration = absl::Milliseconds(300);
  TracingConfig tracing;

  FeatureGates features;
  // The flags that members compare with each other, such as "--max-txn-ops". They hold no secret.
  std::map<std::string, std::string> shared_settings;
  // Blocks, and is thread-safe.
  std::function<SettingsFiles()> read_settings_files = [] { return SettingsFiles(); };

  // Raft ticks (heartbeats) until an election starts, at least 5 in a valid config.
  int ElectionTicks() const;
  bool IsAuto() const { return initial_cluster_state == "auto"; }
  // What members with `auto` show each other that they know (membership/join_key.h).
  std::string JoinKey() const;
  // Whether every peer listener refuses callers without a trusted certificate.
  bool RequiresPeerCertificates() const;
  Timeouts timeouts() const { return {absl::Milliseconds(election_timeout_ms)}; }
  // The address peers are dialled from: with the gate SetMemberLocalAddr the first one among
  // --initial-advertise-peer-urls that is an IP address others can see. Empty: the system chooses.
  std::string PeerLocalAddress() const;

  // OK when a member can start from this. Errors are etcd's texts, or say what this version of
  // etcdd does not support yet. Reads no file and asks no network.
  absl::Status Validate() const;

  static Url DefaultUrl(uint16_t port);
};

inline constexpr int64_t kIoThreadsMax = 64;
inline constexpr int64_t kDefaultQuotaBytes = int64_t{2} << 30;
inline constexpr int64_t kSuggestedQuotaBytesMax = int64_t{8} << 30;
inline constexpr uint64_t kElectionTimeoutMaxMs = 50000;

// "name=url,name=url": members sorted by name, URLs of one name collected.
absl::StatusOr<std::vector<InitialMember>> ParseInitialCluster(const std::string& text);
std::string InitialClusterText(const std::vector<InitialMember>& members);
std::vector<std::string> PeerUrlsOf(const std::vector<InitialMember>& members);

// The rules for a member that starts without a WAL, on top of Validate: it is listed under its own
// name, and no URL is listed twice. Unless it joins with `existing`, it is listed with exactly the
// peer URLs it advertises. A restart must not ask: it ignores --initial-cluster (behaviour
// BOOT-001, BOOT-002). URLs are compared as texts.
absl::Status CheckInitialCluster(const Config& config);

}  // namespace etcdd::server
