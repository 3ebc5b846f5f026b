#include "server/apply/alarm_store.h"

#include <string>
#include <string_view>

#include "server/base/coding.h"

namespace etcdd::apply {
namespace {

constexpr std::string_view kFromMember = "member";  // a record's value; else it is empty

// An alarm's record key: encoded etcdserverpb.AlarmMember.
std::string RecordKey(const Alarm& alarm) {
  std::string key;
  base::AppendVarintField(1, alarm.member_id, &key);
  base::AppendVarintField(2, static_cast<uint64_t>(static_cast<int64_t>(alarm.type)), &key);
  return key;
}

bool ParseRecordKey(std::string_view key, Alarm* alarm) {
  while (!key.empty()) {
    auto tag = base::TakeVarint(&key);
    auto value = tag ? base::TakeVarint(&key) : std::nullopt;
    if (!value) return false;
    if (*tag == base::VarintTag(1)) alarm->member_id = *value;
    if (*tag == base::VarintTag(2)) alarm->type = static_cast<int32_t>(*value);
  }
  return true;
}

}  // namespace

std::string_view AlarmName(int32_t type) {
  return type == kAlarmNoSpace ? "NOSPACE" : type == kAlarmCorrupt ? "CORRUPT" : "UNKNOWN";
}

std::string AlarmText(const Alarm& alarm) {
  std::string text;
  if (alarm.member_id != 0) text = "memberID:" + std::to_string(alarm.member_id) + " ";
  const bool named = alarm.type == kAlarmNoSpace || alarm.type == kAlarmCorrupt;
  return text + "alarm:" +
         (named ? std::string(AlarmName(alarm.type)) : std::to_string(alarm.type));
}

absl::Status AlarmStore::Restore(const mvcc::View& view) {
  alarms_.clear();
  taken_over_.clear();
  lost_.clear();
  absl::Status broken;
  auto status =
      view.Scan(mvcc::Bucket::kAlarm, "", "", [&](std::string_view key, std::string_view value) {
        Alarm alarm;
        if (!ParseRecordKey(key, &alarm)) {
          broken = absl::DataLossError(
              "the alarm bucket holds a record that is no alarm; see docs/damage.md");
          return false;
        }
        alarms_[alarm] = value == kFromMember ? AlarmSender::kMember : AlarmSender::kClient;
        return true;
      });
  return broken.ok() ? status : broken;
}

void AlarmStore::Activate(const Alarm& alarm, mvcc::Batch& batch, AlarmSender sender) {
  if (alarm.type == kAlarmNone) return;
  const bool from_member = sender == AlarmSender::kMember;
  if (from_member && alarms_.contains(alarm)) return;
  if (IsFromMember(alarm)) taken_over_.insert(alarm);
  lost_.erase(alarm);
  alarms_[alarm] = sender;
  batch.Put(mvcc::Bucket::kAlarm, RecordKey(alarm), from_member ? kFromMember : "");
}

bool AlarmStore::Deactivate(const Alarm& alarm, mvcc::Batch& batch, AlarmSender sender) {
  if (sender == AlarmSender::kClient) lost_.erase(alarm);
  if (!alarms_.contains(alarm)) return false;
  if (taken_over_.erase(alarm) > 0 && sender == AlarmSender::kMember) lost_.insert(alarm);
  alarms_.erase(alarm);
  batch.Delete(mvcc::Bucket::kAlarm, RecordKey(alarm));
  return true;
}

bool AlarmStore::IsFromMember(const Alarm& alarm) const {
  const auto found = alarms_.find(alarm);
  return found != alarms_.end() && found->second == AlarmSender::kMember;
}

bool AlarmStore::Active(int32_t type) const {
  auto first = alarms_.lower_bound({type, 0});
  return first != alarms_.end() && first->first.type == type;
}

std::vector<Alarm> AlarmStore::List(int32_t type) const {
  std::vector<Alarm> result;
  for (const auto& [alarm, sender] : alarms_) {
    if (type == kAlarmNone || alarm.type == type) result.push_back(alarm);
  }
  return result;
}

}  // namespace etcdd::apply
