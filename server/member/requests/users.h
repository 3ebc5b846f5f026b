#pragma once

// Users of one member's clients: logins, passwords, and changes of users, roles and permissions.
// Passwords are hashed on a thread of their own.
//
// Confined to the loop.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/apply/auth_requests.h"
#include "server/auth/auth_info.h"
#include "server/auth/auth_store.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/member/bcrypt_queue.h"
#include "server/member/member_core.h"

namespace etcdd::server {

struct Login {
  std::string name;
  std::string password;
  std::function<bool()> wanted;  // whether the client still waits
};

// Each login that shares a comparison holds its own copy of the password meanwhile.
inline constexpr size_t kSharedPasswordBytesMax = 1 << 10;

class Users {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Strand* passwords = nullptr;  // null: inline
    base::Random* random = nullptr;
    auth::AuthStore* auth = nullptr;
    MemberCore* member = nullptr;
  };
  Users(const Parts& parts, int bcrypt_cost)
      : parts_(parts), bcrypt_cost_(bcrypt_cost), bcrypt_(parts.strand, parts.passwords) {}

  // Those who wait for a hash are answered with `status`.
  void Stop(const absl::Status& status) { bcrypt_.Stop(status); }

  // The reply is an AuthenticateResponse.
  void Authenticate(Login login, Done done);
  // Any other change, as a serialized request; of a password its hash.
  void Change(apply::AuthRequestKind kind, std::string_view body, const auth::AuthInfo& who,
              Done done);
  // The hash of a new password of `user`, as requests hold it.
  using HashDone = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;
  void HashPassword(const std::string& user, std::string password, HashDone done);
  // The same for a hash that a client gives `user`, in base64. An empty one matches no password.
  // Errors if it is no base64: kUserNotFound, kNoPasswordUser.
  absl::StatusOr<std::string> GivenHash(std::string_view user, std::string_view encoded) const;

 private:
  struct WaitingLogin {
    Login login;
    Done done;
  };
  // Logins with the same name, hash and password share one: all instances of a service log in at
  // once after a restart.
  struct Comparison {
    std::string hash;
    std::deque<WaitingLogin> logins;  // never empty; the thread reads the first one's password
    bool matches = false;
  };
  // A signed token that is being made. Logins with the same claims share it.
  struct Signing {
    auth::AuthInfo claims;
    std::deque<Done> logins;
  };

  void CheckPassword(Login login, std::string hash, Done done);
  void Compare(const std::shared_ptr<Comparison>& comparison);
  void FinishLogin(WaitingLogin waiting, const std::string& hash, bool matches);
  void IssueToken(const std::string& name, Done done);
  // Runs `work` on the thread for passwords, in a turn of `user`.
  void Compute(const std::string& user, absl::AnyInvocable<absl::StatusOr<std::string>()> work,
               HashDone done);

  const Parts parts_;
  const int bcrypt_cost_;
  std::multimap<std::string, std::shared_ptr<Comparison>> comparisons_;  // by name
  size_t sharing_ = 0;                            // logins that have joined a comparison
  std::multimap<std::string, Signing> signings_;  // by name
  BcryptQueue bcrypt_;
};

}  // namespace etcdd::server
