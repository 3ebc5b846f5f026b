#include "tests/cmd/switch_model.h"

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>

namespace etcdd::utl::cluster {
namespace {

constexpr char kOldRelease[] = "a member runs an old etcd. Upgrade it first";

// As Probe::Describe, which sees only etcdd.
void DescribeEtcdd(const AdoptedMachine& real, const AdoptedCluster& cluster, Machine& m) {
  m.is_installed = real.settings != 0;
  if (m.is_removed && !m.is_installed) return;
  m.changes = real.changes;
  m.service = real.etcdd.state;
  m.has_data = real.data == Data::kOfEtcdd || (real.data == Data::kOfEtcd && real.is_in_place);
  m.has_leader = real.etcdd.Runs() && cluster.Serves(real);
  if (m.is_removed) return;
  m.is_disabled = m.is_installed && !real.etcdd.is_enabled;
  if (real.settings != cluster.settings) m.restart_cause = "its new settings";
  if (m.is_installed && real.changes != cluster.changes) m.stale_files = "membership.log";
}

// As DescribeStage. Returns whether it has learned the release of etcd.
bool DescribeEtcd(const AdoptedMachine& real, Machine& m) {
  bool is_surveyed = false;
  if (real.phase.has_value()) {
    m.stage = real.phase == Stage::kSwitched && real.is_full_stop ? Stage::kEtcdd : *real.phase;
  } else if (real.had_etcd && !real.etcdd.Runs() &&
             (real.etcd.Runs() || real.data != Data::kOfEtcdd)) {
    const bool is_prepared = m.is_installed && m.restart_cause.empty() && m.stale_files.empty();
    m.stage = is_prepared ? Stage::kPrepared : Stage::kEtcd;
    if (real.etcd.Runs() && real.has_obstacle) m.switch_obstacle = "Make room";
    is_surveyed = real.etcd.Runs() && !real.has_obstacle;
  }
  if (m.HasEtcdd()) return false;
  if (m.stage != Stage::kConverting && m.stage != Stage::kLeaving) {
    m.service = std::max(m.service, real.etcd.state);
  }
  m.is_installed = m.has_data = true;
  m.is_disabled = false;
  m.restart_cause = m.stale_files = "";
  return is_surveyed;
}

void AdvanceEtcdd(AdoptedCluster& cluster, AdoptedMachine& m) {
  const bool exits = m.data == Data::kOfEtcd
                         ? m.defect == Defect::kDoesNotConvert
                         : m.defect == Defect::kExitsAfterConverting ||
                               (m.data == Data::kOfEtcdd && m.id_in_data != m.id);
  if (exits) {
    m.etcdd.state = Service::kFailing;
  } else if (m.etcdd.state == Service::kFailing) {
    m.etcdd.state = Service::kStarting;
  } else if (m.data == Data::kOfEtcd) {
    m.data = Data::kOfEtcdd;
    cluster.has_own_version |=
        m.is_full_stop || cluster.Count(Role::kVoter) + cluster.Count(Role::kLearner) == 1;
  } else if (m.is_cut_off || !cluster.HasQuorum()) {
    return;
  } else if (m.role == Role::kNone) {
    if (m.IsMember()) cluster.Admit(m);
  } else if (m.data == Data::kNone) {
    m.data = Data::kOfEtcdd;
    m.id_in_data = m.id;
  } else if (m.role == Role::kLearner && !m.is_standby) {
    m.role = Role::kVoter;
  } else {
    m.etcdd.state = Service::kReady;
  }
}

void AdvanceEtcd(const AdoptedCluster& cluster, AdoptedMachine& m, ModelUnit& unit) {
  if (m.defect == Defect::kEtcdExits || (m.data != Data::kNone && m.id_in_data != m.id)) {
    unit.state = unit.is_enabled ? Service::kFailing : Service::kStopped;
  } else if (unit.state == Service::kFailing) {
    unit.state = Service::kStarting;
  } else if (!m.is_cut_off && cluster.HasQuorum()) {
    if (m.data != Data::kNone) unit.state = Service::kReady;
    m.data = Data::kOfEtcd;
    m.id_in_data = m.id;
  }
}

}  // namespace

// A member votes while it still catches up.
bool AdoptedMachine::Votes() const {
  if (role != Role::kVoter || is_cut_off || id_in_data != id) return false;
  if (data == Data::kOfEtcd) return etcd.Runs() && defect != Defect::kEtcdExits;
  return data == Data::kOfEtcdd && etcdd.Runs() && defect != Defect::kExitsAfterConverting;
}

bool AdoptedMachine::IsReady() const {
  return etcd.state == Service::kReady || etcdd.state == Service::kReady;
}

void AdoptedMachine::PowerOff() {
  is_off = true;
  etcd.state = etcdd.state = joining_etcd.state = Service::kStopped;
}

void AdoptedMachine::Boot() {
  is_off = false;
  for (ModelUnit* unit : {&etcd, &etcdd}) {
    if (unit->is_enabled && !unit->Runs()) unit->state = Service::kStarting;
  }
}

int AdoptedCluster::Count(Role role) const {
  return static_cast<int>(std::ranges::count(machines, role, &AdoptedMachine::role));
}

bool AdoptedCluster::HasQuorum() const {
  return 2 * std::ranges::count_if(machines, &AdoptedMachine::Votes) > Count(Role::kVoter);
}

bool AdoptedCluster::Serves(const AdoptedMachine& m) const {
  return m.Votes() && m.IsReady() && HasQuorum();
}

void AdoptedCluster::Admit(AdoptedMachine& m) {
  const auto is_in_the_way = [&m](const AdoptedMachine& each) {
    return each.role == Role::kLearner && (!m.was_added || !each.IsReady());
  };
  if (m.role != Role::kNone || !HasQuorum() || std::ranges::any_of(machines, is_in_the_way)) return;
  m.role = Role::kLearner;
  m.id = ++last_id;
}

void AdoptedCluster::Remove(AdoptedMachine& m) {
  if (!HasQuorum()) return;
  m.role = Role::kNone;
  m.id = 0;
}

void AdoptedCluster::Advance(AdoptedMachine& m) {
  if (m.etcdd.state != Service::kStopped) AdvanceEtcdd(*this, m);
  for (ModelUnit* unit : {&m.etcd, &m.joining_etcd}) {
    if (unit->state != Service::kStopped) AdvanceEtcd(*this, m, *unit);
  }
  if (leader == nullptr || !Serves(*leader)) leader = Serves(m) ? &m : nullptr;
}

Facts AdoptedCluster::Read(const std::set<size_t>& unreached, bool has_package) const {
  Facts facts;
  facts.changes = changes;
  bool has_old_etcd = false;
  for (size_t i = 0; i < machines.size(); ++i) {
    const AdoptedMachine& real = machines[i];
    if (real.in_directory == InDirectory::kAbsent) continue;
    Machine& m = facts.machines.emplace_back();
    m.name = m.peer_url = std::to_string(i);
    m.is_removed = !real.IsMember();
    m.is_standby = real.is_standby && real.IsMember();
    m.was_added = real.was_added;
    if (real.is_off || unreached.contains(i)) {
      m.fault = "no answer";
    } else {
      DescribeEtcdd(real, *this, m);
      m.lacks_program = !m.is_removed && !m.is_installed && !has_package;
      if (!m.is_removed) has_old_etcd |= DescribeEtcd(real, m) && real.has_old_etcd;
    }
    const bool is_asked = !m.IsReached() || (m.is_installed && m.service >= Service::kStarting);
    m.serves = is_asked && Serves(real);
    facts.has_quorum |= m.serves;
  }
  bool is_full_stop = has_old_etcd;
  for (Machine& m : facts.machines) {
    const AdoptedMachine& real = machines[std::stoul(m.name)];
    if (m.stage >= Stage::kStopping && m.stage <= Stage::kConverting) {
      is_full_stop = real.is_full_stop;
    }
    if (!facts.has_quorum) continue;
    m.role = real.role;
    m.leads = &real == leader;
    if (m.stage == Stage::kLeft && real.id != real.left_id) m.stage = Stage::kRemoved;
  }
  if (is_full_stop) facts.full_stop_cause = kOldRelease;
  return facts;
}

}  // namespace etcdd::utl::cluster
