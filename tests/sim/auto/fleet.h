#pragma once

// Simulated machines that run with --initial-cluster-state=auto, a supervisor that restarts them, a
// writer, and the checks of README.md.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/scheduler.h"
#include "tests/sim/sim_member.h"
#include "tests/sim/sim_network.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

struct Machine {
  std::unique_ptr<SimMember> member;
  bool is_wanted = false;    // the operator wants it in the cluster
  bool is_standby = false;   // it is wanted as a learner instead, and must never vote
  bool is_started = false;   // the supervisor keeps its process running
  bool is_weak = false;      // no quorum may count on its disk
  bool is_stranger = false;  // it must never be added
  bool may_stop = false;     // it has files with which it must refuse to run
  bool is_apart = false;     // it serves another cluster, as the operator has chosen
  bool has_clients = true;
  bool has_wrong_archive = false;  // its --backup-url leads to an empty place
  uint64_t removed_id = 0;         // the operator has removed it, and not admitted it again
};

class Fleet {
 public:
  static constexpr int kMachines = 5;

  Fleet(uint64_t seed, bool is_verbose);
  ~Fleet();

  base::Random& random() { return scheduler_.random(); }
  SimNetwork& network() { return network_; }
  const Trace& trace() const { return trace_; }
  const std::vector<std::string>& failures() const { return failures_; }
  void Fail(const std::string& text);
  void Note(const std::string& what, const Machine* machine = nullptr);

  // The first kMachines have the names m0, m1, ...; the last one is spare.
  Machine& machine(int index) { return machines_[static_cast<size_t>(index)]; }
  Machine& spare() { return machines_.back(); }
  std::vector<Machine*> Wanted();
  // Its next start lists the first `size` machines.
  void SetList(Machine* machine, int size);
  // A ready member of the cluster that leads; null: there is none.
  SimMember* Leader();

  void RunFor(absl::Duration duration);
  // False: the time was up, or a check has failed.
  bool RunUntil(absl::Duration at_most, const std::function<bool()>& done);

  // The supervisor starts it again.
  void Crash(Machine* machine, CrashKind kind);
  // Its process ends, and the cluster may replace the member that it was.
  void LoseMember(Machine* machine);
  void AllowRemoval(uint64_t id) { lost_ids_.insert(id); }

  bool has_archive() const { return has_archive_; }
  bool has_served() const { return cluster_id_ != 0; }
  // All disks are lost. The next cluster must have the archive's data.
  void ExpectRestore();
  // No member may serve a lower revision, until the next restore.
  void ExpectRevision(int64_t revision) { revision_min_ = revision; }
  const std::set<std::string>& acknowledged() const { return acknowledged_; }
  // A failover may lose the other writes so far.
  void ExpectOnly(std::set<std::string> keys) { acknowledged_ = std::move(keys); }
  // The wanted machines are the voters, the standbys are the learners, and all serve.
  bool IsAtFullStrength();
  // Each wanted machine must have every acknowledged write, and none of another cluster.
  void CheckWrites();

 private:
  Machine MakeMachine(int index, MemberSettings settings);
  absl::Status Restore(SimMember* member, const server::BootstrapOptions& cluster);
  void Tick();
  void Write();
  // A linearizable read of the last acknowledged write, on any machine.
  void Read();
  void CheckMember(SimMember* member);
  bool IsKnownAsVoter(const Machine& machine);
  void OnExit(SimMember* member, const absl::Status& status);

  Scheduler scheduler_;
  SimStrand world_{&scheduler_, nullptr};
  Trace trace_;
  SimNetwork network_;
  const bool has_archive_;
  std::vector<Machine> machines_;
  std::vector<std::string> failures_;
  uint64_t cluster_id_ = 0;  // of the one cluster that may serve; 0: none has yet
  bool is_restored_ = false;
  std::set<uint64_t> run_ids_;
  std::set<uint64_t> lost_ids_;
  int64_t revision_min_ = 0;
  uint64_t writes_ = 0;
  std::string last_acknowledged_;
  std::set<std::string> acknowledged_;
  std::set<std::string> written_apart_;
};

}  // namespace etcdd::sim
