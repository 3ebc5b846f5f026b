#pragma once

// What a leader says and what others ask (ELEC-003..005). Errors have the code Unknown.
//
// Confined to the loop.

#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "proto/v3election.pb.h"
#include "server/concurrency/store_calls.h"
#include "server/member/local_member.h"

namespace etcdd::concurrency {

// What Proclaim and Resign require of their request. Null: it names no leader.
absl::Status CheckLeader(const v3electionpb::LeaderKey* leader);

using ProclaimDone = absl::AnyInvocable<void(absl::StatusOr<v3electionpb::ProclaimResponse>)>;
void Proclaim(const Parts& parts, const auth::AuthInfo& who,
              const v3electionpb::ProclaimRequest& request, ProclaimDone done);

// OK also when the leadership has ended before.
using ResignDone = absl::AnyInvocable<void(absl::StatusOr<v3electionpb::ResignResponse>)>;
void Resign(const Parts& parts, const auth::AuthInfo& who,
            const v3electionpb::ResignRequest& request, ResignDone done);

using LeaderDone = absl::AnyInvocable<void(absl::StatusOr<v3electionpb::LeaderResponse>)>;
void Leader(const Parts& parts, std::string_view name, LeaderDone done);

}  // namespace etcdd::concurrency
