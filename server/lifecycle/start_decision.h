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
#include "server/lifecycle/peer_survey.h"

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
  kWait,  // waits, and asks the peers again
  // The last step says who chooses the case.
  kJoinOrFound,  // joining::NextStep, by the peers and the archive
  kReady,        // ChooseCase
};

struct StartStep {
  StartAction action;
  absl::Status reason = {};  // the reason for kWait, kIgnoreForce, kRefuse and kResumeRepair
};

StartStep DecideStart(const Config& config, const StartFacts& facts);

// Whether a member on these files looks for its cluster, and so may wait long.
bool SeeksCluster(const Config& config, const DirectoryState& dir);

// Whether the peer runs or starts a history that has left this member's and that will not stop it
// by itself, because this member does not dial it.
bool IsRivalHistory(const DirectoryState& dir, const SurveyedPeer& peer);

// Checks whether the only voter of a cluster may serve although --initial-cluster lists other
// members. Returns FailedPrecondition if its data seems left over from an earlier installation:
// those members form another cluster, or the data has other peer URLs than the settings and
// --backup-restore-if-empty is set.
absl::Status CheckNotLeftOver(const Config& config, const LogFacts& own, const Survey& peers,
                              bool is_forced);

}  // namespace etcdd::server
