#include "server/health/facts.h"

#include <algorithm>
#include <set>

#include "server/health/diagnosis.h"

namespace etcdd::server {
namespace {

MemberFacts FactsFromReply(const v1::MemberOverview& member, uint64_t due_index) {
  const v1::Vitals& vitals = member.vitals();
  MemberFacts facts;
  facts.id = member.id();
  facts.is_learner = member.is_learner();
  facts.is_reachable = member.is_reachable();
  facts.reports_faults = vitals.time_ms() != 0;  // earlier releases send no time either
  for (const v1::Link& link : vitals.links()) {
    if (link.error().empty()) facts.reaches.push_back(link.member_id());
  }
  facts.applied_index = vitals.applied_index();
  facts.size_bytes = vitals.size_bytes();
  facts.quota_bytes = vitals.quota_bytes();
  facts.memory_limit_bytes = vitals.memory_limit_bytes();
  facts.cannot_serve = vitals.cannot_serve() || vitals.disk_is_stalled() || vitals.disk_is_full();
  facts.takes_deletes = member.is_reachable() && !vitals.cannot_serve();
  facts.is_behind = facts.reports_faults && vitals.applied_index() < due_index;
  facts.disk_is_stalled = vitals.disk_is_stalled();
  facts.disk_is_slow = vitals.disk_is_slow();
  facts.disk_is_almost_full = std::ranges::any_of(vitals.conditions(), [](const auto& each) {
    return IsKind(each, base::ConditionKind::kDiskAlmostFull);
  });
  facts.disk_is_out_of_space = vitals.disk_is_out_of_space();
  facts.disk_is_full = vitals.disk_is_full();
  facts.key_memory_is_full = vitals.key_memory_is_full();
  facts.certificate_is_expired = vitals.certificate_is_expired();
  facts.is_standby = vitals.is_standby();
  facts.is_fit_to_lead = vitals.is_fit_to_lead();
  facts.leader_priority = vitals.leader_priority();
  facts.priority_transfers = vitals.priority_transfers();
  // A member of an earlier release may have a backup, and not tell its retention.
  if (member.has_vitals() && (!vitals.has_backup() || vitals.backup().retention_ms() > 0)) {
    facts.backup_retention = absl::Milliseconds(vitals.backup().retention_ms());
  }
  facts.newest_base_backup = vitals.backup().base();
  return facts;
}

}  // namespace

const MemberFacts& ClusterFacts::Of(uint64_t id) const {
  static const MemberFacts* const nobody = new MemberFacts();
  const auto found = std::ranges::find(members, id, &MemberFacts::id);
  return found == members.end() ? *nobody : *found;
}

uint64_t ClusterFacts::SnapshotBytesFor(uint64_t id, uint64_t own_bytes) const {
  if (!Of(id).is_behind) return own_bytes;
  return std::max(own_bytes, std::ranges::max(members, {}, &MemberFacts::size_bytes).size_bytes);
}

void AddFaults(const base::Conditions& found, v1::Vitals* vitals) {
  const auto has = [&found](base::ConditionKind kind) {
    return std::ranges::count(found, kind, &base::Condition::kind) > 0;
  };
  vitals->set_disk_is_slow(has(base::ConditionKind::kDiskSlow));
  vitals->set_disk_is_out_of_space(has(base::ConditionKind::kDiskOutOfSpace));
  vitals->set_disk_is_full(has(base::ConditionKind::kDiskFull));
  vitals->set_key_memory_is_full(has(base::ConditionKind::kKeyMemoryFull));
  vitals->set_certificate_is_expired(has(base::ConditionKind::kCertificateExpired));
}

ClusterFacts GatherFacts(const v1::OverviewResponse& replies, uint64_t due_index) {
  ClusterFacts facts;
  std::set<uint64_t> reached;
  for (const v1::MemberOverview& member : replies.members()) {
    const MemberFacts& added = facts.members.emplace_back(FactsFromReply(member, due_index));
    reached.insert(added.reaches.begin(), added.reaches.end());
  }
  for (MemberFacts& member : facts.members) {
    member.is_running = member.is_reachable || reached.contains(member.id);
    member.has_corruption_alarm =
        std::ranges::any_of(replies.alarms(), [&member](const etcdserverpb::AlarmMember& alarm) {
          return alarm.alarm() == etcdserverpb::CORRUPT && alarm.memberid() == member.id;
        });
  }
  return facts;
}

}  // namespace etcdd::server
