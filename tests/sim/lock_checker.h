#pragma once

// Judges locks and elections: each has one holder (LOCK-002..006, ELEC-001..006).
//   * a client is told that it holds only while no older key is in the queue;
//   * the key of a client that was told so stays until that client gives it up or its lease ends,
//     whatever becomes of other requests with the same lease;
//   * every key and value in a queue was asked for;
//   * Leader and Observe name a leader, with a value that it had.
//
// Pure functions over what was recorded.

#include <cstdint>
#include <string>
#include <vector>

#include "tests/sim/history.h"

namespace etcdd::sim {

struct LockFacts {
  Askers askers;  // of all revisions that change a queue
  int64_t waited = 0;
  int64_t withdrawn = 0;
  int64_t granted_again_elsewhere = 0;
  int64_t holder_asked_and_gave_up = 0;
  int64_t lost_with_lease = 0;
};

// Texts of what is wrong; empty: nothing. `facts` may be null.
std::vector<std::string> CheckLocks(const History& history, const EventLog& log,
                                    LockFacts* facts = nullptr);

// The first revision at which an answered Lock or Campaign had no older key before it.
int64_t WonAt(const Operation& granted, const Model& model);

}  // namespace etcdd::sim
