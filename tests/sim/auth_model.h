#pragma once

// What etcd's users, roles and permissions are, in the plainest form, and the states of them that
// the members have shown. It shares no code with server/auth.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "proto/auth.pb.h"

namespace etcdd::sim {

inline constexpr char kRoot[] = "root";  // the user and the role

// A key and a range_end, as KV-012 defines them.
using KeySpan = std::pair<std::string, std::string>;

struct AuthChange {
  enum class Kind {
    kEnable,
    kDisable,
    kUserAdd,
    kUserDelete,
    kPassword,
    kGrantRole,
    kRevokeRole,
    kRoleAdd,
    kRoleDelete,
    kGrantPermission,
    kRevokePermission,
  };
  Kind kind = Kind::kEnable;
  std::string user = {};
  std::string role = {};
  // The one that logs in afterwards; nullopt: the request has neither a password nor a hash.
  std::optional<std::string> password = std::nullopt;
  std::string hash = {};  // if not empty, it is sent in place of the password
  KeySpan span = {};
  authpb::Permission::Type type = authpb::Permission::READWRITE;

  bool SetsPassword() const { return kind == Kind::kUserAdd || kind == Kind::kPassword; }
  std::string Describe() const;
};

struct AuthState {
  struct User {
    std::string hash;
    std::set<std::string> roles;
    bool operator==(const User&) const = default;
  };
  using Role = std::map<KeySpan, authpb::Permission::Type>;

  bool enabled = false;
  std::map<std::string, User> users;
  std::map<std::string, Role> roles;

  bool operator==(const AuthState&) const = default;

  // Null: there is no such user.
  const User* Find(const std::string& user) const;
  bool IsAdmin(const std::string& user) const;
  // AUTH-025..027. `type` is READ or WRITE.
  bool May(const std::string& user, authpb::Permission::Type type, const KeySpan& span) const;
  // The state after the change, in which a new password has `hash`; nullopt: it is refused.
  std::optional<AuthState> After(const AuthChange& change, const std::string& hash) const;
  std::string Describe() const;
};

// Collects the states from all members, who must agree. Steps are those of position.h.
class AuthLog {
 public:
  struct Entry {
    AuthState state;
    absl::Duration first_seen;
    // The store's revisions that were seen together with this state.
    int64_t revision_min = 0;
    int64_t revision_max = 0;
    // Between the entry before and this one there may have been states that no member stopped in.
    bool after_gap = false;
  };
  using Entries = std::map<uint64_t, Entry>;

  // Begins with the state of a new cluster.
  AuthLog();

  // A member has this state at this step. An error text when another one had another.
  std::optional<std::string> Add(uint64_t step, AuthState state, int64_t revision,
                                 absl::Duration now);
  // A member was at this step and this revision at once. No effect before the step's Add.
  void See(uint64_t step, int64_t revision);

  const Entries& entries() const { return entries_; }
  const AuthState& newest() const { return entries_.rbegin()->second.state; }
  // The change that made `revision` was applied at one of the steps from the first to the last.
  uint64_t FirstStepOf(int64_t revision) const;
  uint64_t LastStepOf(int64_t revision) const;
  // Whether a state from step `from` to step `to` may be missing.
  bool HasGap(uint64_t from, uint64_t to) const;

 private:
  void MarkGap(Entries::iterator entry);

  Entries entries_;
};

}  // namespace etcdd::sim
