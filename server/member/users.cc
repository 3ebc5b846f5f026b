#include "server/member/users.h"

#include <optional>
#include <utility>

#include "proto/raft_internal.pb.h"
#include "server/auth/password_hash.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/planted_fault.h"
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
  struct Question {
    Login login;
    std::string hash;
    bool matches = false;
    Done done;
  };
  auto question = std::make_shared<Question>(
      Question{std::move(login), std::move(hash), false, std::move(done)});
  BcryptQueue::Job job;
  job.wanted = [question] { return question->login.wanted(); };
  job.work = [question] {
    question->matches = auth::PasswordMatches(question->login.password, question->hash);
  };
  job.done = [this, question](absl::Status status) {
    if (!status.ok()) return question->done(std::move(status), {});
    const Login& asked = question->login;
    // The answer counts only if the password is still the one that was compared. A token that is
    // dropped here was never told to anybody.
    const auto has_changed = [this, question] {
      const auto hash_now = parts_.auth->PasswordHash(question->login.name);
      return !hash_now.ok() || *hash_now != question->hash;
    };
    const auto answer = [this, question, has_changed](absl::Status outcome, base::Reply reply) {
      if (has_changed() && !base::IsPlanted(base::Fault::kLoginJudgedBeforeItsEntry)) {
        return Authenticate(question->login, std::move(question->done));
      }
      question->done(std::move(outcome), std::move(reply));
    };
    if (question->matches && !has_changed()) return IssueToken(asked.name, answer);
    if (!question->matches) ETCDD_LOG(kInfo, "invalid password", {{"user-name", asked.name}});
    answer(ApiError(ErrorId::kAuthFailed), {});
  };
  bcrypt_.Add(question->login.name, std::move(job));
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
  struct Signing {
    absl::StatusOr<std::string> token = std::string();
    Done done;
  };
  auto signing = std::make_shared<Signing>();
  signing->done = std::move(done);
  BcryptQueue::Job job;
  job.wanted = [] { return true; };
  const auth::AuthInfo info{name, parts_.auth->revision(), parts_.auth->PasswordStamp(name)};
  job.work = [signing, info, tokens = &parts_.auth->tokens()] {
    signing->token = tokens->Sign(info);
  };
  job.done = [this, signing](absl::Status status) {
    if (status.ok()) status = signing->token.status();
    if (!status.ok()) return signing->done(std::move(status), {});
    signing->done(absl::OkStatus(), Reply(*parts_.member, *signing->token));
  };
  bcrypt_.Add(name, std::move(job));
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
  struct Hashing {
    std::string password;
    std::string salt;
    absl::StatusOr<std::string> hash = std::string();
    HashDone done;
  };
  auto hashing = std::make_shared<Hashing>();
  hashing->password = std::move(password);
  while (hashing->salt.size() < auth::kSaltBytes) {
    base::AppendBigEndian64(parts_.random->Next(), &hashing->salt);
  }
  hashing->done = std::move(done);
  BcryptQueue::Job job;
  job.wanted = [] { return true; };
  job.work = [hashing, cost = bcrypt_cost_] {
    hashing->hash = auth::HashPassword(hashing->password, cost, hashing->salt);
  };
  job.done = [hashing](absl::Status worked) {
    if (!worked.ok()) return hashing->done(std::move(worked));
    if (!hashing->hash.ok()) return hashing->done(hashing->hash.status());
    hashing->done(apply::EncodePasswordHash(*hashing->hash));
  };
  bcrypt_.Add(user, std::move(job));
}

}  // namespace etcdd::server
