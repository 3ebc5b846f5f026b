#pragma once

// The client that keeps changing users, roles, permissions and passwords, switches auth on and off,
// and logs in. The other clients take their credentials from it: tokens new and old, certificates,
// or none.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/auth_model.h"
#include "tests/sim/sender.h"

namespace etcdd::sim {

class Accounts {
 public:
  // `log` tells it what there is to change, and outlives it.
  Accounts(int number, uint64_t seed, const ClientWorld& world, const AuthLog* log);

  // Without it auth stays off, and all callers are anonymous.
  void Start();
  void Stop() { sender_.Stop(); }

  Caller PickCaller();
  // A request has ended. If its token was refused, the user logs in again, unless its library
  // has done so.
  void OnEnd(const Operation& operation);

 private:
  void ChangeSoon();
  // What users and roles lack to be of use.
  std::optional<AuthChange> NextRepair();
  AuthChange RandomChange();
  AuthChange RandomGrant(const std::string& role);
  AuthChange NewPassword(AuthChange::Kind kind, const std::string& user);
  void Change(AuthChange change);
  // Sends the requests that race with the change.
  void Race(const AuthChange& change);

  void LogInSoon();
  void LogIn(const std::string& user, const std::string& password);
  std::string RandomUser();
  std::string RandomRole();

  Sender sender_;
  const AuthLog* const log_;
  bool started_ = false;
  bool is_set_up_ = false;
  uint64_t serial_ = 0;
  // By user, the newest last.
  std::map<std::string, std::vector<std::string>> passwords_;  // as asked for
  std::map<std::string, std::vector<const Operation*>> logins_;
  std::set<std::string> logged_in_;   // the newest token is not known to have ended
  std::set<std::string> locked_out_;  // the newest password does not log in
};

}  // namespace etcdd::sim
