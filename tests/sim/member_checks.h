#pragma once

// What the simulator looks at after each task of a member: the invariants of its parts, how far it
// has come, and its users and permissions, which must be those of the others at the same step.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "tests/sim/auth_model.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

class SimMember;

class MemberChecks {
 public:
  // Both outlive it.
  MemberChecks(History* history, AuthLog* auth_log) : history_(history), auth_log_(auth_log) {}

  // A text when the member contradicts another one. A broken invariant ends the program.
  std::optional<std::string> AfterTask(SimMember& member, absl::Duration now);

 private:
  struct Seen {
    uint64_t life = 0;
    Position position;
    uint64_t tasks = 0;
    bool has_auth_state = false;  // that of `position` is in the log
  };

  History* const history_;
  AuthLog* const auth_log_;
  std::map<int, Seen> seen_;  // by member
};

}  // namespace etcdd::sim
