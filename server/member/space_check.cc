#include "server/member/space_check.h"

#include <string>
#include <utility>

#include "server/base/api_error.h"

namespace etcdd::server {

ProposalId SpaceCheck::Propose(apply::RequestKind kind, std::string_view body, int64_t cost,
                               Done done, const auth::AuthInfo& who) {
  if (kind == apply::RequestKind::kLeaseGrant) {
    if (absl::Status room = parts_.index_guard->CheckLease(); !room.ok()) {
      done(std::move(room), {});
      return 0;
    }
  }
  if (cost > 0 && parts_.disk_guard->is_full()) {
    parts_.disk_guard->Refuse(
        [done = std::move(done)](absl::Status status) mutable { done(std::move(status), {}); });
  } else if (!parts_.quota->Available(cost)) {
    parts_.no_space->Raise(cost, [done = std::move(done)]() mutable {
      done(base::ApiError(base::ErrorId::kNoSpace), {});
    });
  } else if (cost > 0 && parts_.no_space->IsRaisedByPeer()) {
    // Apply would refuse it too, but its entry would take space on a disk that may be full.
    parts_.member->LinearizableRead([this, kind, body = std::string(body), who,
                                     done = std::move(done)](const absl::Status& read) mutable {
      if (!read.ok()) return done(read, {});
      if (parts_.no_space->IsRaisedByPeer() && !parts_.alarms->Active(apply::kAlarmCorrupt)) {
        return done(base::ApiError(base::ErrorId::kNoSpace), {});
      }
      parts_.member->Propose(kind, body, std::move(done), Proposer::kAnyone, who);
    });
  } else {
    return parts_.member->Propose(kind, body, std::move(done), Proposer::kAnyone, who);
  }
  return 0;
}

}  // namespace etcdd::server
