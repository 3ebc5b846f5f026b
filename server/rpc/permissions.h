#pragma once

// Checks one request against the permissions that methods.h requires for its method.
//
// Confined to the loop.

#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/auth/auth_info.h"
#include "server/member/local_member.h"
#include "server/rpc/methods.h"

namespace etcdd::rpc {

// Whether `who` may send `request`, in the member's present state. An error in `who` (a bad token)
// is the answer wherever the caller matters. Requires: authentication is on.
// Errors: those of AuthStore's checks, and of a request that cannot be read.
absl::Status CheckPermission(const server::LocalMember& server, const Method& method,
                             const absl::StatusOr<auth::AuthInfo>& who, std::string_view request);

}  // namespace etcdd::rpc
