#include "tests/sim/auth_model.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "tests/sim/position.h"

namespace etcdd::sim {
namespace {

using authpb::Permission;

// The first key behind the span. No key of the simulator begins with this byte.
std::string EndOf(const KeySpan& span) {
  if (span.second.empty()) return span.first + '\0';
  return span.second == std::string(1, '\0') ? "\xff" : span.second;
}

std::string DescribePermission(const KeySpan& span, Permission::Type type) {
  return absl::StrCat(Permission::Type_Name(type), " ", span.first, "..",
                      absl::CEscape(span.second));
}

bool ChangeUser(const AuthChange& change, const std::string& hash, AuthState* state) {
  using Kind = AuthChange::Kind;
  if (change.kind == Kind::kUserAdd) {
    return state->users.emplace(change.user, AuthState::User{hash, {}}).second;
  }
  const auto user = state->users.find(change.user);
  if (user == state->users.end()) return false;
  const bool is_needed = state->enabled && change.user == kRoot;  // AUTH-013
  if (change.kind == Kind::kUserDelete) {
    state->users.erase(user);
    return !is_needed;
  }
  if (change.kind == Kind::kPassword) {
    user->second.hash = hash;
    return true;
  }
  if (change.kind == Kind::kGrantRole) {
    user->second.roles.insert(change.role);
    return change.role == kRoot || state->roles.contains(change.role);
  }
  return user->second.roles.erase(change.role) > 0 && !(is_needed && change.role == kRoot);
}

bool ChangeRole(const AuthChange& change, AuthState* state) {
  using Kind = AuthChange::Kind;
  if (change.kind == Kind::kRoleAdd) return state->roles.try_emplace(change.role).second;
  const auto role = state->roles.find(change.role);
  if (role == state->roles.end()) return false;
  if (change.kind == Kind::kRevokePermission) return role->second.erase(change.span) > 0;
  if (change.kind == Kind::kGrantPermission) {
    role->second[change.span] = change.type;
    return true;
  }
  state->roles.erase(role);
  for (auto& [name, user] : state->users) user.roles.erase(change.role);
  return !(state->enabled && change.role == kRoot);
}

}  // namespace

std::string AuthChange::Describe() const {
  const std::string secret =
      absl::StrCat(password ? absl::StrCat(" '", *password, "'") : " by neither",
                   hash.empty() ? "" : " by hash");
  switch (kind) {
    case Kind::kEnable:
      return "enable";
    case Kind::kDisable:
      return "disable";
    case Kind::kUserAdd:
      return absl::StrCat("add user ", user, secret);
    case Kind::kUserDelete:
      return absl::StrCat("delete user ", user);
    case Kind::kPassword:
      return absl::StrCat("password of ", user, secret);
    case Kind::kGrantRole:
      return absl::StrCat("grant ", role, " to ", user);
    case Kind::kRevokeRole:
      return absl::StrCat("revoke ", role, " from ", user);
    case Kind::kRoleAdd:
      return absl::StrCat("add role ", role);
    case Kind::kRoleDelete:
      return absl::StrCat("delete role ", role);
    case Kind::kGrantPermission:
      return absl::StrCat("grant ", DescribePermission(span, type), " to ", role);
    case Kind::kRevokePermission:
      return absl::StrCat("revoke ", DescribePermission(span, type), " from ", role);
  }
  return "?";
}

const AuthState::User* AuthState::Find(const std::string& user) const {
  const auto found = users.find(user);
  return found == users.end() ? nullptr : &found->second;
}

bool AuthState::IsAdmin(const std::string& user) const {
  const User* const found = Find(user);
  return found != nullptr && found->roles.contains(kRoot);
}

bool AuthState::May(const std::string& user, Permission::Type type, const KeySpan& span) const {
  const User* const found = Find(user);
  if (found == nullptr) return false;
  if (found->roles.contains(kRoot)) return true;
  std::set<KeySpan> held;  // each with the first key behind it
  for (const auto& [name, role] : roles) {
    if (!found->roles.contains(name)) continue;
    for (const auto& [granted, granted_type] : role) {
      if (granted_type != type && granted_type != Permission::READWRITE) continue;
      held.emplace(granted.first, EndOf(granted));
    }
  }
  std::string uncovered = span.first;
  for (const auto& [begin, end] : held) {
    if (begin <= uncovered) uncovered = std::max(uncovered, end);
  }
  return uncovered >= EndOf(span);
}

std::optional<AuthState> AuthState::After(const AuthChange& change, const std::string& hash) const {
  using Kind = AuthChange::Kind;
  AuthState next = *this;
  bool taken = true;
  switch (change.kind) {
    case Kind::kEnable:
      next.enabled = true;
      taken = IsAdmin(kRoot);
      break;
    case Kind::kDisable:
      next.enabled = false;
      break;
    case Kind::kUserAdd:
    case Kind::kUserDelete:
    case Kind::kPassword:
    case Kind::kGrantRole:
    case Kind::kRevokeRole:
      taken = ChangeUser(change, hash, &next);
      break;
    case Kind::kRoleAdd:
    case Kind::kRoleDelete:
    case Kind::kGrantPermission:
    case Kind::kRevokePermission:
      taken = ChangeRole(change, &next);
      break;
  }
  if (!taken) return std::nullopt;
  return next;
}

std::string AuthState::Describe() const {
  std::string text = enabled ? "on" : "off";
  for (const auto& [name, user] : users) {
    absl::StrAppend(&text, "; user ", name, " ", user.hash, " {", absl::StrJoin(user.roles, " "),
                    "}");
  }
  for (const auto& [name, role] : roles) {
    absl::StrAppend(&text, "; role ", name);
    for (const auto& [span, type] : role) {
      absl::StrAppend(&text, " (", DescribePermission(span, type), ")");
    }
  }
  return text;
}

AuthLog::AuthLog() { Add(AuthStep(1, false), {}, 1, absl::ZeroDuration()); }

std::optional<std::string> AuthLog::Add(uint64_t step, AuthState state, int64_t revision,
                                        absl::Duration now) {
  if (const auto known = entries_.find(step); known != entries_.end()) {
    See(step, revision);
    if (known->second.state == state) return std::nullopt;
    return absl::StrCat("members differ in users and permissions at step ", step, ": ",
                        known->second.state.Describe(), " / ", state.Describe());
  }
  const auto added = entries_.emplace(step, Entry{std::move(state), now, revision, revision}).first;
  MarkGap(added);
  MarkGap(std::next(added));
  return std::nullopt;
}

// One change enables, disables, or makes the next auth revision. Where that one shows no
// difference, two changes may have undone each other.
void AuthLog::MarkGap(Entries::iterator entry) {
  if (entry == entries_.begin() || entry == entries_.end()) return;
  const auto& [step, before] = *std::prev(entry);
  const uint64_t distance = entry->first - step;
  entry->second.after_gap = distance > 2 || before.state == entry->second.state;
}

void AuthLog::See(uint64_t step, int64_t revision) {
  const auto found = entries_.find(step);
  if (found == entries_.end()) return;
  found->second.revision_min = std::min(found->second.revision_min, revision);
  found->second.revision_max = std::max(found->second.revision_max, revision);
}

uint64_t AuthLog::FirstStepOf(int64_t revision) const {
  for (auto entry = entries_.rbegin(); entry != entries_.rend(); ++entry) {
    if (entry->second.revision_min < revision) return entry->first;
  }
  return entries_.begin()->first;
}

uint64_t AuthLog::LastStepOf(int64_t revision) const {
  for (const auto& [step, entry] : entries_) {
    if (entry.revision_max >= revision) return step;
  }
  return std::numeric_limits<uint64_t>::max();
}

bool AuthLog::HasGap(uint64_t from, uint64_t to) const {
  for (auto entry = entries_.upper_bound(from); entry != entries_.end(); ++entry) {
    if (entry == entries_.begin()) continue;
    if (std::prev(entry)->first >= to) return false;
    if (entry->second.after_gap) return true;
  }
  return to > entries_.rbegin()->first;
}

}  // namespace etcdd::sim
