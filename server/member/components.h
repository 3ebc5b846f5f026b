#pragma once

// Everything that a member consists of. EtcdServer builds and connects it, and its base class
// LocalMember shows a part of it. Beside them, only the health report (status/overview.h) sees this
// list. Every other class names what it needs.
//
// Confined to the loop. Components are destroyed from the last to the first.

#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "mvcc/watch/store_history.h"
#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/consensus/raft_loop.h"
#include "server/member/cluster/leadership.h"
#include "server/member/etcd_server_options.h"
#include "server/member/linearizable_reader.h"
#include "server/member/network.h"
#include "server/member/request_id.h"
#include "server/member/state/apply_loop.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {

class BootstrapAgreement;
class CompactionRunner;
class Defragmenter;
class DiskGuard;
class DiskWatch;
class EntryProposer;
class KeyUsage;
class LeaderPriority;
class Leases;
class Maintenance;
class MemoryAccounting;
class NoSpaceAlarm;
class Overview;
class Proposals;
class QuotaChanges;
class ReadAdmission;
class Reads;
class Serving;
class SnapshotProvider;
class SpaceCheck;
class Standbys;
class Top;
class Users;
class Writes;

struct Components {
  Components(EtcdServerParts given, EtcdServerOptions settings);
  ~Components();

  EtcdServerParts host;  // fixed after construction, and without the backend
  const EtcdServerOptions options;
  MemoryBudget budget = options.memory;
  const absl::Duration request_timeout = options.RequestTimeout();
  // For a host that gives no metrics or no client memory.
  std::unique_ptr<base::Metrics> fallback_registry;
  std::unique_ptr<ServerMetrics> fallback_metrics;
  base::ClientMemory fallback_clients;
  ServerMetrics* metrics = host.metrics;

  apply::Identity identity;
  RequestIdGenerator request_ids;
  std::unique_ptr<MemoryAccounting> memory;
  std::unique_ptr<ReplicatedState> state;
  std::unique_ptr<mvcc::StoreHistory> history;
  std::unique_ptr<mvcc::WatchHub> watch_hub;
  Network network;
  std::vector<membership::Member> remotes;  // known before the log names them
  std::unique_ptr<Users> users;
  std::unique_ptr<Leases> leases;
  std::unique_ptr<Members> members;
  std::unique_ptr<Leadership> leadership;
  std::unique_ptr<Versions> versions;
  std::unique_ptr<BootstrapAgreement> bootstrap;
  std::unique_ptr<SnapshotProvider> images;
  std::unique_ptr<SnapshotInstaller> installer;
  std::unique_ptr<apply::Quota> quota;
  std::unique_ptr<raft::Logger> raft_log;
  std::unique_ptr<consensus::RaftLoop> raft;
  std::unique_ptr<ApplyLoop> apply;
  std::unique_ptr<LinearizableReader> reader;
  std::unique_ptr<ReadAdmission> read_admission;
  std::unique_ptr<Reads> reads;
  std::unique_ptr<Writes> writes;
  std::unique_ptr<Maintenance> maintenance;
  std::unique_ptr<KeyUsage> key_usage;
  std::unique_ptr<QuotaChanges> quota_changes;
  std::unique_ptr<SnapshotPolicy> snapshots;
  std::unique_ptr<CompactionRunner> compactions;
  std::unique_ptr<Defragmenter> defragmenter;
  std::unique_ptr<NoSpaceAlarm> no_space;
  std::unique_ptr<DiskGuard> disk_guard;
  std::unique_ptr<DiskWatch> disk;
  std::unique_ptr<Top> top;
  std::unique_ptr<Overview> overview;
  std::unique_ptr<LeaderPriority> leader_priority;
  std::unique_ptr<Standbys> standbys;
  std::unique_ptr<Serving> serving;
  std::unique_ptr<Proposals> proposals;
  std::unique_ptr<EntryProposer> proposer;
  std::unique_ptr<SpaceCheck> space_check;

  absl::AnyInvocable<void()> on_ready;  // from Start until the member is ready
  bool stopped = false;
};

}  // namespace etcdd::server
