#pragma once

// Decides what `cluster restore` does next, from the machines' records and the live cluster.
// docs/reference/cluster-command.md has the rules.
//
// Every machine has its restored data before the first one records the choice. All have recorded it
// before the first member stops, all have stopped before the first one switches, and all have
// switched before the first one starts. Once a restored member has served, a run with the same
// request only ends that restore.
//
// Thread-safe: no state.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"

namespace etcdd::utl::cluster {

// The state that a restore has chosen.
struct RestoreChoice {
  std::string id;                  // tells two restores of the same request apart
  std::string request;             // what the operator has typed
  std::string state;               // for people
  std::vector<std::string> flags;  // with these, every restore has the same result
  int64_t first_revision = 0;      // of the restored cluster
  std::string loss = {};           // what the restore discards; a record of 1.5.0 does not say
};

// What `etcddutl restore` says of the data that it has built.
struct RestoredCopy {
  int64_t revision = 0;
  int64_t raised_to = 0;                   // 0: the revision is kept
  std::string time;                        // empty for a snapshot file
  std::vector<std::string> state_flags;    // likewise
  std::optional<absl::Duration> age = {};  // likewise; of that time, when the build ended
  int64_t newest_revision = 0;             // of its timeline; 0: not known
};

// Where the machine's data is. From kRecorded on, it has a record.
enum class RestorePhase { kNone, kRecorded, kSwitching, kSwitched };

// What a member has done with its old data since the restore stopped it. A machine forgets that
// when it begins to switch back.
enum class SinceStop { kUnknown, kNothing, kHasRun };

// A member of the directory, or a removed one that may still run in the old cluster.
struct RestoreMachine {
  std::string name;
  std::string fault;  // why it is not reached; the rest is then unknown, but for the next two
  bool is_removed = false;
  bool is_standby = false;

  bool has_failed_step = false;  // of this --abort; `fault` has the cause
  bool is_installed = false;
  bool has_settings = false;         // of this cluster
  bool has_edited_settings = false;  // since the member's last start
  bool lacks_program = false;
  bool has_other_revocations = false;  // its machine or the directory has more than its folder
  std::string newer_files;             // as in Machine, unless they may be overwritten
  bool is_left_behind = false;         // the cluster has gone on without it, as by a failover
  bool has_data = false;
  bool runs = false;
  bool has_leader = false;
  bool is_settled = false;
  bool has_ended_restore = false;  // and no other one has begun since

  // These describe the record.
  RestorePhase phase = RestorePhase::kNone;
  RestoreChoice choice;
  bool is_of_old_tool = false;     // 1.4.0 has begun it; the rest is then unknown
  bool has_stage = false;          // it has all that the switch needs, in both directions
  bool has_lost_old_data = false;  // someone has taken away what the switch had set aside
  bool ran_before = false;
  bool was_started = false;  // on the restored data
  bool has_served = false;   // likewise
  SinceStop since_stop = SinceStop::kUnknown;

  std::optional<RestoredCopy> copy;  // that this run has built

  bool HasRecord() const { return phase != RestorePhase::kNone; }
};

struct RestoreFacts {
  std::vector<RestoreMachine> machines;  // the first is no removed one
  bool has_quorum = false;
  std::string cluster_fault;        // why no member has answered
  int64_t revision = 0;             // the highest that a member has told
  int64_t used_revision = 0;        // the same, or what the data of a stopped member shows
  int64_t bump_min = 0;             // the least that is safely above it
  bool may_have_used_auth = false;  // known only once a restored member has served
};

enum class RestoreAction {
  // These five end the run.
  kDone,
  kRefuse,
  kFinish,       // deletes the records; the cluster has the requested state
  kFinishStale,  // the same, but the cluster has moved on, so the request is not met
  kFinishAsIs,   // the same, although some members do not serve the restored data

  kWait,
  kInstall,
  kBuild,
  kRecord,
  kStop,
  kSwitch,
  kStart,
  // These take a restore back, or make way for another one.
  kStopRestored,
  kSwitchBack,
  kDiscard,
  kStartOld,
  kGiveUp,
  kForget,
};

struct RestoreStep {
  RestoreAction action = RestoreAction::kDone;
  std::vector<size_t> machines = {};  // positions in RestoreFacts::machines; all at once
  std::string text = {};              // without its last full stop
  RestoreChoice choice = {};          // for kBuild, only its flags are set
  bool adopts_choice = false;         // the run is responsible for it from this step on

  bool EndsRun() const { return action < RestoreAction::kWait; }
};

// The command, and what its run has done so far.
struct RestoreRun {
  bool aborts = false;
  bool ignores_unreachable = false;  // an abort may start members without seeing all
  std::string new_id;                // for the choice, if this run makes one
  std::string request;
  std::string file;                      // the snapshot file's name; empty for an archive
  std::string members_flag;              // --initial-cluster=...
  std::vector<std::string> state_flags;  // as typed, but with an absolute time
  std::string revision_flag;             // empty: the revision is bumped
  bool asks_for_latest = false;          // of the members' own archive

  std::string adopted_id;
  std::set<RestoreAction> taken;

  void Note(const RestoreStep& step);
};

// Read the facts again after each step.
RestoreStep NextRestoreStep(const RestoreFacts& facts, const RestoreRun& run);

// The steps if each one succeeds. They end early with a build that chooses the state.
std::vector<RestoreStep> PlanRestore(RestoreFacts facts, RestoreRun run);

// For the machine's next record: whether its member ran on the data from before any restore.
bool RanBeforeRestore(const RestoreMachine& m);

}  // namespace etcdd::utl::cluster
