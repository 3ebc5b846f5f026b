#include "server/auth/auth_store.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::auth {
namespace {

using base::ApiError;
using base::ErrorId;
using mvcc::Bucket;

constexpr std::string_view kEnabledKey = "authEnabled";
constexpr std::string_view kRevisionKey = "authRevision";
constexpr std::string_view kOn("\x01", 1);
constexpr std::string_view kOff("\0", 1);

absl::Status Broken(absl::string_view bucket) {
  return absl::DataLossError(absl::StrCat(
      "the ", bucket, " bucket holds a record that cannot be read; see docs/damage.md"));
}

template <typename Entry>
absl::Status LoadRecords(const mvcc::View& view, Bucket bucket,
                         std::map<std::string, Entry, std::less<>>* entries) {
  bool readable = true;
  ETCDD_RETURN_IF_ERROR(
      view.Scan(bucket, "", "", [&](std::string_view key, std::string_view value) {
        readable = proto::ParseKnownFields(value, &(*entries)[std::string(key)].record);
        return readable;
      }));
  const std::string_view name = mvcc::BucketName(bucket);
  return readable ? absl::OkStatus() : Broken({name.data(), name.size()});
}

// What the allocator takes for the node of a map, beside the entry: links, key and rounding.
constexpr uint64_t kMapNodeBytes = 80;

// A string on the heap. A short one holds its text itself; the allocator rounds up the others.
uint64_t StringBytes(const std::string& text) {
  const size_t size = text.capacity();
  return sizeof(std::string) + (size < 16 ? 0 : (size + size / 8) / 16 * 16 + 16);
}

// AUTH-016.
bool IsGrantable(const authpb::Permission& permission) {
  if (permission.key().empty()) return false;
  const std::string& end = permission.range_end();
  return end.empty() || end == kToTheEnd || permission.key() < end;
}

auto IsOf(const KeyRange& range) {
  return [range](const authpb::Permission& permission) {
    return permission.key() == range.key && permission.range_end() == range.range_end;
  };
}

}  // namespace

absl::StatusOr<bool> IsEnabledIn(const mvcc::View& view) {
  const auto enabled = view.Get(Bucket::kAuth, kEnabledKey);
  if (!enabled.ok() && !absl::IsNotFound(enabled.status())) return enabled.status();
  return enabled.ok() && *enabled == kOn;
}

absl::Status AuthStore::Restore(const mvcc::View& view) {
  enabled_ = false;
  revision_ = kFirstAuthRevision;
  users_.clear();
  roles_.clear();
  record_bytes_ = 0;
  tokens_->InvalidateAll();
  ETCDD_ASSIGN_OR_RETURN(enabled_, IsEnabledIn(view));
  auto revision = view.Get(Bucket::kAuth, kRevisionKey);
  if (!revision.ok() && !absl::IsNotFound(revision.status())) return revision.status();
  if (revision.ok()) {
    if (revision->size() != 8) return Broken("auth");
    revision_ = std::max(base::ReadBigEndian64(revision->data()), kFirstAuthRevision);
  }
  ETCDD_RETURN_IF_ERROR(LoadRecords(view, Bucket::kAuthUsers, &users_));
  ETCDD_RETURN_IF_ERROR(LoadRecords(view, Bucket::kAuthRoles, &roles_));
  for (auto& [name, user] : users_) Refresh(user);
  for (auto& [name, role] : roles_) Refresh(role);
  return absl::OkStatus();
}

// --- Applied entries -----------------------------------------------------------------------------

absl::Status AuthStore::Enable(mvcc::Batch& batch) {
  if (enabled_) {
    ETCDD_LOG(kInfo, "authentication is already enabled; ignored auth enable request");
    return absl::OkStatus();
  }
  const authpb::User* root = FindUser(kRootUser);
  if (root == nullptr) return ApiError(ErrorId::kRootUserNotExist);
  if (!IsRoot(*root)) return ApiError(ErrorId::kRootRoleNotExist);
  enabled_ = true;
  batch.Put(Bucket::kAuth, kEnabledKey, kOn);
  ETCDD_LOG(kInfo, "enabled authentication");
  return absl::OkStatus();
}

