#pragma once

// Makes a stopped member the only voter of its cluster, after the quorum is lost. A failover has
// three steps: plan, write and claim (README.md). `etcddutl failover` and --force-new-cluster both
// use this code.
//
// The steps block, and return Cancelled if the process is asked to stop.
// Requires: this process has locked the directory.

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/datadir/failover_record.h"
#include "server/member/etcd_server_options.h"
#include "server/start/archived_history.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {

struct FailoverRequest {
  uint64_t bump_revisions = 0;
  bool asks_peers = true;
  bool is_dry_run = false;       // if true, other members do not cancel their failover for this one
  bool gives_up_others = false;  // the operator chooses this data over a cluster that is lost
  int64_t set_aside_revision = 0;  // the highest of the data that is set aside on this disk
  ArchiveReader read_archive;      // may be empty
};

struct FailoverPlan {
  FailoverRecord record;
  uint64_t commit_index = 0;  // of the former log; may be too low
  Survey peers;
  absl::StatusOr<ArchivedHistory> archive = ArchivedHistory();
  absl::Status refusal;       // OK: the member may fail over
  bool may_overrule = false;  // FailoverRequest::gives_up_others would end the refusal
};

// Decides whether the member may fail over, from its WAL, its peers and the archive. Changes no
// file. If `state` has an unfinished failover, the plan continues that one.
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

// Decides, just before the member first serves, whether it still may. It repeats the checks of the
// plan if `record` says so, and returns OK for both Stage::kClaimed and Stage::kGivenUp. It saves
// only the latter: a start that fails after the claim must claim again. `follows_plan`: this start
// has run PlanFailover, and so has waited for silent peers and read the archive already.
absl::Status ClaimFailover(Host& host, const Config& config, const ArchiveReader& read_archive,
                           bool follows_plan, FailoverRecord* record);

// Tells every peer that asks from now on what the member does, and how far its former log reaches.
absl::Status AnnounceFailover(Host& host, const Config& config, const FailoverRecord& record,
                              membership::Activity activity, absl::string_view reason);

void WarnOfUnreadArchive(const absl::Status& error);
// Logs which writes the new cluster lacks.
void WarnOfLostWrites(const FailoverRecord& record, int64_t last_revision);

}  // namespace etcdd::server
