#pragma once

// The requests of a recipe, sent to the server it runs in. Answers come decoded.
//
// Writes go in the name of `who` asked for the recipe (ELEC-007), and apply checks them. Reads are
// not checked here: server/rpc judges the caller for as long as the recipe runs.
//
// Errors keep etcd's text and have the code Unknown (LOCK-007).
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "proto/rpc.pb.h"
#include "server/concurrency/claims.h"
#include "server/member/local_member.h"

namespace etcdd::concurrency {

// How long a lease lives that the server grants itself (LOCK-001).
inline constexpr int64_t kOwnLeaseTtlSeconds = 60;
// A request that found no quorum is tried again after this time, where it is tried again.
inline constexpr absl::Duration kRetryInterval = absl::Milliseconds(100);

// The parts of the member that the recipes use.
struct Parts {
  server::LocalMember* member;
  server::Leases* leases;
  server::Reads* reads;
  server::Writes* writes;
  mvcc::WatchHub* watch_hub;
  // A lock and an election of one name are the same queue, so they share this.
  std::shared_ptr<Claims> claims;
};

// The same text under the code Unknown; OK and a quota's refusal stay as they are.
absl::Status AsUnknown(const absl::Status& status);

// `lease`, or when it is 0 a new one of kOwnLeaseTtlSeconds that nobody renews.
using LeaseDone = absl::AnyInvocable<void(absl::StatusOr<int64_t> lease)>;
void EnsureLease(const Parts& parts, int64_t lease, const auth::AuthInfo& who, LeaseDone done);

// Requires: one of its operations is a write.
using TxnDone = absl::AnyInvocable<void(absl::StatusOr<etcdserverpb::TxnResponse>)>;
void RunTxn(const Parts& parts, const auth::AuthInfo& who, const etcdserverpb::TxnRequest& request,
            TxnDone done);

using RangeDone = absl::AnyInvocable<void(absl::StatusOr<etcdserverpb::RangeResponse>)>;
void ReadRange(const Parts& parts, etcdserverpb::RangeRequest request, RangeDone done);
// For those who wait anyway: reads again while the cluster has no leader or no quorum, until
// `wanted` says no (then `done` does not run) or the server stops.
using Wanted = std::function<bool()>;
void ReadPatiently(const Parts& parts, etcdserverpb::RangeRequest request, Wanted wanted,
                   RangeDone done);

// Requires: `key` is not empty.
using DeleteDone = absl::AnyInvocable<void(absl::StatusOr<etcdserverpb::DeleteRangeResponse>)>;
void DeleteKey(const Parts& parts, const auth::AuthInfo& who, std::string_view key,
               DeleteDone done);

}  // namespace etcdd::concurrency
