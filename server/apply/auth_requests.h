#pragma once

// Requests that change users, roles, permissions and the switch itself, as entries of the log.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"

namespace etcdd::apply {

struct ParsedRequest;

// Further values of RequestKind.
enum class AuthRequestKind : uint32_t {
  kEnable = 1000,
  kDisable = 1011,
  kAuthenticate = 1012,
  kUserAdd = 1100,
  kUserDelete = 1101,
  kUserChangePassword = 1103,
  kUserGrantRole = 1104,
  kUserRevokeRole = 1105,
  kRoleAdd = 1200,
  kRoleDelete = 1201,
  kRoleGrantPermission = 1203,
  kRoleRevokePermission = 1204,
};

inline constexpr RequestKind ToRequestKind(AuthRequestKind kind) {
  return static_cast<RequestKind>(kind);
}
// True also for the questions about users and roles that members of etcd put into the log.
inline constexpr bool IsAuthRequest(RequestKind kind) {
  const auto number = static_cast<uint32_t>(kind);
  return number >= 1000 && number < 1300;
}

// Bcrypt hashes travel in entries as standard base64 (peer-protocol.md section 8).
std::string EncodePasswordHash(std::string_view hash);
// As Go does it: with padding, and only line ends are passed over. nullopt: it is no base64.
std::optional<std::string> DecodePasswordHash(std::string_view text);

// Where the request stands, in which log.
struct AuthPosition {
  uint64_t cluster_id = 0;
  uint64_t index = 0;
  // In a simple token given here: the same on all members.
  uint64_t token_index = 0;
  // A permission is granted as etcd does it (AUTH-016).
  bool as_etcd = false;
};

// Carries out one of them. Only root may, but for an authentication, whose
// password the proposing member has checked. Appends what the reply holds behind its header.
// Errors: those of AuthStore.
absl::Status ApplyAuthRequest(const InternalRequest& request, const ParsedRequest& read,
                              AuthPosition position, auth::AuthStore& store, mvcc::Batch& batch,
                              std::string* reply);

}  // namespace etcdd::apply
