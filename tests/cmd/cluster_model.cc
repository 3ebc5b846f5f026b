#include "tests/cmd/cluster_model.h"

#include <algorithm>

namespace etcdd::utl::cluster {
namespace {

bool IsConnected(const ModelMachine& m) {
  return !m.is_off && !m.is_cut_off && m.is_installed && m.service >= Service::kStarting;
}

// A member votes while it still catches up.
bool Votes(const ModelMachine& m) { return m.role == Role::kVoter && m.has_data && IsConnected(m); }

void DescribeMachine(const ModelMachine& real, const ModelDirectory& directory, Machine& m) {
  if (real.is_foreign && !m.is_removed) m.objection = "has a member of another cluster";
  m.is_installed = real.is_installed;
  if (!real.is_installed) return;
  m.changes = real.files.changes;
  m.service = real.service;
  m.has_data = real.has_data;
  m.has_copied_secrets = real.has_copy;
  m.has_more_revocations = !std::ranges::includes(directory.revoked, real.files.revoked);
  m.lacks_revocations = !std::ranges::includes(real.files.revoked, directory.revoked);
  m.has_more_certificates = !std::ranges::includes(directory.issued, real.issued);
  if (m.is_removed) return;
  m.is_disabled = real.is_disabled;
  m.has_failed_over = real.has_failed_over;
  m.is_left_behind = real.is_left_behind;
  const auto seen = directory.last_seen.find(std::stoi(m.name));
  if (seen != directory.last_seen.end() &&
      !seen->second.InstalledByOthers(real.Hashes(), directory.Hashes()).empty()) {
    m.newer_files = "files";
  }
  if (real.files.changes != directory.changes ||
      real.files.certificates != directory.certificates) {
    m.stale_files = "files";
  }
  if (real.settings != directory.settings) m.restart_cause = "its new settings";
}

}  // namespace

FileHashes ModelDirectory::Hashes() const {
  return {{"settings", std::to_string(settings)}, {"certificates", std::to_string(certificates)}};
}

FileHashes ModelMachine::Hashes() const {
  if (!is_installed) return {};
  return {{"settings", std::to_string(settings)},
          {"certificates", std::to_string(files.certificates)}};
}

int ModelCluster::Voters() const {
  return static_cast<int>(std::ranges::count(machines, Role::kVoter, &ModelMachine::role));
}

bool ModelCluster::HasQuorum() const {
  return 2 * std::ranges::count_if(machines, Votes) > Voters();
}

bool ModelCluster::Serves(int number) const {
  const ModelMachine& m = machines[static_cast<size_t>(number)];
  return HasQuorum() && Votes(m) && m.service == Service::kReady;
}

int ModelCluster::Serving() const {
  int count = 0;
  for (int i = 0; i < std::ssize(machines); ++i) count += Serves(i) ? 1 : 0;
  return count;
}

bool ModelCluster::TakesLearner() const {
  const auto is_learning = [](const ModelMachine& m) {
    return m.role == Role::kLearner && m.service != Service::kReady;
  };
  return HasQuorum() && std::ranges::none_of(machines, is_learning) &&
         (Voters() == 1 || 2 * std::ranges::count_if(machines, Votes) > Voters() + 1);
}

void ModelCluster::Advance(int number) {
  ModelMachine& m = machines[static_cast<size_t>(number)];
  if (!IsConnected(m)) return;
  if (Voters() == 0) {
    const auto runs = [this](const auto& each) {
      return IsConnected(machines[static_cast<size_t>(each.first)]);
    };
    if (!std::ranges::all_of(m.files.members, runs)) return;
    for (const auto& [founder, is_standby] : m.files.members) {
      machines[static_cast<size_t>(founder)].role = is_standby ? Role::kLearner : Role::kVoter;
      machines[static_cast<size_t>(founder)].has_data = true;
    }
  }
  if (!HasQuorum()) return;
  if (leader < 0 || !Serves(leader)) leader = Votes(m) ? number : -1;
  if (m.role == Role::kNone) {
    if (!m.is_kept_out && TakesLearner()) m.role = Role::kLearner;
  } else if (!m.has_data) {
    m.role = Role::kLearner;
    m.has_data = true;
  } else if (m.role == Role::kLearner && !m.is_standby) {
    m.role = Role::kVoter;
  } else {
    m.service = Service::kReady;
  }
}

Facts ModelCluster::Read(const ModelDirectory& directory, const std::set<int>& unreached) const {
  Facts facts;
  facts.changes = directory.changes;
  for (int i = 0; i < std::ssize(machines); ++i) {
    facts.has_quorum |=
        Serves(i) && (directory.members.contains(i) || directory.removed.contains(i));
  }
  for (int i = 0; i < std::ssize(machines); ++i) {
    const ModelMachine& real = machines[static_cast<size_t>(i)];
    if (!directory.members.contains(i) && !directory.removed.contains(i)) {
      if (facts.has_quorum && real.role != Role::kNone)
        facts.strangers.push_back(std::to_string(i));
      continue;
    }
    Machine& m = facts.machines.emplace_back();
    m.name = m.peer_url = std::to_string(i);
    m.is_removed = directory.removed.contains(i);
    m.is_standby = !m.is_removed && directory.members.at(i);
    m.was_added = directory.added.contains(i);
    if (real.is_off || unreached.contains(i)) {
      m.fault = "no answer";
    } else {
      DescribeMachine(real, directory, m);
      m.has_leader = Serves(i);
    }
    if (!facts.has_quorum) continue;
    m.role = real.role;
    m.serves = Serves(i);
    m.leads = i == leader && m.serves;
  }
  return facts;
}

}  // namespace etcdd::utl::cluster
