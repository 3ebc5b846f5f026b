#pragma once

// What the history says of passwords and tokens: which password a user has at a step, and whether
// the token of a login still counts there. Where a change got no answer, or no member stopped in a
// state, some of that is open; so there is a question for "may" and one for "surely".
//
// Pure functions over what was recorded.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/auth_model.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

class Logins {
 public:
  // Both outlive it.
  Logins(const History& history, const AuthLog& log, bool jwt);

  // The first step at which a linearizable request can take effect: its member was there when it
  // arrived, or a change of that step had been answered when it was sent.
  uint64_t FirstStepOf(const Operation& operation) const;

  // The steps of a login at which its password may be the user's.
  std::vector<uint64_t> StepsThatMayAdmit(const Operation& login) const;
  bool IsSurelyRight(const Operation& login) const;

  // Whether the token of the operation's caller has ended at `step`: the user is gone or has
  // another password. A simple token also ends with AuthDisable, but not for a request that has
  // arrived.
  bool HasSurelyEnded(const Operation& operation, uint64_t step) const;
  bool MayHaveEnded(const Operation& operation, uint64_t step) const;

 private:
  // nullopt among them: no password at all.
  using Passwords = std::set<std::optional<std::string>>;

  Passwords PasswordsAt(const std::string& user, AuthLog::Entries::const_iterator entry) const;
  const std::vector<uint64_t>& Admitting(const Operation& login) const;
  // Whether the user has the same password at both steps.
  bool HasSamePassword(const std::string& user, uint64_t step, uint64_t other) const;

  const AuthLog& log_;
  const bool jwt_;
  std::vector<const Operation*> changes_;                        // all that were not refused
  mutable std::map<uint64_t, std::vector<uint64_t>> admitting_;  // by the login's id
};

}  // namespace etcdd::sim
