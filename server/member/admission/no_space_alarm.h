#pragma once

// Raises this member's NOSPACE alarm, and ends it when there is room again. It also ends the alarm
// of a member that has left the cluster, or is full and not needed for the quorum. It never ends
// one that a client has raised (MAINT-011).
//
// Both are etcd's ordinary alarm entries, so members of every release apply them alike. Only their
// mark says that no client sent them (apply/alarm_store.h).
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "mvcc/store/store.h"
#include "server/apply/alarm_store.h"
#include "server/apply/quota.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/index_guard.h"
#include "server/member/etcd_server_options.h"
#include "server/member/member_core.h"
#include "server/membership/cluster.h"

namespace etcdd::server {

// There must be room for so long before the alarm ends.
inline constexpr absl::Duration kRoomLastsMin = absl::Seconds(2);
// A member's entry that ends an alarm may come behind a client's that raises it. The member that
// proposed it raises the alarm again, for so long. Others do not, nor does a replay of the log.
inline constexpr absl::Duration kEndRemembered = absl::Minutes(1);

// With so much of its quota free, a member ends its alarm even if it has just refused a large
// request. The arguments are the values of --quota-backend-bytes and --max-request-bytes.
uint64_t BytesToEndAlarm(int64_t quota_bytes, uint64_t request_bytes_max);

class NoSpaceAlarm {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const base::Clock* clock = nullptr;
    const EtcdServerOptions* options = nullptr;
    const apply::AlarmStore* alarms = nullptr;
    const membership::Cluster* cluster = nullptr;
    const apply::Quota* quota = nullptr;
    const IndexGuard* index = nullptr;
    MemberCore* member = nullptr;
    const DiskGuard* disk = nullptr;
    const mvcc::Store* store = nullptr;
  };
  explicit NoSpaceAlarm(const Parts& parts) : parts_(parts) {}

  // `cost`: of the request that the quota has refused, or 0. `then` runs once the alarm is in
  // force, or its proposal has failed.
  void Raise(int64_t cost, base::Task then);
  // Called now and then.
  void OnTick();
  // A put through another member has exceeded this member's quota. The alarm follows if the quota
  // is still exceeded when this member has caught up and has finished its compactions.
  void OnQuotaExceeded() { is_exceeded_ = true; }
  // Whether another member has raised its alarm by itself.
  bool IsRaisedByPeer() const;

 private:
  void RaiseIfExceeded();
  bool HasRoom() const;
  // An alarm that is to end now.
  std::optional<apply::Alarm> FindNeedless() const;
  // A client's alarm that this member has ended.
  std::optional<apply::Alarm> FindLost() const;
  // Whether this member looks after the alarm.
  bool IsInCharge(const apply::Alarm& alarm) const;
  void End(const apply::Alarm& alarm);

  const Parts parts_;
  std::vector<base::Task> raising_;  // wait for the proposal of the alarm
  bool is_exceeded_ = false;         // OnQuotaExceeded, until it is checked
  bool checking_ = false;
  bool changing_ = false;  // OnTick's read or proposal is under way
  int64_t refused_cost_ = 0;
  absl::Duration refused_at_;
  std::optional<absl::Duration> room_since_;  // while this member's own alarm is in force
  std::map<apply::Alarm, absl::Duration> ends_proposed_at_;
};

}  // namespace etcdd::server
