#pragma once

// Refuses a write for which the quota, the disk or the memory for leases has no space, and
// proposes the others.
//
// Confined to the loop.

#include <cstdint>
#include <string_view>

#include "server/apply/alarm_store.h"
#include "server/apply/quota.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/index_guard.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/member_core.h"

namespace etcdd::server {

class SpaceCheck {
 public:
  // Borrowed, outliving this.
  struct Parts {
    MemberCore* member = nullptr;
    const apply::Quota* quota = nullptr;
    const apply::AlarmStore* alarms = nullptr;
    const IndexGuard* index_guard = nullptr;
    DiskGuard* disk_guard = nullptr;
    NoSpaceAlarm* no_space = nullptr;
  };
  explicit SpaceCheck(const Parts& parts) : parts_(parts) {}

  // As MemberCore::ProposeWithinQuota.
  ProposalId Propose(apply::RequestKind kind, std::string_view body, int64_t cost, Done done,
                     const auth::AuthInfo& who);

 private:
  const Parts parts_;
};

}  // namespace etcdd::server
