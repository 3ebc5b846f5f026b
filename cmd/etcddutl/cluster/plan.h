#pragma once

// Decides what `cluster apply` does next, from the directory, the machines and the live cluster.
// docs/reference/cluster-command.md has the rules.
//
// Thread-safe: no state.

#include <optional>
#include <string>
#include <vector>

namespace etcdd::utl::cluster {

enum class Service { kStopped, kFailing, kStarting, kReady };
enum class Role { kNone, kLearner, kVoter };

// How far a machine has come on its way from etcd to etcdd, or back.
enum class Stage {
  kEtcdd,     // it has no etcd to go back to
  kSwitched,  // it has one
  // The service etcd has the member in the next two.
  kEtcd,
  kPrepared,    // etcdd is installed, and cannot start
  kStopping,    // either server may still run
  kStopped,     // neither runs, and the data is still etcd's
  kConverting,  // etcdd may start, and may have converted the data
  kResuming,    // etcd is about to start on its data
  // On the way back, etcd joins as a new member.
  kLeaving,  // etcdd may still run
  kLeft,     // it is stopped, and the cluster may still list it
  kRemoved,  // the cluster does not
};

// A member of the directory, or one that it has removed.
struct Machine {
  std::string name;
  std::string peer_url;  // unlike the name, it is unique
  std::string address;

  // What the directory says.
  bool is_removed = false;
  bool is_standby = false;
  bool was_added = false;  // by `init add`

  // What ssh shows. The run holds the lock of each machine that it reaches.
  std::string fault;            // why it is not reached; the rest of this group is then unknown
  std::string objection;        // why it must not be changed, such as being of another cluster
  std::string changes;          // its copy of Facts::changes
  std::string stale_files;      // those that differ, and that need no restart
  std::string restart_cause;    // empty: it needs none
  std::string newer_files;      // those that another copy of the directory has installed
  std::string missing_files;    // that it cannot use, and that its settings will go on naming
  std::string versions;         // what a start or restart changes, such as "from 1.3.0 to 1.4.0"
  std::string switch_obstacle;  // why its etcd cannot be replaced
  Stage stage = Stage::kEtcdd;
  Service service = Service::kStopped;  // of the server that has the member
  bool is_disabled = false;             // it would not start after a reboot
  bool has_failed_over = false;         // at some time
  bool is_left_behind = false;          // a failover has removed it, and it has not joined again
  bool is_installed = false;            // it has this member's settings
  bool lacks_program = false;
  bool has_data = false;
  bool has_copied_secrets = false;  // in a home directory
  bool has_more_revocations = false;
  bool has_more_certificates = false;  // of clients, from another copy of the directory
  bool lacks_revocations = false;
  bool has_outdated_list =
      false;                // its folder lacks revocations of the directory, as after a merge
  bool has_leader = false;  // if its metrics cannot be read, this and the next are false
  bool lacks_leader = false;
  bool awaits_restore = false;
  bool is_in_settings = false;  // an installed member lists it

  // What this run has found: the error of a step that only copies or deletes files.
  std::string failure;

  // What the cluster says, if it has a quorum.
  Role role = Role::kNone;
  bool serves = false;  // it has answered a linearizable read
  bool leads = false;

  bool IsReached() const { return fault.empty(); }
  bool HasEtcdd() const { return stage <= Stage::kSwitched; }
  bool IsCutOffStandby() const { return role == Role::kLearner && is_standby && lacks_leader; }
  // Whether it has the role that the directory gives it, and works in it.
  bool IsSettled() const;
};

struct Facts {
  std::vector<Machine> machines;
  std::string changes;  // the directory's additions and removals, one a line; only grows
  // A folder that cannot be read, or a lock that another run holds. It allows only revocations.
  std::string obstacle;
  // Why this run could not add revocations to the directory. That is an obstacle too.
  std::string directory_failure;
  bool has_quorum = false;
  std::string cluster_fault;           // why no member has answered
  std::vector<std::string> strangers;  // members of the cluster that are not in `machines`
  // Not empty: why etcd cannot be replaced one member at a time.
  std::string full_stop_cause;
  // What this run has done.
  bool has_snapshot = false;
  bool has_finished = false;
};

enum class Action {
  kDone,
  kRefuse,
  kWait,
  // The rest change something.
  kTakeRevocations,
  kRevoke,
  kCopyFiles,
  kDeleteCopy,
  kStart,
  kEnable,
  kAdmit,
  kRemove,
  kRetire,
  kRestart,
  // From etcd to etcdd; switch_plan.h has these.
  kPrepare,
  kSnapshot,
  kStopServers,
  kStartConversion,
  kSwitch,  // takes the last two if they are missing, and waits for the converted data
  kFinish,
  // Back to etcd, together with kRemove and kAdmit.
  kResumeEtcd,
  kLeave,
  kJoinEtcd,
  kPromote,
};

struct Step {
  Action action = Action::kDone;
  std::string peer_url;  // of its machine, if it has one
  std::string text;      // a sentence without its full stop
  bool loses_quorum = false;
  bool needs_checks = false;  // those of migrate/migration_plan.h must pass just before it

  bool IsChange() const { return action > Action::kWait; }
  // If such a step fails, set Machine::failure and go on, so that the other machines get theirs.
  bool ChangesOnlyFiles() const { return IsChange() && action < Action::kStart; }
};

enum class Goal { kEtcdd, kFinished, kEtcd };

// What the operator has allowed with a flag.
struct Allowances {
  bool downtime = false;
  bool unreachable = false;  // to start members without a quorum, and without seeing all
  bool overwriting = false;  // of Machine::newer_files
  Goal goal = Goal::kEtcdd;
};

// Why members that are stopped stay so.
inline constexpr char kMayHaveFailedOver[] =
    "It may have failed over, so starting the others could create a second cluster. If it has not, "
    "add --ignore-unreachable";

// Why nothing may be changed: the directory is not the newest of this cluster.
std::optional<std::string> FindObjection(const Facts& facts);

// After a rehearsed or mistaken failover whose data was not set aside.
bool WouldStopServingMembers(const Machine& m, const Facts& facts);
inline constexpr char kWouldStopOthers[] =
    "has failed over, so its start would stop the members that still serve. To keep them, replace "
    "it as docs/membership.md shows, which gives up its writes since the failover. To keep those, "
    "stop the others";

// Requires: Machine::missing_files is not empty.
std::string MissingFilesText(const Machine& m);

// For a standby that votes. With one other voter, its replacement would lose the quorum.
inline constexpr char kHowToStopVoting[] =
    "Once another voter serves, follow step 3 of \"Fail back\" in docs/sites.md";

// Read the facts again after each step.
Step NextStep(const Facts& facts, Allowances allows);

// The steps if each one succeeds. They end early with a refusal, or with the wait for a quorum.
std::vector<Step> Plan(Facts facts, Allowances allows);

}  // namespace etcdd::utl::cluster
