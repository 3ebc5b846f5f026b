#pragma once

// Two kinds of request that members of etcd and of etcdd can decide differently. etcd's result
// depends on the shape of its interval tree or on an unstable sort; etcdd's must stay that of its
// earlier releases. Beside etcd a member refuses them, and warns when another member proposed one.
//
// Confined to the loop.

#include <string_view>

#include "absl/status/status.h"
#include "server/apply/access.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"

namespace etcdd::apply {

// FailedPrecondition, with advice for the client, if members can disagree about the
// request. `auth` is the state before it. OK also for a request that all members would refuse.
absl::Status CheckUndisputed(RequestKind kind, std::string_view body, const auth::AuthInfo& who,
                             auth::AuthStore& auth);

// The same for Txns that releases of etcd decide differently (membership/etcd_release.h). A Txn
// that `access` denies gets that error: some releases would carry it out.
absl::Status CheckAlikeInAllReleases(RequestKind kind, std::string_view body, const Access& access);

}  // namespace etcdd::apply
