#include "server/lifecycle/damage_report.h"

#include <algorithm>
#include <string>

#include "mvcc/backend/backend.h"
#include "server/start/bootstrap.h"
#include "server/start/damage.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {

KnownMembers StoredMembers(const mvcc::Backend* backend) {
  if (backend == nullptr) return {};
  membership::Cluster cluster(0, 0);
  const absl::StatusOr<uint64_t> index = ReadConsistentIndex(*backend);
  if (!index.ok() || !cluster.Restore(*backend->NewView()).ok()) return {};
  // Until a member has published, the storage may hold only some of the founding members.
  const auto has_published = [](const auto& one) { return !one.client_urls.empty(); };
  if (std::ranges::none_of(cluster.members(), has_published)) return {};
  KnownMembers known{{}, *index};
  for (const membership::Member& one : cluster.members()) known.urls[one.id] = one.peer_urls;
  return known;
}

void DamageReport::Note(const absl::Status& status, const mvcc::Backend* backend,
                        const membership::Cluster* running) {
  const bool removed = IsRemoval(status);
  const auto part = removed ? DamagedPart::kLog : PartDamagedBy(status);
  if (!part.has_value()) return;
  Damage& damage = found.emplace();
  damage.part = *part;
  damage.removed = removed;
  damage.found = std::string(status.message());
  if (const auto& note = rejoin_note.has_value() ? rejoin_note : doubted_note) {
    damage.stays_learner = note->stays_learner;
    damage.others = note->others;
    if (removed) damage.cluster_id = note->cluster_id;
  }
  if (*part == DamagedPart::kLog) {
    damage.stored = StoredMembers(backend);
    damage.applied_index = damage.stored.index;
  } else {
    damage.cleared = rejoin_note.has_value();
  }
  if (running == nullptr) return;
  damage.found_while_running = true;
  damage.others.clear();
  for (const membership::Member& member : running->members()) {
    if (member.id != running->local_member_id()) damage.others.push_back(member.peer_urls);
  }
}

}  // namespace etcdd::server
