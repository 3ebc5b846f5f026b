#include "tests/sim/logins.h"

#include <algorithm>
#include <iterator>

namespace etcdd::sim {

Logins::Logins(const History& history, const AuthLog& log, bool jwt) : log_(log), jwt_(jwt) {
  for (const Operation& operation : history.operations) {
    if (operation.kind == OperationKind::kAuthChange && operation.result != Result::kRefused) {
      changes_.push_back(&operation);
    }
  }
}

uint64_t Logins::FirstStepOf(const Operation& operation) const {
  uint64_t step = operation.arrival.auth_step;
  for (const Operation* change : changes_) {
    if (change->result != Result::kOk || change->end >= operation.call) continue;
    step = std::max(step, change->answer.auth_step);
  }
  return step;
}

// The hash came with one of the changes that were under way when it first appeared.
Logins::Passwords Logins::PasswordsAt(const std::string& user,
                                      AuthLog::Entries::const_iterator entry) const {
  const AuthState::User* const now = entry->second.state.Find(user);
  if (now == nullptr || !entry->second.state.enabled) return {std::nullopt};
  auto before = std::prev(entry);
  for (; before != log_.entries().begin(); entry = before--) {
    const AuthState::User* const then = before->second.state.Find(user);
    if (then == nullptr || then->hash != now->hash) break;
  }
  Passwords passwords;
  for (const Operation* change : changes_) {
    if (!change->change.SetsPassword() || change->change.user != user) continue;
    if (change->call >= entry->second.first_seen) continue;
    if (change->result == Result::kOk) {
      const uint64_t from = change->arrival.auth_step;
      const uint64_t to = change->answer.auth_step;
      if (from >= entry->first || to <= before->first) continue;
      const bool alone = from == before->first && to == entry->first && !entry->second.after_gap;
      if (alone) return {change->change.password};
    }
    passwords.insert(change->change.password);
  }
  return passwords;
}

std::vector<uint64_t> Logins::StepsThatMayAdmit(const Operation& login) const {
  std::vector<uint64_t> steps;
  const auto end = log_.entries().end();
  for (auto entry = log_.entries().lower_bound(FirstStepOf(login));
       entry != end && entry->first <= login.answer.auth_step; ++entry) {
    if (PasswordsAt(login.name, entry).contains(login.value)) steps.push_back(entry->first);
  }
  return steps;
}

bool Logins::IsSurelyRight(const Operation& login) const {
  const uint64_t from = FirstStepOf(login);
  if (log_.HasGap(from, login.answer.auth_step)) return false;
  const auto end = log_.entries().end();
  for (auto entry = log_.entries().lower_bound(from);
       entry != end && entry->first <= login.answer.auth_step; ++entry) {
    if (PasswordsAt(login.name, entry) != Passwords{login.value}) return false;
  }
  return true;
}

const std::vector<uint64_t>& Logins::Admitting(const Operation& login) const {
  const auto [found, added] = admitting_.try_emplace(login.id);
  if (added && !log_.HasGap(FirstStepOf(login), login.answer.auth_step)) {
    found->second = StepsThatMayAdmit(login);
  }
  return found->second;
}

bool Logins::HasSamePassword(const std::string& user, uint64_t step, uint64_t other) const {
  const AuthState::User* const one = log_.entries().at(step).state.Find(user);
  const AuthState::User* const another = log_.entries().at(other).state.Find(user);
  return one != nullptr && another != nullptr && one->hash == another->hash;
}

bool Logins::HasSurelyEnded(const Operation& operation, uint64_t step) const {
  const Operation* const login = operation.caller.login;
  if (login == nullptr || Admitting(*login).empty() || !log_.entries().contains(step)) return false;
  const uint64_t issued = Admitting(*login).back();
  if (step <= issued) return false;
  if (!HasSamePassword(login->name, issued, step)) return true;
  for (auto entry = log_.entries().find(issued);
       !jwt_ && entry != log_.entries().end() && entry->first <= operation.arrival.auth_step;
       ++entry) {
    if (!entry->second.state.enabled) return true;
  }
  return false;
}

bool Logins::MayHaveEnded(const Operation& operation, uint64_t step) const {
  const Operation* const login = operation.caller.login;
  if (login == nullptr) return false;
  if (Admitting(*login).empty()) return true;
  const uint64_t issued = Admitting(*login).front();
  const uint64_t from = std::min(issued, step);
  const uint64_t to = std::max(Admitting(*login).back(), step);
  for (auto entry = log_.entries().lower_bound(from);
       entry != log_.entries().end() && entry->first <= to; ++entry) {
    if (!HasSamePassword(login->name, issued, entry->first)) return true;
    if (!jwt_ && !entry->second.state.enabled) return true;
  }
  return log_.HasGap(from, to);
}

}  // namespace etcdd::sim
