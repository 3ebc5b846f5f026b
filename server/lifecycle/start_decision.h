#pragma once

// Decides what a start does. MemberStart reads the directory, calls DecideStart, and acts. An
// action that changes files or gathers a fact leads to another call.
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

enum class StartAction : uint8_t {
  // Another decision follows these.
  kDropHalfFounded,  // deletes the files of an interrupted founding or restore
  kRepairVersion,    // rewrites etcdd.version
  kTakeOver,         // converts etcd's data with --take-over-etcd-data, and refuses without
  kLock,             // also creates the directory
  kDropNote,         // removes a damage note that is about another member
  kDropFailoverRecord,
  kSetAsideUnused,
  kAskPeers,
  kWait,         // waits, and asks the peers again
  kIgnoreForce,  // goes on as without --force-new-cluster
  kPlanFailover,
  kOpenDatabase,
  kWriteFailover,
  kClaimFailover,
  // These end the run without a server.
  kRefuse,
  kResumeRepair,
  kReportLostLog,  // a repair follows
  // These make a new WAL.
  kJoinOrFound,    // joining::NextStep decides by the peers and the archive
  kStartAsListed,  // `new` or `existing`, as in etcd
  // This uses the WAL that is there.
  kRestart,  // refused if the files are a copy of another member's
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
