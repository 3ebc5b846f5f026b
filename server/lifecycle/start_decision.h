#pragma once

// Decides what a start does. MemberStart reads the directory, calls DecideStart, and takes that
// step, until it is ready for one of the three cases.
//
// Values and pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/datadir/directory_state.h"
#include "server/lifecycle/listed_peers.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

// The three ways in which a member starts, as in etcd.
enum class StartCase : uint8_t {
  kNewCluster,   // no WAL, and --initial-cluster-state is `new`
  kJoinCluster,  // no WAL, and --initial-cluster-state is `existing`
  kRestart,      // a WAL exists
};

StartCase ChooseCase(const Config& config, const DirectoryState& dir);

// The input of DecideStart. A field is nullopt until an action has gathered it.
struct StartFacts {
  DirectoryState directory;
  // --force-new-cluster is given, this is the process's first run, and no step has ignored it.
  bool obeys_force_flag = false;
  std::optional<Survey> peers;
  // The database's revision and its last entry, for messages. Read only beside another history.
  int64_t stored_revision = 0;
  uint64_t stored_index = 0;
  // What PlanFailover says. OK: the member may fail over.
  std::optional<absl::Status> failover_refusal;
  // Whether the database has applied an entry. Opening it changes its files, so this comes last.
  std::optional<bool> has_applied;
};

// What is done before the three cases.
enum class StartAction : uint8_t {
  // For every start.
  kLock,  // also creates the directory
  kOpenDatabase,
  kRefuse,
  // For etcd's data: converts it with --take-over-etcd-data, and refuses without.
  kTakeOver,
  // For a repair.
  kRepairVersion,  // rewrites etcdd.version
  kDropNote,       // removes a damage note that is about another member
  kResumeRepair,   // ends the run
  kReportLostLog,  // ends the run
  // For a failover.
  kPlanFailover,
  kIgnoreForce,  // goes on as without --force-new-cluster
  kWriteFailover,
  kClaimFailover,
  kDropFailoverRecord,
  // For `auto`, and for data that may be left over.
  kDropHalfFounded,  // deletes the files of an interrupted founding or restore
  kSetAsideUnused,
  kAskPeers,
  kWait,   // waits, and asks the peers again
  kYield,  // writes StartStep::mark
  kDropYieldMark,
  // The last step says who chooses the case.
  kJoinOrFound,  // joining::NextStep, by the peers and the archive
  kReady,        // ChooseCase
};

struct StartStep {
  StartAction action;
  absl::Status reason = {};  // the reason for kWait, kIgnoreForce, kRefuse and kResumeRepair
  YieldMark mark = {};
};

StartStep DecideStart(const Config& config, const StartFacts& facts);

// Whether a member on these files looks for its cluster, and so may wait long.
bool SeeksCluster(const Config& config, const DirectoryState& dir);

// What a start knows of a member that is the only voter.
OnlyVoter OnlyVoterOf(const StartFacts& facts);

}  // namespace etcdd::server
