#pragma once

// Users, roles and their permissions, and whether anybody asks for them. Replicated state: applied
// entries change it, in the backend and in memory at once, and what they do depends on nothing
// else. The auth revision counts the changes (AUTH-005).
//
//   store.UserAdd({"alice", hash, false}, batch);                 // an applied entry
//   status = store.CheckPermission(who, Access::kWrite, {key});   // every key that is touched
//
// A change that is refused changes nothing, in the batch neither.
//
// Confined to the loop.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "proto/auth.pb.h"
#include "server/auth/role_index.h"
#include "server/auth/token_provider.h"

namespace etcdd::auth {

inline constexpr std::string_view kRootUser = "root";
inline constexpr std::string_view kRootRole = "root";
// A store in which nothing was ever changed.
inline constexpr uint64_t kFirstAuthRevision = 1;

// Whether authentication is on in a storage that no AuthStore has loaded.
absl::StatusOr<bool> IsEnabledIn(const mvcc::View& view);

struct NewUser {
  std::string_view name;
  std::string_view password_hash;  // empty for no_password
  bool no_password = false;        // known by a certificate only
};

class AuthStore {
 public:
  // `tokens` outlives the store.
  explicit AuthStore(TokenProvider* tokens) : tokens_(tokens) {}

  // Loads what the backend holds, dropping what was there, and all tokens with it: whose password
  // changed in between is not known.
  absl::Status Restore(const mvcc::View& view);

  bool enabled() const { return enabled_; }
  // Only grows.
  uint64_t revision() const { return revision_; }
  // Grows with every change, also with Enable, which the revision does not count.
  uint64_t changes() const { return 2 * revision_ + (enabled_ ? 1 : 0); }
  TokenProvider& tokens() { return *tokens_; }
  // The approximate memory of users, roles and tokens.
  uint64_t bytes() const { return record_bytes_ + tokens_->bytes(); }

  // --- Applied entries ---

  // Error: kRootUserNotExist, kRootRoleNotExist (AUTH-001).
  absl::Status Enable(mvcc::Batch& batch);
  void Disable(mvcc::Batch& batch);

  // Errors: kUserEmpty, kUserAlreadyExist.
  absl::Status UserAdd(const NewUser& user, mvcc::Batch& batch);
  // Errors of the rest: kUserNotFound, and kInvalidAuthMgmt for what would leave no root while auth
  // is on (AUTH-013).
  absl::Status UserDelete(std::string_view name, mvcc::Batch& batch);
  // A user without password stays one.
  absl::Status UserChangePassword(std::string_view name, std::string_view password_hash,
                                  mvcc::Batch& batch);
  // Error: kRoleNotFound, for all roles but root.
  absl::Status UserGrantRole(std::string_view name, std::string_view role, mvcc::Batch& batch);
  // Error: kRoleNotGranted.
  absl::Status UserRevokeRole(std::string_view name, std::string_view role, mvcc::Batch& batch);

  // Errors: kRoleEmpty, kRoleAlreadyExist.
  absl::Status RoleAdd(std::string_view name, mvcc::Batch& batch);
  // Errors of the rest: kRoleNotFound, kInvalidAuthMgmt.
  absl::Status RoleDelete(std::string_view name, mvcc::Batch& batch);
  // `permission` null: kPermissionNotGiven. `like_etcd`: of two ranges from the same key only the
  // first gets another type; for the second one the former type stays beside the new one.
  // (With more than 12 permissions etcd has ranges from one key in no order that can be foretold.)
  absl::Status RoleGrantPermission(std::string_view name, const authpb::Permission* permission,
                                   mvcc::Batch& batch, bool like_etcd = false);
  // Error: kPermissionNotGranted. Of all types.
  absl::Status RoleRevokePermission(std::string_view name, const KeyRange& range,
                                    mvcc::Batch& batch);

  // A login whose password was found right. The token, as TokenProvider::Assign says.
  // Errors: kAuthNotEnabled, kAuthFailed (no such user, or no tokens).
  absl::StatusOr<std::string> Authenticate(const Authentication& authentication);

