#pragma once

// The dependencies that the daemon or the simulator passes to each run of a member (member_run.h),
// and the state that it keeps between runs.

#include <cstdint>
#include <functional>
#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/datadir/yield_mark.h"
#include "server/lifecycle/failover/failover.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// What a process remembers from one run of its member to the next.
struct RunHistory {
  // No server has run yet, and the directory is the one that the process was started for.
  bool is_first_start = true;
  std::optional<YieldMark> yielded;  // also if the disk has not taken the mark
  bool is_waiting = false;   // the member waits for a cluster, and has no data that it could serve
  bool began_empty = false;  // it started without data, and has joined or founded a cluster
  uint64_t member_id = 0;    // of the last server
  // The member whose place this one took when it started without data; 0: none.
  uint64_t replaced_id = 0;
  absl::Time replaced_at = absl::UnixEpoch();
  // How often each part of the files was repaired.
  uint64_t storage_repairs = 0;
  uint64_t log_repairs = 0;
};

// All pointers must outlive the run.
struct RunParts {
  Host* host = nullptr;
  RunHistory* history = nullptr;
  // Strands, clock, random numbers, metrics, and the callbacks on_fatal and on_removed. The run
  // adds the token provider and the storage.
  EtcdServerParts server;
  base::Strand* wal_background = nullptr;  // prepares the next segment; may be null
  MemoryBudget memory;
  BackendOpener open_backend;
  StateReceiver receive_state;

  // The rest may be empty.

  // Converts a data directory of etcd in place. Returns the etcd release that the other members
  // run, if any.
  std::function<absl::StatusOr<std::optional<membership::Release>>()> take_over;
  // Binds the listeners for clients.
  std::function<absl::Status()> listen;
  // Finds the cluster of a member without a log, in place of --initial-cluster.
  std::function<absl::StatusOr<Config>()> discover;
  // Used with `auto`. `read_archive` checks whether the archive holds a backup (joining::Hooks).
  // `restore` fills the unfinished data directory from the archive, for the member and the cluster
  // that the options name.
  std::function<absl::Status()> read_archive;
  std::function<absl::Status(const BootstrapOptions&)> restore;
  ArchiveReader read_archived_history;  // before a failover
  // These may adjust options that no flag sets, before the WAL is opened and the server is created.
  std::function<void(BootstrapOptions*)> tune_log;
  std::function<void(EtcdServerOptions*)> tune_server;
};

}  // namespace etcdd::server
