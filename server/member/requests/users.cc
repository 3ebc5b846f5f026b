#include "server/member/requests/users.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proto/raft_internal.pb.h"
#include "server/auth/password_hash.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::server {
namespace {

using apply::AuthRequestKind;
using base::ApiError;
using base::ErrorId;

// No bcrypt hash, so no password matches. Older releases take an entry without any hash for one
// that sets the empty password.
constexpr std::string_view kLockedHash = "*";

std::string Reply(const MemberCore& member, std::string_view token) {
  std::string reply;
  member.AppendHeader(&reply);
  base::AppendBytesField(2, token, &reply);
  return reply;
}

}  // namespace

// --- Logins --------------------------------------------------------------------------------------

// AUTH-041. What this member knows of the user must not be older than the request.
void Users::Authenticate(Login login, Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  parts_.member->LinearizableRead(
      [this, login = std::move(login), done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return done(std::move(status), {});
        auto hash = parts_.auth->PasswordHash(login.name);
        if (!hash.ok()) {
          if (parts_.auth->enabled()) {
            ETCDD_LOG(kWarn, "invalid authentication was requested",
                      {{"user", login.name}, base::LogField(hash.status())});
          }
          return done(hash.status(), {});
        }
        CheckPassword(std::move(login), *std::move(hash), std::move(done));
      });
}

void Users::CheckPassword(Login login, std::string hash, Done done) {
  const bool may_share =
      sharing_ < kHashesWaitingMax && login.password.size() <= kSharedPasswordBytesMax;
  for (auto [each, end] = comparisons_.equal_range(login.name); each != end; ++each) {
    std::deque<WaitingLogin>& logins = each->second->logins;
    if (may_share && each->second->hash == hash &&
        auth::IsSamePassword(logins.front().login.password, login.password)) {
      ++sharing_;
      return logins.push_back({std::move(login), std::move(done)});
    }
  }
  const auto comparison = std::make_shared<Comparison>();
  comparison->hash = std::move(hash);
  comparison->logins.push_back({std::move(login), std::move(done)});
  Compare(comparison);
}

// The password is not copied: a copy would stay in freed memory, and so in a core file.
void Users::Compare(const std::shared_ptr<Comparison>& comparison) {
  const Login* const first = &comparison->logins.front().login;
  const auto listed = comparisons_.emplace(first->name, comparison);
  BcryptQueue::Job job;
  job.wanted = [this, comparison, listed] {
    const auto is_wanted = [](const WaitingLogin& each) { return each.login.wanted(); };
    if (std::ranges::any_of(comparison->logins, is_wanted)) return true;
    sharing_ -= comparison->logins.size() - 1;
    comparisons_.erase(listed);
    return false;
  };
  job.work = [comparison, first] {
    comparison->matches = auth::PasswordMatches(first->password, comparison->hash);
  };
  job.done = [this, comparison, listed](const absl::Status& status) {
    sharing_ -= comparison->logins.size() - 1;
    comparisons_.erase(listed);
    for (WaitingLogin& each : comparison->logins) {
      if (status.ok()) {
        FinishLogin(std::move(each), comparison->hash, comparison->matches);
      } else {
        each.done(status, {});
      }
    }
  };
  bcrypt_.Add(first->name, std::move(job));
}

// The answer counts only if the password is still the one that was compared. A token that is
// dropped here was never told to anybody.
void Users::FinishLogin(WaitingLogin waiting, const std::string& hash, bool matches) {
  const std::string name = waiting.login.name;
  const auto has_changed = [this, name, hash] {
    const auto hash_now = parts_.auth->PasswordHash(name);
    return !hash_now.ok() || *hash_now != hash;
  };
  Done answer = [this, waiting = std::move(waiting), has_changed](absl::Status outcome,
                                                                  base::Reply reply) mutable {
    if (has_changed()) return Authenticate(std::move(waiting.login), std::move(waiting.done));
    waiting.done(std::move(outcome), std::move(reply));
  };
  if (matches && !has_changed()) return IssueToken(name, std::move(answer));
  if (!matches) ETCDD_LOG(kInfo, "invalid password", {{"user-name", name}});
  answer(ApiError(ErrorId::kAuthFailed), {});
}

void Users::IssueToken(const std::string& name, Done done) {
  const std::string prefix = parts_.auth->tokens().NewPrefix();
  if (!prefix.empty()) {
    etcdserverpb::InternalAuthenticateRequest request;
    request.set_name(name);
    request.set_simple_token(prefix);
    return Change(AuthRequestKind::kAuthenticate, request.SerializeAsString(), auth::kNobody,
                  std::move(done));
  }
  // Signed tokens need nothing of the log. To sign may take as long as to hash.
  const auth::AuthInfo info{name, parts_.auth->revision(), parts_.auth->PasswordStamp(name)};
  for (auto [each, end] = signings_.equal_range(name); each != end; ++each) {
    if (each->second.claims == info) return each->second.logins.push_back(std::move(done));
  }
  const auto listed = signings_.emplace(name, Signing{info, {}});
  listed->second.logins.push_back(std::move(done));
  auto sign = [info, tokens = &parts_.auth->tokens()] { return tokens->Sign(info); };
  auto answer = [this, listed](const absl::StatusOr<std::string>& token) {
    const auto signing = signings_.extract(listed);
    for (Done& login : signing.mapped().logins) {
      login(token.status(), token.ok() ? Reply(*parts_.member, *token) : std::string());
    }
  };
  Compute(name, std::move(sign), std::move(answer));
}

void Users::Compute(const std::string& user, absl::AnyInvocable<absl::StatusOr<std::string>()> work,
                    HashDone done) {
  const auto result = std::make_shared<absl::StatusOr<std::string>>();
  BcryptQueue::Job job;
  job.wanted = [] { return true; };
  job.work = [result, work = std::move(work)]() mutable { *result = work(); };
  job.done = [result, done = std::move(done)](absl::Status status) mutable {
    status.ok() ? done(std::move(*result)) : done(std::move(status));
  };
  bcrypt_.Add(user, std::move(job));
}

// --- Changes -------------------------------------------------------------------------------------

void Users::Change(AuthRequestKind kind, std::string_view body, const auth::AuthInfo& who,
                   Done done) {
  parts_.member->Propose(apply::ToRequestKind(kind), body, std::move(done), Proposer::kAnyone, who);
}

absl::StatusOr<std::string> Users::GivenHash(std::string_view user,
                                             std::string_view encoded) const {
  const std::optional<std::string> hash = apply::DecodePasswordHash(std::string(encoded));
  if (!hash.has_value()) {
    ETCDD_RETURN_IF_ERROR(parts_.auth->UserGet(user).status());
    if (parts_.auth->HasPassword(user)) return ApiError(ErrorId::kNoPasswordUser);
  }
  return apply::EncodePasswordHash(hash.value_or("").empty() ? kLockedHash : *hash);
}

// AUTH-011: the password itself goes no further than this member.
void Users::HashPassword(const std::string& user, std::string password, HashDone done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped));
  std::string salt;
  while (salt.size() < auth::kSaltBytes) base::AppendBigEndian64(parts_.random->Next(), &salt);
  auto work = [password = std::move(password), salt, cost = bcrypt_cost_] {
    const absl::StatusOr<std::string> hash = auth::HashPassword(password, cost, salt);
    return hash.ok() ? absl::StatusOr<std::string>(apply::EncodePasswordHash(*hash)) : hash;
  };
  Compute(user, std::move(work), std::move(done));
}

}  // namespace etcdd::server
