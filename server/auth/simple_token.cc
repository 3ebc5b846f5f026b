#include "server/auth/simple_token.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"

namespace etcdd::auth {
namespace {

constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
// The search for expired tokens visits every user, so it runs at most this often.
constexpr absl::Duration kDropInterval = absl::Seconds(1);

}  // namespace

SimpleTokens::SimpleTokens(const base::Clock& clock, base::Random& random, absl::Duration ttl,
                           size_t tokens_max)
    : clock_(clock),
      random_(random),
      ttl_(ttl > absl::ZeroDuration() ? ttl : kSimpleTokenTtlDefault),
      tokens_max_(tokens_max) {}

std::string SimpleTokens::NewPrefix() {
  std::string prefix;
  for (size_t i = 0; i < kSimpleTokenLetters; ++i) {
    prefix.push_back(kLetters[random_.Uniform(kLetters.size())]);
  }
  return prefix;
}

absl::StatusOr<std::string> SimpleTokens::Assign(const Authentication& authentication) {
  DropExpired();
  std::string text = absl::StrCat(
      absl::string_view(authentication.prefix.data(), authentication.prefix.size()), ".",
      authentication.index);
  // Letters and index are unique together; a log that says otherwise is not to break this member.
  if (auto found = by_text_.find(Abseil(text)); found != by_text_.end()) Erase(*found);
  if (size() >= tokens_max_) Erase(by_count_.rbegin()->second.front().tokens.begin());
  const auto user = FindOrAddUser(authentication.username);
  Token& token = user->tokens.emplace_back();
  token.text.assign(text.begin(), text.end());
  token.user = user;
  token.last_use_ns = absl::ToInt64Nanoseconds(clock_.Monotonic());
  by_text_.insert(std::prev(user->tokens.end()));
  Regroup(user, user->tokens.size() - 1);
  return text;
}

absl::StatusOr<std::string> SimpleTokens::Sign(const AuthInfo&) const {
  return absl::UnimplementedError("etcdserver: simple tokens are not signed");
}

std::optional<AuthInfo> SimpleTokens::Check(std::string_view token, uint64_t auth_revision) {
  DropExpired();
  const auto found = by_text_.find(Abseil(token));
  const absl::Duration now = clock_.Monotonic();
  if (found == by_text_.end() || ExpiryOf(**found) <= now) return std::nullopt;
  (*found)->last_use_ns = absl::ToInt64Nanoseconds(now);
  const auto user = (*found)->user;
  user->tokens.splice(user->tokens.end(), user->tokens, *found);
  Regroup(user, user->tokens.size());
  return AuthInfo{user->name, auth_revision};
}

uint64_t SimpleTokens::IndexToWaitFor(std::string_view token) const {
  if (token.size() <= kSimpleTokenLetters + 1 || token[kSimpleTokenLetters] != '.') return 0;
  if (token.find_first_not_of(kLetters) != kSimpleTokenLetters) return 0;
  token.remove_prefix(kSimpleTokenLetters + 1);
  if (token.find_first_not_of("0123456789") != std::string_view::npos) return 0;
  uint64_t index = 0;
  if (!absl::SimpleAtoi(absl::string_view(token.data(), token.size()), &index)) return 0;
  return index + 1;  // that of the authenticate entry; it wraps to 0 for an index that is none
}

void SimpleTokens::InvalidateUser(std::string_view username) {
  const auto found = by_name_.find(Abseil(username));
  if (found == by_name_.end()) return;
  Tokens& tokens = found->second->tokens;
  const size_t count = tokens.size();
  for (; !tokens.empty(); tokens.pop_front()) by_text_.erase(tokens.begin());
  Regroup(found->second, count);
}

void SimpleTokens::InvalidateAll() {
  by_text_.clear();
  by_name_.clear();
  by_count_.clear();
  name_bytes_ = 0;
}

uint64_t SimpleTokens::bytes() const {
  constexpr size_t kPointer = sizeof(void*);
  return size() * (sizeof(Token) + 2 * kPointer) + by_text_.capacity() * (kPointer + 1) +
         by_name_.size() * (sizeof(User) + 2 * kPointer) +
         by_name_.capacity() * (3 * kPointer + 1) + name_bytes_;
}

void SimpleTokens::DropExpired() {
  const absl::Duration now = clock_.Monotonic();
  if (now < next_drop_) return;
  absl::Duration next_expiry = now + ttl_;
  std::vector<Tokens::iterator> expired;
  for (auto& [count, users] : by_count_) {
    for (User& user : users) {
      auto token = user.tokens.begin();
      while (token != user.tokens.end() && ExpiryOf(*token) <= now) expired.push_back(token++);
      if (token != user.tokens.end()) next_expiry = std::min(next_expiry, ExpiryOf(*token));
    }
  }
  for (const auto token : expired) Erase(token);
  next_drop_ = std::max(next_expiry, now + kDropInterval);
  if (by_text_.size() < by_text_.capacity() / 8) by_text_.rehash(0);
  if (by_name_.size() < by_name_.capacity() / 8) by_name_.rehash(0);
}

absl::Duration SimpleTokens::ExpiryOf(const Token& token) const {
  return absl::Nanoseconds(token.last_use_ns) + ttl_;
}

SimpleTokens::Users::iterator SimpleTokens::FindOrAddUser(std::string_view name) {
  if (const auto found = by_name_.find(Abseil(name)); found != by_name_.end()) return found->second;
  Users& group = by_count_[0];
  const auto user = group.insert(group.end(), User{std::string(name), {}});
  by_name_.emplace(user->name, user);
  name_bytes_ += name.size();
  return user;
}

void SimpleTokens::Regroup(Users::iterator user, size_t former_count) {
  const auto former = by_count_.find(former_count);
  if (user->tokens.empty()) {
    name_bytes_ -= user->name.size();
    by_name_.erase(user->name);
    former->second.erase(user);
  } else {
    Users& group = by_count_[user->tokens.size()];
    group.splice(group.end(), former->second, user);
  }
  if (former->second.empty()) by_count_.erase(former);
}

void SimpleTokens::Erase(Tokens::iterator token) {
  const auto user = token->user;
  by_text_.erase(token);
  user->tokens.erase(token);
  Regroup(user, user->tokens.size() + 1);
}

}  // namespace etcdd::auth
