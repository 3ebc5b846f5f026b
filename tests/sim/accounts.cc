#include "tests/sim/accounts.h"

#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/auth/password_hash.h"
#include "server/base/check.h"
#include "tests/sim/client.h"

namespace etcdd::sim {
namespace {

using authpb::Permission;

constexpr const char* kUsers[] = {kRoot, "u1", "u2"};
constexpr const char* kRoles[] = {"r0", "r1", "r2"};
constexpr absl::Duration kSetUpPauseMax = absl::Milliseconds(50);
constexpr absl::Duration kChangePauseMax = absl::Milliseconds(2500);
constexpr absl::Duration kLoginPauseMax = absl::Milliseconds(2500);
// About the time from a request to its entry.
constexpr absl::Duration kRaceMax = absl::Milliseconds(20);
constexpr size_t kHashedPasswords = 8;

// Of what the other clients use: keys k00 to k11, and the queues below q.
KeySpan RandomSpan(base::Random& random) {
  const KeySpan spans[] = {
      {"k", "r"}, {"k", std::string(1, '\0')}, {"k", "l"}, {"k", "k06"}, {"k06", "l"}, {"k03", ""},
      {"q", "r"}};
  return spans[random.Uniform(std::size(spans))];
}

// Made once: a hash takes as long as a hundred requests.
const std::string& HashOf(const std::string& password) {
  static auto& hashes = *new std::map<std::string, std::string>;
  std::string& known = hashes[password];
  if (known.empty()) {
    auto hash =
        auth::HashPassword(password, auth::kBcryptCostMin, std::string(auth::kSaltBytes, 's'));
    ETCDD_CHECK(hash.ok());
    known = *std::move(hash);
  }
  return known;
}

template <typename Container>
auto RandomElement(const Container& container, base::Random& random) {
  const auto at = static_cast<ptrdiff_t>(random.Uniform(std::size(container)));
  return *std::next(std::begin(container), at);
}

}  // namespace

Accounts::Accounts(int number, uint64_t seed, const ClientWorld& world, const AuthLog* log)
    : sender_(number, seed, world), log_(log) {}

void Accounts::Start() {
  started_ = true;
  ChangeSoon();
  LogInSoon();
}

std::string Accounts::RandomUser() { return RandomElement(kUsers, sender_.random()); }
std::string Accounts::RandomRole() { return RandomElement(kRoles, sender_.random()); }

Caller Accounts::PickCaller() {
  if (!started_ || sender_.OneIn(10)) return {};
  const std::string user = RandomUser();
  const std::vector<const Operation*>& logins = logins_[user];
  if (logins.empty() || sender_.OneIn(logged_in_.contains(user) ? 4 : 2)) return {user};
  return {user, sender_.OneIn(8) ? RandomElement(logins, sender_.random()) : logins.back()};
}

void Accounts::OnEnd(const Operation& operation) {
  const Caller& caller = operation.caller;
  if (caller.login == nullptr) return;
  std::vector<const Operation*>& logins = logins_[caller.user];
  if (caller.login->end > logins.back()->end) {
    logins.push_back(caller.login);
    logged_in_.insert(caller.user);
  }
  if (IsTokenError(operation.error) && caller.login == logins.back()) logged_in_.erase(caller.user);
}

// --- Changes ---

void Accounts::ChangeSoon() {
  sender_.Within(is_set_up_ ? kChangePauseMax : kSetUpPauseMax, [this] {
    std::optional<AuthChange> change;
    if (!is_set_up_ || sender_.OneIn(2) || !log_->newest().enabled) change = NextRepair();
    is_set_up_ |= !change.has_value();
    Change(change ? *std::move(change) : RandomChange());
  });
}

std::optional<AuthChange> Accounts::NextRepair() {
  const AuthState& state = log_->newest();
  if (state.Find(kRoot) == nullptr) return NewPassword(AuthChange::Kind::kUserAdd, kRoot);
  if (!state.IsAdmin(kRoot))
    return {{.kind = AuthChange::Kind::kGrantRole, .user = kRoot, .role = kRoot}};
  if (is_set_up_ && !state.enabled) return {{.kind = AuthChange::Kind::kEnable}};
  for (const char* role : kRoles) {
    if (!state.roles.contains(role)) return {{.kind = AuthChange::Kind::kRoleAdd, .role = role}};
    if (!state.roles.at(role).empty()) continue;
    // Most requests are to be granted.
    if (sender_.OneIn(3)) return RandomGrant(role);
    return {{.kind = AuthChange::Kind::kGrantPermission, .role = role, .span = {"k", "r"}}};
  }
  for (const char* user : kUsers) {
    if (state.Find(user) == nullptr) return NewPassword(AuthChange::Kind::kUserAdd, user);
    if (locked_out_.contains(user)) return NewPassword(AuthChange::Kind::kPassword, user);
    if (!state.Find(user)->roles.empty()) continue;
    return {{.kind = AuthChange::Kind::kGrantRole, .user = user, .role = RandomRole()}};
  }
  return std::nullopt;
}

AuthChange Accounts::RandomGrant(const std::string& role) {
  const Permission::Type types[] = {Permission::READ, Permission::WRITE, Permission::READWRITE};
  const KeySpan span = RandomSpan(sender_.random());
  return {.kind = AuthChange::Kind::kGrantPermission,
          .role = role,
          .span = span,
          .type = RandomElement(types, sender_.random())};
}

AuthChange Accounts::NewPassword(AuthChange::Kind kind, const std::string& user) {
  AuthChange change{.kind = kind, .user = user};
  const uint64_t form = kind == AuthChange::Kind::kUserAdd ? 0 : sender_.random().Uniform(5);
  if (form < 2) {
    change.password = absl::StrCat("password", ++serial_);
  } else if (form < 4) {
    change.password = absl::StrCat(kHashedPasswordPrefix, ++serial_ % kHashedPasswords);
    change.hash = HashOf(*change.password);
  }
  return change;
}

AuthChange Accounts::RandomChange() {
  const AuthState& state = log_->newest();
  const std::string user = RandomUser();
  const std::string role = RandomRole();
  const uint64_t draw = sender_.random().Uniform(20);
  if (draw < 4) return NewPassword(AuthChange::Kind::kPassword, user);
  if (draw < 6)
    return {.kind = state.enabled ? AuthChange::Kind::kDisable : AuthChange::Kind::kEnable};
  if (draw < 7) return {.kind = AuthChange::Kind::kUserDelete, .user = user};
  if (draw < 8) return {.kind = AuthChange::Kind::kRoleDelete, .role = role};
  if (draw < 11) {
    return {.kind = AuthChange::Kind::kGrantRole,
            .user = user,
            .role = sender_.OneIn(5) ? kRoot : role};
  }
  if (draw < 14 && state.Find(user) != nullptr && !state.Find(user)->roles.empty()) {
    return {.kind = AuthChange::Kind::kRevokeRole,
            .user = user,
            .role = RandomElement(state.Find(user)->roles, sender_.random())};
  }
  if (draw < 17 && state.roles.contains(role) && !state.roles.at(role).empty()) {
    return {.kind = AuthChange::Kind::kRevokePermission,
            .role = role,
            .span = RandomElement(state.roles.at(role), sender_.random()).first};
  }
  return RandomGrant(role);
}

void Accounts::Change(AuthChange change) {
  if (is_set_up_) Race(change);
  Operation operation;
  operation.kind = OperationKind::kAuthChange;
  operation.caller = sender_.OneIn(4) ? PickCaller() : Caller{kRoot};
  operation.change = std::move(change);
  operation.patience = absl::Seconds(3);
  if (sender_.OneIn(3)) sender_.DrawDeadline(&operation);
  if (sender_.OneIn(12)) sender_.Hurry(&operation);
  sender_.Send(std::move(operation), [this](const Operation& ended) {
    const AuthChange& asked = ended.change;
    if (asked.SetsPassword() && ended.result != Result::kRefused) {
      passwords_[asked.user].push_back(asked.password.value_or(""));
      locked_out_.erase(asked.user);
    }
    ChangeSoon();
  });
}

void Accounts::Race(const AuthChange& change) {
  if (change.kind == AuthChange::Kind::kPassword && !passwords_[change.user].empty()) {
    sender_.Within(kRaceMax, [this, user = change.user, old = passwords_[change.user].back()] {
      sender_.Roam();
      LogIn(user, old);
    });
    return;
  }
  const Caller caller = change.kind == AuthChange::Kind::kEnable ? Caller() : PickCaller();
  sender_.Within(2 * kRaceMax, [this, caller] {
    Operation operation = Client::Read("k", "l", /*serializable=*/false);
    if (sender_.OneIn(3)) {
      operation = Client::Put("k03", absl::StrCat("a", ++serial_));
    } else if (sender_.OneIn(3)) {
      operation = Operation();
      operation.kind = OperationKind::kUserGet;
      operation.read_only = true;
      operation.name = RandomUser();
    }
    operation.caller = caller;
    sender_.Roam();
    sender_.Send(std::move(operation), nullptr);
  });
}

// --- Logins ---

void Accounts::LogInSoon() {
  sender_.Within(kLoginPauseMax, [this] {
    LogInSoon();
    const std::string user = RandomUser();
    const std::vector<std::string>& passwords = passwords_[user];
    if (passwords.empty() || !log_->newest().enabled) return;
    if (!logged_in_.contains(user)) return LogIn(user, passwords.back());
    if (!sender_.OneIn(6)) return;
    LogIn(user, sender_.OneIn(2) ? "" : RandomElement(passwords, sender_.random()));
  });
}

void Accounts::LogIn(const std::string& user, const std::string& password) {
  Operation login;
  login.kind = OperationKind::kLogin;
  login.read_only = true;
  login.name = user;
  login.value = password;
  if (sender_.OneIn(15)) sender_.Hurry(&login);
  sender_.Send(std::move(login), [this](const Operation& ended) {
    if (ended.result == Result::kOk) {
      logins_[ended.name].push_back(&ended);
      logged_in_.insert(ended.name);
    } else if (IsWrongPassword(ended.error) && ended.value == passwords_[ended.name].back()) {
      locked_out_.insert(ended.name);
    }
  });
}

}  // namespace etcdd::sim