void AuthStore::Disable(mvcc::Batch& batch) {
  if (!enabled_) return;
  enabled_ = false;
  batch.Put(Bucket::kAuth, kEnabledKey, kOff);
  tokens_->InvalidateAll();
  NextRevision(batch);
  ETCDD_LOG(kInfo, "disabled authentication");
}

absl::Status AuthStore::UserAdd(const NewUser& user, mvcc::Batch& batch) {
  if (user.name.empty()) return ApiError(ErrorId::kUserEmpty);
  if (FindUser(user.name) != nullptr) return ApiError(ErrorId::kUserAlreadyExist);
  authpb::User& record = users_[std::string(user.name)].record;
  record.set_name(std::string(user.name));
  record.mutable_options()->set_no_password(user.no_password);
  if (!user.no_password) record.set_password(std::string(user.password_hash));
  WriteUser(user.name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "added a user", {{"user-name", user.name}});
  return absl::OkStatus();
}

absl::Status AuthStore::UserDelete(std::string_view name, mvcc::Batch& batch) {
  if (enabled_ && name == kRootUser) return ApiError(ErrorId::kInvalidAuthMgmt);
  auto found = users_.find(name);
  if (found == users_.end()) return ApiError(ErrorId::kUserNotFound);
  record_bytes_ -= found->second.bytes;
  users_.erase(found);
  batch.Delete(Bucket::kAuthUsers, name);
  tokens_->InvalidateUser(name);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "deleted a user", {{"user-name", name}});
  return absl::OkStatus();
}

absl::Status AuthStore::UserChangePassword(std::string_view name, std::string_view password_hash,
                                           mvcc::Batch& batch) {
  auto found = users_.find(name);
  if (found == users_.end()) return ApiError(ErrorId::kUserNotFound);
  authpb::User& user = found->second.record;
  if (!user.options().no_password()) user.set_password(std::string(password_hash));
  WriteUser(name, batch);
  tokens_->InvalidateUser(name);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "changed a password of a user", {{"user-name", name}});
  return absl::OkStatus();
}

absl::Status AuthStore::UserGrantRole(std::string_view name, std::string_view role,
                                      mvcc::Batch& batch) {
  auto found = users_.find(name);
  if (found == users_.end()) return ApiError(ErrorId::kUserNotFound);
  if (role != kRootRole && roles_.find(role) == roles_.end()) {
    return ApiError(ErrorId::kRoleNotFound);
  }
  if (HasRole(name, role)) return absl::OkStatus();  // AUTH-014; no new revision
  auto& roles = *found->second.record.mutable_roles();
  roles.Add(std::string(role));
  std::sort(roles.begin(), roles.end());
  WriteUser(name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "granted a role to a user", {{"user-name", name}, {"added-role-name", role}});
  return absl::OkStatus();
}

absl::Status AuthStore::UserRevokeRole(std::string_view name, std::string_view role,
                                       mvcc::Batch& batch) {
  if (enabled_ && name == kRootUser && role == kRootRole) {
    return ApiError(ErrorId::kInvalidAuthMgmt);
  }
  auto found = users_.find(name);
  if (found == users_.end()) return ApiError(ErrorId::kUserNotFound);
  if (!HasRole(name, role)) return ApiError(ErrorId::kRoleNotGranted);
  auto& roles = *found->second.record.mutable_roles();
  roles.erase(std::remove(roles.begin(), roles.end(), role), roles.end());
  WriteUser(name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "revoked a role from a user",
            {{"user-name", name}, {"revoked-role-name", role}});
  return absl::OkStatus();
}

