#pragma once

// What EtcdServer is made with: its options, which come from the configuration, and the threads,
// files and clocks of the process around it.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "server/auth/auth_store.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/config/timeouts.h"
#include "server/consensus/progress_observer.h"
#include "server/consensus/transport.h"
#include "server/images/snapshot_policy.h"
#include "server/membership/etcd_release.h"
#include "server/membership/join_key.h"
#include "server/membership/peer_identity.h"
#include "server/membership/replaced_etcd.h"
#include "server/metrics/server_metrics.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

struct EtcdServerOptions {
  std::string name;
  uint64_t token_tag = 0;  // membership::TokenTag
  std::vector<std::string> client_urls;
  absl::Duration tick_interval = absl::Milliseconds(100);
  int election_ticks = 10;
  bool pre_vote = true;
  bool initial_election_tick_advance = true;
  size_t learners_max = 1;
  uint64_t leader_priority = 0;
  bool standby = false;
  bool strict_reconfig_check = true;
  std::optional<membership::JoinRules> join_rules;  // with --initial-cluster-state=auto
  uint64_t snapshot_count = 10000;
  uint64_t snapshot_catchup_entries = 0;  // as in Config
  int64_t quota_bytes = 0;
  // A NOSPACE alarm that a member raised ends when there is room again.
  bool auto_disarm_nospace = true;
  uint64_t request_bytes_max = 1572864;
  int txn_ops_max = 128;
  // What looks at more keys than this does it on threads for long reads, and is not tried before.
  int64_t short_range_keys_max = 5000;
  // What changes more keys than this takes turns with other requests.
  int64_t changes_at_once_max = 1000;
  absl::Duration compaction_pause_max = absl::Milliseconds(10);
  absl::Duration compaction_pause;  // always as long; 0: by the length of a step, up to the above
  mvcc::StoreOptions store;
  // Shares that parts of the server keep to; of the store's, `store` says more.
  MemoryBudget memory;
  absl::Duration watch_progress_interval = absl::Minutes(10);
  // Longer applies and long reads are logged and counted (SRV-026).
  absl::Duration warning_apply_duration = absl::Milliseconds(100);
  bool fast_lease_keep_alive = true;
  bool lease_checkpoint = false;
  bool write_window = true;
  int bcrypt_cost = 10;
  // The common name of a verified client certificate says who asks (AUTH-047).
  bool client_cert_auth = false;
  // While authentication is on, members are listed and leases kept alive for everybody, as in etcd
  // 3.4 (AUTH-035, AUTH-062).
  bool allow_etcd34_clients = false;
  // The same for the methods that the replaced etcd allowed, and that clients need (AUTH-038).
  bool allow_replaced_etcd_clients = true;
  // The replaced etcd, as this start has found it.
  std::optional<membership::ReplacedEtcd> replaced_etcd = std::nullopt;
  // The etcd release that the cluster ran or emulated when this member joined it; nullopt: none.
  // The log then holds only entries that this release understands (membership/etcd_release.h).
  std::optional<membership::Release> joined_release = std::nullopt;
  // The last entry that etcd wrote into this member's log before a take-over; 0: none.
  uint64_t etcd_log_end = 0;
  // As the start found it.
  membership::BootstrapId bootstrap_id;

  Timeouts timeouts() const { return {election_ticks * tick_interval}; }
  absl::Duration RequestTimeout() const { return timeouts().Request(); }
};

// Borrowed, outliving the server, unless owned by their type.
struct EtcdServerParts {
  base::Strand* strand = nullptr;
  base::Executor* wal_strand = nullptr;  // writes and syncs the WAL
  // Does that for small batches without waking a thread (ADR 0002); null: `wal_strand` does.
  base::Executor* quick_wal = nullptr;
  base::Strand* background = nullptr;  // flush, snapshots, compaction
  // The classes of readers. None waits for another.
  base::Executor* cold_reader = nullptr;  // short reads from disk: values, old entries of the log
  base::Executor* history = nullptr;      // what watches have missed
  base::Executor* decider = nullptr;      // what a suspended entry, and so apply, waits for
  base::Executor* reader = nullptr;       // long ranges
  base::Executor* txn_reader = nullptr;   // long Txns, which may take a hundred times as long
  base::Executor* hasher = nullptr;       // hashes and backups of the whole store
  int processors = 2;                     // that the readers may use
  base::Strand* passwords = nullptr;      // bcrypt; null: inline
  const base::Clock* clock = nullptr;
  base::Random* random = nullptr;
  std::shared_ptr<mvcc::Backend> backend;
  // Null: nobody can log in with a password.
  auth::TokenProvider* tokens = nullptr;
  // Null: the server counts for itself, and nobody sees it.
  ServerMetrics* metrics = nullptr;
  // Null: as `metrics`.
  base::ClientMemory* clients = nullptr;
  // Null: nothing is traced.
  consensus::ProgressObserver* progress = nullptr;
  // Makes a .snap file durable. Called on `background` and on `wal_strand`.
  std::function<absl::Status(const SnapshotPoint&)> save_snapshot;
  // Where to put an image that arrives for a snapshot (receive_image.h); null for a member without
  // peers, and so is the next one.
  std::function<absl::StatusOr<std::unique_ptr<consensus::ImageSink>>(const raft::Snapshot&)>
      save_image;
  // Makes a received image the member's backend, durably. Called on `background`.
  std::function<absl::StatusOr<std::shared_ptr<mvcc::Backend>>(uint64_t index)> install_image;
  // Removes a received image that raft has not accepted. Called on `background`. May be null.
  std::function<void(uint64_t index)> discard_image;
  std::function<void(uint64_t kept_segment_seq)> purge_files;
  // Makes the bootstrap id durable. Called on `background`.
  std::function<absl::Status(const membership::PeerIdentity&)> save_identity;
  // Of the disk with the WAL; null: there is always room. Called on any thread; must not block.
  std::function<uint64_t()> disk_free_bytes;
  // The same for the disk of the database.
  std::function<uint64_t()> database_free_bytes = nullptr;
  // Brings both figures up to date. Blocks; called on any thread. Null: they do not limit puts.
  std::function<void()> measure_disks = nullptr;
  // Whether a copy shares blocks with the WAL, which then needs free space to write. Must not
  // block.
  std::function<bool()> wal_shares_blocks = nullptr;
  // Memory of the process that cannot be taken away; null: it is not known.
  std::function<uint64_t()> process_bytes;
  // This member cannot go on. Called at most once, on the strand.
  std::function<void(const absl::Status&)> on_fatal;
  // This member was removed from its cluster and has stopped (CLUS-030). As on_fatal.
  std::function<void()> on_removed;
  // This member is the only voter, and has dropped a raft message of a sender that it does not
  // list. `is_leader`: only a leader sends such a message. Called inside the transport; may be
  // null.
  std::function<void(uint64_t sender, bool is_leader)> on_unlisted_sender = nullptr;
};

}  // namespace etcdd::server
