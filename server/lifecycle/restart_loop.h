#pragma once

// The one loop that starts a member again within its process: when a run asks for it, after a
// repair, when a full disk has space, and in a volume that was mounted late.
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
  std::optional<Damage> damage;  // what a repair can mend
  bool is_final = false;         // the operator must act, whatever `status` says
};

// What the daemon and the simulator each do in their own way.
class MemberProcess {
 public:
  virtual ~MemberProcess() = default;

  // Runs the member to its end (member_run.h).
  virtual RunEnd RunOnce(RunHistory* history) = 0;
  // Calls repair::Repair with a new host.
  virtual absl::StatusOr<DamagedPart> Repair(const Damage& damage) = 0;
  // Returns when another run is worth a try, or IsInterrupted holds.
  virtual void WaitForSpace(const absl::Status& failure) = 0;
  // The process is asked to stop, or has lost its directory.
  virtual bool IsInterrupted() = 0;

  // Whether the path of the data directory has come to lead to another directory.
  virtual bool HasLostDirectory() = 0;
  // Whose files lie there.
  virtual std::optional<Owner> OwnerOfNewDirectory() = 0;
  virtual void UseNewDirectory() = 0;
};

struct MemberEnd {
  absl::Status status;
  bool is_from_repair = false;  // so no run has logged it
};

MemberEnd RunMember(const Config& config, const base::Clock& clock, MemberProcess& process);

}  // namespace etcdd::server