absl::Status AuthStore::RoleAdd(std::string_view name, mvcc::Batch& batch) {
  if (name.empty()) return ApiError(ErrorId::kRoleEmpty);
  if (roles_.find(name) != roles_.end()) return ApiError(ErrorId::kRoleAlreadyExist);
  roles_[std::string(name)].record.set_name(std::string(name));
  WriteRole(name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "created a role", {{"role-name", name}});
  return absl::OkStatus();
}

absl::Status AuthStore::RoleDelete(std::string_view name, mvcc::Batch& batch) {
  if (enabled_ && name == kRootRole) return ApiError(ErrorId::kInvalidAuthMgmt);
  auto found = roles_.find(name);
  if (found == roles_.end()) return ApiError(ErrorId::kRoleNotFound);
  record_bytes_ -= found->second.bytes;
  roles_.erase(found);
  batch.Delete(Bucket::kAuthRoles, name);
  for (auto& [user_name, user] : users_) {
    if (!HasRole(user_name, name)) continue;
    auto& roles = *user.record.mutable_roles();
    roles.erase(std::remove(roles.begin(), roles.end(), name), roles.end());
    WriteUser(user_name, batch);
  }
  NextRevision(batch);
  ETCDD_LOG(kInfo, "deleted a role", {{"role-name", name}});
  return absl::OkStatus();
}

absl::Status AuthStore::RoleGrantPermission(std::string_view name,
                                            const authpb::Permission* permission,
                                            mvcc::Batch& batch, bool like_etcd) {
  if (permission == nullptr) return ApiError(ErrorId::kPermissionNotGiven);
  if (!IsGrantable(*permission)) return ApiError(ErrorId::kInvalidAuthMgmt);
  auto found = roles_.find(name);
  if (found == roles_.end()) return ApiError(ErrorId::kRoleNotFound);
  authpb::Role& role = found->second.record;
  auto& permissions = *role.mutable_keypermission();
  const auto is_held = IsOf({permission->key(), permission->range_end()});
  auto held = std::find_if(permissions.begin(), permissions.end(), [&](const auto& one) {
    return like_etcd ? one.key() >= permission->key() : is_held(one);
  });
  if (held != permissions.end() && is_held(*held)) {
    held->set_permtype(permission->permtype());
  } else {
    *permissions.Add() = *permission;
    std::stable_sort(permissions.begin(), permissions.end(),
                     [](const auto& a, const auto& b) { return a.key() < b.key(); });
  }
  WriteRole(name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "granted/updated a permission to a user",
            {{"user-name", name},
             {"permission-name", authpb::Permission::Type_Name(permission->permtype())},
             {"key", permission->key()},
             {"range-end", permission->range_end()}});
  return absl::OkStatus();
}

absl::Status AuthStore::RoleRevokePermission(std::string_view name, const KeyRange& range,
                                             mvcc::Batch& batch) {
  auto found = roles_.find(name);
  if (found == roles_.end()) return ApiError(ErrorId::kRoleNotFound);
  authpb::Role& role = found->second.record;
  auto& permissions = *role.mutable_keypermission();
  const auto kept = std::remove_if(permissions.begin(), permissions.end(), IsOf(range));
  if (kept == permissions.end()) return ApiError(ErrorId::kPermissionNotGranted);
  permissions.erase(kept, permissions.end());
  WriteRole(name, batch);
  NextRevision(batch);
  ETCDD_LOG(kInfo, "revoked a permission on range",
            {{"role-name", name}, {"key", range.key}, {"range-end", range.range_end}});
  return absl::OkStatus();
}

absl::StatusOr<std::string> AuthStore::Authenticate(const Authentication& authentication) {
  ETCDD_RETURN_IF_ERROR(PasswordHash(authentication.username).status());
  return tokens_->Assign(authentication);
}

// --- Questions -----------------------------------------------------------------------------------

std::vector<std::string> AuthStore::UserList() const {
  std::vector<std::string> names;
  for (const auto& [name, user] : users_) names.push_back(name);
  return names;
}

std::vector<std::string> AuthStore::RoleList() const {
  std::vector<std::string> names;
  for (const auto& [name, role] : roles_) names.push_back(name);
  return names;
}

