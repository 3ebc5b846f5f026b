#pragma once

// Decides what a start does. MemberRun reads the directory, calls DecideStart, and acts. An action
// that changes files or gathers a fact leads to another call.
//
// Values and pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/config/config.h"
#include "server/lifecycle/directory_state.h"
#include "server/lifecycle/peer_survey.h"

namespace etcdd::server {

// nullopt: not gathered yet.
struct StartFacts {
  DirectoryState directory;
  std::optional<Survey> peers;
  absl::Duration waited;  // since the peers were first asked
  // Whether the database has applied an entry. Opening it changes its files, so this comes last.
  std::optional<bool> has_applied;
  bool has_applied_forced_log = false;  // this process has done StartAction::kApplyForcedLog
};

enum class StartAction : uint8_t {
  // Another decision follows these.
  kDropHalfFounded,
  kRepairVersion,
  kTakeOver,  // converts etcd's data with --take-over-etcd-data, and refuses without
  kLock,      // also creates the directory
  kDropNote,
  kAskPeers,
  kWait,  // and ask the peers again
  kIgnoreForce,
  kOpenDatabase,
  // These end the run without a server.
  kRefuse,
  kResumeRepair,
  kReportLostLog,  // a repair follows
  // These make a new WAL.
  kFindPlace,      // joining::NextStep decides by the peers and the archive
  kStartAsListed,  // `new` or `existing`, as in etcd
  // These use the WAL that is there.
  kRestart,  // refused if the files are a copy of another member's
  kForce,
  kApplyForcedLog,  // force, apply the WAL without serving anybody, and start again
  kBumpRevision,    // and go on as kForce
};

struct StartStep {
  StartAction action;
  absl::Status reason = {};  // of kWait, kIgnoreForce, kRefuse and kResumeRepair
};

StartStep DecideStart(const Config& config, const StartFacts& facts);

// For the only voter of a cluster, which lists it at `own_urls`. An error: its data is left over.
// Its listed peers form another cluster that lists it. For data with other peer URLs than the
// flags, any cluster of two listed peers is enough, and so is a request to restore.
absl::Status CheckNotLeftOver(const Config& config, const std::vector<std::string>& own_urls,
                              const Survey& peers);

}  // namespace etcdd::server
