#include "tests/sim/health_log.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/config/data_dir.h"
#include "snap/snapshot_file.h"

namespace etcdd::sim {
namespace {

uint64_t IdOf(SimMember* member) { return member->server().identity().member_id; }

uint64_t NewestSnapshot(SimDisk& disk) {
  const auto names = disk.List(server::DataDir(kDataDir).SnapDir());
  uint64_t newest = 0;
  if (!names.ok()) return newest;
  for (const std::string& name : *names) {
    if (const auto id = snap::ParseSnapshotName(name)) newest = std::max(newest, id->index);
  }
  return newest;
}

// The term in which all follow one of them; 0: they do not.
uint64_t CommonTerm(const std::vector<SimMember*>& members) {
  const server::LocalMember& first = members.front()->server();
  bool has_leader = false;
  for (SimMember* const member : members) {
    const server::LocalMember& local = member->server();
    if (local.leader() != first.leader() || local.raft_term() != first.raft_term()) return 0;
    has_leader |= IdOf(member) == first.leader();
  }
  return has_leader ? first.raft_term() : 0;
}

}  // namespace

void HealthLog::Start(absl::Duration interval) {
  Look();
  world_->PostAfter(interval, [this, interval] { Start(interval); });
}

void HealthLog::Look() {
  const std::vector<SimMember*> majority = FindMajority();
  if (majority.empty() || IsExcused(majority)) return circumstances_.clear();
  std::vector<uint64_t> circumstances = Circumstances(majority);
  if (circumstances != circumstances_) stretches_.emplace_back();
  circumstances_ = std::move(circumstances);

  HealthSample& sample = stretches_.back().emplace_back();
  sample.time = scheduler_->Now();
  sample.term = CommonTerm(majority);
  for (SimMember* const member : cluster_->Active()) {
    if (!member->running()) continue;
    sample.election_timeout =
        std::max(sample.election_timeout, member->server().options().timeouts().election);
  }
  for (SimMember* const member : majority) {
    server::EtcdServer& server = member->server();
    sample.members[member->index()] = {server.applied_index(), NewestSnapshot(member->disk()),
                                       server.options().snapshot_count, server.leases().List()};
  }
}

bool HealthLog::IsHealthy(SimMember& member) const {
  return member.running() && !member.paused() && !member.server().stopped() &&
         member.disk().sound() && member.server().options().quota_bytes == 0 &&
         member.server().alarms().List(apply::kAlarmNoSpace).empty() &&
         !network_->NameHangs(member);
}

std::vector<SimMember*> HealthLog::FindMajority() const {
  SimMember* const best = cluster_->MostAdvanced();
  if (best == nullptr || !network_->calm()) return {};
  const std::vector<uint64_t> voters = best->server().cluster().Voters();
  std::vector<SimMember*> healthy = cluster_->Active();
  std::erase_if(healthy, [&](SimMember* member) {
    return !IsHealthy(*member) || std::ranges::count(voters, IdOf(member)) == 0 ||
           member->server().cluster().Voters() != voters;
  });
  // If cuts inside of a group remain, IsExcused finds them.
  for (SimMember* const first : healthy) {
    std::vector<SimMember*> group = healthy;
    std::erase_if(group, [&](SimMember* other) {
      return network_->IsCut(first->index(), other->index()) ||
             network_->IsCut(other->index(), first->index());
    });
    if (group.size() > voters.size() / 2) return group;
  }
  return {};
}

bool HealthLog::IsExcused(const std::vector<SimMember*>& majority) const {
  for (SimMember* const other : cluster_->Active()) {
    if (!other->running()) continue;
    size_t unheard = 0;
    size_t unreached = 0;
    for (SimMember* const member : majority) {
      unheard += network_->IsCut(other->index(), member->index()) ? 1 : 0;
      unreached += network_->IsCut(member->index(), other->index()) ? 1 : 0;
    }
    if (unheard % majority.size() != 0 || unreached % majority.size() != 0) return true;
    const bool must_yield = other->paused() || other->disk().stalled() || unheard + unreached > 0;
    if (other->server().is_leader() && !must_yield && std::ranges::count(majority, other) == 0) {
      return true;
    }
  }
  return false;
}

std::vector<uint64_t> HealthLog::Circumstances(const std::vector<SimMember*>& majority) const {
  std::vector<uint64_t> all = majority.front()->server().cluster().Voters();
  all.push_back(network_->changes());
  for (const auto& member : cluster_->members()) {
    all.insert(all.end(), {static_cast<uint64_t>(std::ranges::count(majority, member.get())),
                           member->running() ? member->life() : 0, member->paused() ? 1U : 0U,
                           member->disk().mishaps(), member->disk().stalled() ? 1U : 0U});
  }
  return all;
}

}  // namespace etcdd::sim