absl::StatusOr<std::vector<std::string>> AuthStore::UserGet(std::string_view name) const {
  const authpb::User* user = FindUser(name);
  if (user == nullptr) return ApiError(ErrorId::kUserNotFound);
  return std::vector<std::string>(user->roles().begin(), user->roles().end());
}

absl::StatusOr<std::vector<authpb::Permission>> AuthStore::RoleGet(std::string_view name) const {
  auto found = roles_.find(name);
  if (found == roles_.end()) return ApiError(ErrorId::kRoleNotFound);
  if (name == kRootRole) {  // AUTH-018
    authpb::Permission all;
    all.set_permtype(authpb::Permission::READWRITE);
    all.set_range_end(std::string(kToTheEnd));
    return std::vector<authpb::Permission>{all};
  }
  const auto& held = found->second.record.keypermission();
  return std::vector<authpb::Permission>(held.begin(), held.end());
}

bool AuthStore::HasRole(std::string_view user, std::string_view role) const {
  const authpb::User* found = FindUser(user);
  return found != nullptr && std::find(found->roles().begin(), found->roles().end(), role) !=
                                 found->roles().end();
}

bool AuthStore::HasPassword(std::string_view user) const {
  const authpb::User* found = FindUser(user);
  return found != nullptr && !found->options().no_password();
}

absl::StatusOr<std::string> AuthStore::PasswordHash(std::string_view name) const {
  if (!enabled_) return ApiError(ErrorId::kAuthNotEnabled);
  const authpb::User* user = FindUser(name);
  if (user == nullptr) return ApiError(ErrorId::kAuthFailed);
  if (user->options().no_password()) return ApiError(ErrorId::kNoPasswordUser);
  return user->password();
}

// A hash holds 128 random bits of salt, so these few bits do not help to guess its password.
uint32_t AuthStore::PasswordStamp(std::string_view name) const {
  const authpb::User* user = FindUser(name);
  return user == nullptr ? 0 : std::max<uint32_t>(base::Crc32c(0, user->password()), 1);
}

absl::StatusOr<AuthInfo> AuthStore::Identify(std::string_view token,
                                             std::optional<AuthInfo>* login) {
  const bool is_first = !login->has_value();
  std::optional<AuthInfo> known = is_first ? tokens_->Check(token, revision_) : *login;
  if (!known.has_value()) return ApiError(ErrorId::kInvalidAuthToken);
  const uint32_t stamp = PasswordStamp(known->username);
  if (known->revision == revision_) known->password_stamp = stamp;
  if (known->revision < revision_) {
    if (known->password_stamp == 0) return *std::move(known);
    if (known->password_stamp != stamp) {
      if (is_first) return ApiError(ErrorId::kAuthOldRevision);
      return ApiError(stamp == 0 ? ErrorId::kPermissionDenied : ErrorId::kInvalidAuthToken);
    }
  }
  *login = known;
  return AuthInfo{std::move(known->username), revision_};
}

// --- May they? -----------------------------------------------------------------------------------

absl::Status AuthStore::CheckPermission(const AuthInfo& who, Access access,
                                        const KeyRange& range) {
  if (!enabled_) return absl::OkStatus();
  if (who.username.empty() || who.revision == 0) return ApiError(ErrorId::kUserEmpty);
  if (who.revision < revision_) {
    ETCDD_LOG(kWarn, "request auth revision is less than current node auth revision",
              {{"current node auth revision", revision_},
               {"request auth revision", who.revision},
               {"request key", range.key}});
    return ApiError(ErrorId::kAuthOldRevision);
  }
  const auto user = users_.find(who.username);
  if (user == users_.end()) return ApiError(ErrorId::kPermissionDenied);
  const bool may = IsRoot(user->second.record) || Permits(RolesOf(user->second), access, range);
  return may ? absl::OkStatus() : ApiError(ErrorId::kPermissionDenied);
}

