#pragma once

// The alarms in force, replicated and durable (MAINT-001, MAINT-002). They act on the whole
// cluster whichever member they name.
//
// A record's value says whether a member raised the alarm by itself. Other releases and etcd leave
// it empty and do not read it. So it never decides whether an alarm is in force, and the hash of
// the storage leaves it out.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"

namespace etcdd::apply {

// etcdserverpb.AlarmType. Other numbers are stored and listed without effect (MAINT-001).
inline constexpr int32_t kAlarmNone = 0;
inline constexpr int32_t kAlarmNoSpace = 1;
inline constexpr int32_t kAlarmCorrupt = 2;

// "NOSPACE", "CORRUPT"; "UNKNOWN" for all others.
std::string_view AlarmName(int32_t type);

struct Alarm {
  int32_t type = kAlarmNone;
  uint64_t member_id = 0;
  friend auto operator<=>(const Alarm&, const Alarm&) = default;
};

// As Status tells it (MAINT-021): "memberID:7 alarm:NOSPACE". An id of 0 is left out; an alarm
// without a name is told by its number.
std::string AlarmText(const Alarm& alarm);

// Who has sent an entry about an alarm. What etcd and etcdd 6f185a9 send counts as a client's.
enum class AlarmSender { kClient, kMember };

class AlarmStore {
 public:
  // Loads what the alarm bucket holds, dropping what was there.
  absl::Status Restore(const mvcc::View& view);

  // An alarm that is in force already stays a client's, or becomes one when a client raises it.
  void Activate(const Alarm& alarm, mvcc::Batch& batch, AlarmSender sender = AlarmSender::kClient);
  // False when it was not in force.
  bool Deactivate(const Alarm& alarm, mvcc::Batch& batch,
                  AlarmSender sender = AlarmSender::kClient);

  // It is in force, and no client has raised it.
  bool IsFromMember(const Alarm& alarm) const;
  // Alarms that a client raised on top of a member's, and that a member's entry has ended since, as
  // in every other release. In memory only, until the next entry that raises the alarm.
  const std::set<Alarm>& lost() const { return lost_; }

  bool Active(int32_t type) const;
  // kAlarmNone: all of them. Ordered by type, then member.
  std::vector<Alarm> List(int32_t type) const;

 private:
  std::map<Alarm, AlarmSender> alarms_;
  // A client has raised these on top of a member's. An empty value does not prove that.
  std::set<Alarm> taken_over_;
  std::set<Alarm> lost_;
};

}  // namespace etcdd::apply
