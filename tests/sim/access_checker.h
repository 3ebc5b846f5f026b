#pragma once

// Judges who was let to do what. A caller is its credentials, and is judged in the state in which
// the request takes effect. That state lies between two steps of the auth log: the member's when
// the request arrived and when it answered, narrowed by the revision that was read or written.
//   * no reply or event shows what its caller might not read, and no write happens that its caller
//     might not make, at any of those steps;
//   * a token ends with its user or password, a simple one with AuthDisable, a JWT by time;
//   * no login succeeds with a wrong or replaced password, and none fails with the right one;
//   * whoever is refused, or loses a stream, was concerned: a change for others does neither;
//   * a watch does not outlive its permission;
//   * each step of the auth log is the effect of a change that somebody asked for and might make,
//     and each acknowledged change has its step.
//
// Pure functions over what was recorded.

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "tests/sim/auth_model.h"
#include "tests/sim/history.h"
#include "tests/sim/watch_checker.h"

namespace etcdd::sim {

struct AccessRecords {
  const History& history;
  const EventLog& log;
  const AuthLog& auth;
  const Askers& askers;
  const std::deque<WatchRun>& watches;
  bool jwt = false;
  absl::Duration token_ttl = absl::InfiniteDuration();
};

// How often the checker met each rare case, by the name of its probe.
using AccessFacts = std::map<std::string, int64_t>;

// Texts of what is wrong; empty: nothing. `facts` may be null.
std::vector<std::string> CheckAccess(const AccessRecords& records, AccessFacts* facts = nullptr);

}  // namespace etcdd::sim