  // --- Questions ---

  // Names in order. Roles of a user in order; permissions of a role by key, of root always all.
  std::vector<std::string> UserList() const;
  std::vector<std::string> RoleList() const;
  absl::StatusOr<std::vector<std::string>> UserGet(std::string_view name) const;
  absl::StatusOr<std::vector<authpb::Permission>> RoleGet(std::string_view name) const;
  bool HasRole(std::string_view user, std::string_view role) const;
  // False for an unknown user, and for one who is known by a certificate only.
  bool HasPassword(std::string_view user) const;

  // What a password is to be compared with. Errors: kAuthNotEnabled, kAuthFailed (no such user),
  // kNoPasswordUser.
  absl::StatusOr<std::string> PasswordHash(std::string_view name) const;

  // Tells the user's password hash from the user's other ones, and reveals nothing of it. Not 0,
  // but for an unknown user.
  uint32_t PasswordStamp(std::string_view name) const;

  // Who has this token, at the present revision. `*login` is empty at first and keeps what the
  // token has proved: a request that was let in outlives the token, but not the password.
  // Errors: kInvalidAuthToken; kAuthOldRevision for a signed token of another password;
  // kPermissionDenied if the user was deleted since the first call. A signed token of etcd does not
  // tell its password, so it keeps its own revision.
  absl::StatusOr<AuthInfo> Identify(std::string_view token, std::optional<AuthInfo>* login);

  // --- May they? Everybody may everything while auth is off. ---

  // The one routine for keys and ranges, before and at apply. Errors: kUserEmpty (nobody asks),
  // kAuthOldRevision (asker's revision is behind), kPermissionDenied.
  absl::Status CheckPermission(const AuthInfo& who, Access access, const KeyRange& range);
  // The parts of `span` that `who` may read, ascending. The same errors; denied: there is none.
  absl::StatusOr<std::vector<mvcc::KeySpan>> ReadableParts(const AuthInfo& who,
                                                           const mvcc::KeySpan& span);
  // Errors: kUserEmpty, kUserNotFound, kPermissionDenied.
  absl::Status CheckAdmin(const AuthInfo& who) const;
  // Any user. Error: kUserEmpty.
  absl::Status CheckUser(const AuthInfo& who) const;
  // Whether there is no key that CheckPermission would refuse: spares asking for many.
  bool MayEverything(const AuthInfo& who) const;

  // As whom the members themselves act, for example when a lease has run out (AUTH-061, AUTH-065).
  AuthInfo RootInfo() const { return {std::string(kRootUser), revision_}; }
  // Somebody who was admitted and goes on, whatever has changed for others meanwhile.
  AuthInfo AsOfNow(const AuthInfo& who) const {
    return {who.username, std::max(who.revision, revision_), 0, who.call};
  }

 private:
  struct User {
    authpb::User record;
    uint64_t bytes = 0;  // its part of record_bytes_
    // Valid only while `roles_revision` is the store's revision.
    std::vector<const RoleIndex*> roles;
    uint64_t roles_revision = 0;
  };
  struct Role {
    authpb::Role record;
    uint64_t bytes = 0;  // its part of record_bytes_
    RoleIndex index;
  };
  using Users = std::map<std::string, User, std::less<>>;
  using Roles = std::map<std::string, Role, std::less<>>;

  const authpb::User* FindUser(std::string_view name) const;
  bool IsRoot(const authpb::User& user) const;
  RoleIndexes RolesOf(User& user);
  // Both update what is derived from a record, after it was loaded or changed.
  void Refresh(User& user);
  void Refresh(Role& role);
  void WriteUser(std::string_view name, mvcc::Batch& batch);
  void WriteRole(std::string_view name, mvcc::Batch& batch);
  void NextRevision(mvcc::Batch& batch);

  TokenProvider* const tokens_;
  bool enabled_ = false;
  uint64_t revision_ = kFirstAuthRevision;
  Users users_;
  Roles roles_;
  uint64_t record_bytes_ = 0;
};

}  // namespace etcdd::auth
