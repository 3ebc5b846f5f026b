#pragma once

// What one run of a member gets from its process.

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/datadir/member_log.h"
#include "server/lifecycle/failover/failover.h"
#include "server/lifecycle/peer_survey.h"
#include "server/lifecycle/storage.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// What a process remembers from one run of its member to the next.
struct RunHistory {
  // No server has run yet, and the directory is the one that the process was started for.
  bool is_first_start = true;
  // The last run has stopped since its data is left over: its members, and its peers' answers.
  std::optional<std::pair<LogFacts, Survey>> leftover;
  bool is_waiting = false;   // for a cluster, with no data that it could serve
  bool began_empty = false;  // it has joined or founded a cluster
  uint64_t member_id = 0;    // of the last server
  // The member whose place this one took when it started without data; 0: none.
  uint64_t replaced_id = 0;
  absl::Time replaced_at = absl::UnixEpoch();
  // How often each part of the files was repaired.
  uint64_t storage_repairs = 0;
  uint64_t log_repairs = 0;
};

// What is borrowed outlives the run.
struct RunParts {
  Host* host = nullptr;
  RunHistory* history = nullptr;
  // Strands, clock, random numbers, metrics and the two ends. The run adds tokens and storage.
  EtcdServerParts server;
  base::Strand* wal_background = nullptr;  // prepares the next segment; may be null
  MemoryBudget memory;
  BackendOpener open_backend;
  StateReceiver receive_state;

  // The rest may be empty.

  // Called if the directory is etcd's, to convert it. Returns the etcd that the others run.
  std::function<absl::StatusOr<std::optional<membership::Release>>()> take_over;
  // Binds the listeners for clients.
  std::function<absl::Status()> listen;
  // Finds the cluster of a member without a log, in place of --initial-cluster.
  std::function<absl::StatusOr<Config>()> discover;
  // For `auto`. The first is joining::Hooks::read_archive. The second fills the unfinished data
  // directory from the archive, for the member and the cluster of these options.
  std::function<absl::Status()> read_archive;
  std::function<absl::Status(const BootstrapOptions&)> restore;
  ArchiveReader read_archived_history;  // before a failover
  // Change sizes that no flag sets.
  std::function<void(BootstrapOptions*)> tune_log;
  std::function<void(EtcdServerOptions*)> tune_server;
};

}  // namespace etcdd::server
