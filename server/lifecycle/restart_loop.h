#pragma once

// Runs a member, and restarts it within the same process: when a run ends with a RestartError,
// after a repair, when a full disk has space again, and when the data directory's volume is mounted
// after the member has started.
//
// Blocks for as long as the member lives.

#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/config/config.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/owner.h"
#include "server/lifecycle/run_parts.h"

namespace etcdd::server {

struct RunEnd {
  absl::Status status;           // OK: the member was stopped or removed
  std::optional<Damage> damage;  // set if the member needs a repair
  bool is_final = false;         // do not wait for disk space, even if `status` reports a full disk
};

// The operations that the loop needs. The daemon and the simulator each implement them.
class MemberProcess {
 public:
  virtual ~MemberProcess() = default;

  // Runs the member to its end (member_run.h).
  virtual RunEnd RunOnce(RunHistory* history) = 0;
  // Calls repair::Repair with a new host.
  virtual absl::StatusOr<DamagedPart> Repair(const Damage& damage) = 0;
  // Waits after a full disk until there may be enough space for a run, or IsInterrupted holds.
  virtual void WaitForSpace(const absl::Status& failure) = 0;
  // The process is asked to stop, or has lost its directory.
  virtual bool IsInterrupted() = 0;

  // Whether the data directory's path leads to another directory than at the start, for example
  // because a volume was mounted on it.
  virtual bool HasLostDirectory() = 0;
  // Returns the member whose files are in that other directory, if there is one.
  virtual std::optional<Owner> OwnerOfNewDirectory() = 0;
  virtual void UseNewDirectory() = 0;
};

struct MemberEnd {
  absl::Status status;
  bool is_from_repair = false;  // `status` comes from a repair, so no run has logged it
};

MemberEnd RunMember(const Config& config, const base::Clock& clock, MemberProcess& process);

}  // namespace etcdd::server
