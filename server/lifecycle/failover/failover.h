#pragma once

// The three steps of a failover: plan, write, claim (README.md). `etcddutl failover` and
// --force-new-cluster both take them.
//
// Blocks. Cancelled: the process is to stop. Requires: it has locked the directory.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/datadir/failover_record.h"
#include "server/lifecycle/peer_survey.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// What the archive holds of a member's history.
struct ArchivedHistory {
  std::string timeline;  // empty: nothing
  uint64_t index = 0;
  int64_t revision = 0;
  std::string forced_timeline;  // of a cluster that a failover has made of it; empty: none
};
using ArchiveReader = std::function<absl::StatusOr<ArchivedHistory>(const FailoverRecord&)>;

struct FailoverRequest {
  uint64_t bump_revisions = 0;
  bool asks_peers = true;
  bool is_dry_run = false;     // other members do not give way to it
  ArchiveReader read_archive;  // may be empty
};

struct FailoverPlan {
  FailoverRecord record;
  Survey peers;
  absl::StatusOr<ArchivedHistory> archive = ArchivedHistory();
  absl::Status refusal;  // OK: the member may fail over
};

// Reads the WAL, and asks the peers and the archive. Changes no file. If `state` has a failover,
// the plan continues that one.
absl::StatusOr<FailoverPlan> PlanFailover(Host& host, const Config& config,
                                          const DirectoryState& state,
                                          const FailoverRequest& request);

// The files of a member on which no server runs.
struct StoppedMember {
  std::shared_ptr<mvcc::Backend> backend;
  BootstrapOptions log;
  EtcdServerOptions server;
};

// Removes all other members, bumps the revision and draws a new bootstrap id. After a crash, call
// it again with DirectoryState::failover; if there is none, nothing has changed.
absl::Status WriteFailover(Host& host, const Config& config, StoppedMember member,
                           FailoverRecord* record);

// Asks the peers a last time, and records the result: Stage::kClaimed or Stage::kGivenUp.
absl::Status ClaimFailover(Host& host, const Config& config, FailoverRecord* record);

// Logs which writes the new cluster lacks.
void WarnOfLostWrites(const FailoverRecord& record, int64_t last_revision);

}  // namespace etcdd::server