absl::StatusOr<std::vector<mvcc::KeySpan>> AuthStore::ReadableParts(const AuthInfo& who,
                                                                    const mvcc::KeySpan& span) {
  const absl::Status all = CheckPermission(who, Access::kRead, {{}, kToTheEnd});
  if (all.ok()) return std::vector{span};
  const auto user = users_.find(who.username);
  if (!absl::IsPermissionDenied(all) || user == users_.end()) return all;
  std::vector<mvcc::KeySpan> parts = PermittedParts(RolesOf(user->second), Access::kRead, span);
  if (parts.empty()) return all;
  return parts;
}

absl::Status AuthStore::CheckAdmin(const AuthInfo& who) const {
  if (!enabled_) return absl::OkStatus();
  if (who.username.empty()) return ApiError(ErrorId::kUserEmpty);
  const authpb::User* user = FindUser(who.username);
  if (user == nullptr) return ApiError(ErrorId::kUserNotFound);
  return IsRoot(*user) ? absl::OkStatus() : ApiError(ErrorId::kPermissionDenied);
}

absl::Status AuthStore::CheckUser(const AuthInfo& who) const {
  if (!enabled_) return absl::OkStatus();
  return who.username.empty() ? ApiError(ErrorId::kUserEmpty) : absl::OkStatus();
}

bool AuthStore::MayEverything(const AuthInfo& who) const {
  if (!enabled_) return true;
  return who.revision >= revision_ && HasRole(who.username, kRootRole);
}

// -------------------------------------------------------------------------------------------------

const authpb::User* AuthStore::FindUser(std::string_view name) const {
  auto found = users_.find(name);
  return found == users_.end() ? nullptr : &found->second.record;
}

bool AuthStore::IsRoot(const authpb::User& user) const {
  return std::find(user.roles().begin(), user.roles().end(), kRootRole) != user.roles().end();
}

RoleIndexes AuthStore::RolesOf(User& user) {
  if (std::exchange(user.roles_revision, revision_) == revision_) return user.roles;
  user.roles.clear();
  user.roles.reserve(static_cast<size_t>(user.record.roles_size()));
  for (const std::string& name : user.record.roles()) {
    const auto role = roles_.find(name);
    if (role != roles_.end()) user.roles.push_back(&role->second.index);
  }
  return user.roles;
}

void AuthStore::Refresh(User& user) {
  uint64_t bytes = kMapNodeBytes + sizeof(User) + 2 * StringBytes(user.record.name()) +
                   StringBytes(user.record.password());
  for (const std::string& role : user.record.roles()) {
    bytes += StringBytes(role) + 2 * sizeof(void*);
  }
  record_bytes_ += bytes - std::exchange(user.bytes, bytes);
}

void AuthStore::Refresh(Role& role) {
  role.index = RoleIndex(role.record);
  uint64_t bytes =
      kMapNodeBytes + sizeof(Role) + 2 * StringBytes(role.record.name()) + role.index.bytes();
  for (const authpb::Permission& permission : role.record.keypermission()) {
    bytes += sizeof(permission) + 2 * sizeof(void*) + StringBytes(permission.key()) +
             StringBytes(permission.range_end());
  }
  record_bytes_ += bytes - std::exchange(role.bytes, bytes);
}

void AuthStore::WriteUser(std::string_view name, mvcc::Batch& batch) {
  User& user = users_.find(name)->second;
  Refresh(user);
  batch.Put(Bucket::kAuthUsers, name, user.record.SerializeAsString());
}

void AuthStore::WriteRole(std::string_view name, mvcc::Batch& batch) {
  Role& role = roles_.find(name)->second;
  Refresh(role);
  batch.Put(Bucket::kAuthRoles, name, role.record.SerializeAsString());
}

void AuthStore::NextRevision(mvcc::Batch& batch) {
  ++revision_;
  batch.Put(Bucket::kAuth, kRevisionKey, base::BigEndian64(revision_));
}

}  // namespace etcdd::auth
