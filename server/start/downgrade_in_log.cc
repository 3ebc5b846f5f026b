#include "server/start/downgrade_in_log.h"

#include <iterator>
#include <string>

#include "proto/membership.pb.h"
#include "raft/conf_change.h"
#include "raft/types.h"
#include "server/apply/wire.h"

namespace etcdd::server {

DowngradeInLog::DowngradeInLog(const membership::Cluster& stored, uint64_t applied)
    : applied_(applied), enabled_from_{{0, stored.downgrade().enabled}} {
  for (const membership::Member& member : stored.members()) ids_.insert(member.id);
}

void DowngradeInLog::Take(const wal::EntryView& entry) {
  if (entry.index <= applied_) return;
  enabled_from_.erase(enabled_from_.lower_bound(entry.index), enabled_from_.end());
  if (entry.type != static_cast<int32_t>(raft::EntryType::kNormal)) {
    const auto change = raft::DecodeConfChange(entry.data);
    ids_.insert(change.ok() ? change->node_id : 0);
    return;
  }
  const auto request = apply::ParseInternalRequest(entry.data);
  if (!request || request->kind != apply::RequestKind::kDowngradeInfoSet) return;
  membershippb::DowngradeInfoSetRequest downgrade;
  if (!downgrade.ParseFromString(std::string(request->body))) return;
  enabled_from_[entry.index] = downgrade.enabled();
}

bool DowngradeInLog::IsEnabledAt(uint64_t index) const {
  return std::prev(enabled_from_.upper_bound(index))->second;
}

base::Bytes CancelOfDowngrade() {
  return apply::EncodeInternalRequest({}, apply::RequestKind::kDowngradeInfoSet,
                                      membershippb::DowngradeInfoSetRequest().SerializeAsString());
}

}  // namespace etcdd::server
