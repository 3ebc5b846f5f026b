#pragma once

// One run: a cluster, its clients and its misfortunes, all from one seed; then everything is
// repaired, the cluster has to come together, and the checkers judge what was recorded.
//
//   Simulation simulation({.seed = 7});
//   simulation.Run();
//   for (const std::string& text : simulation.failures()) ...
//
// Scenarios drive the parts by hand instead of calling Run.

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "tests/sim/accounts.h"
#include "tests/sim/client.h"
#include "tests/sim/history.h"
#include "tests/sim/member_checks.h"
#include "tests/sim/planted_bugs.h"
#include "tests/sim/rival.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_cluster.h"
#include "tests/sim/trace.h"
#include "tests/sim/watcher.h"

namespace etcdd::sim {

class Chaos;
class DiagnosisChecker;
class HealthLog;
class QuotaOperator;
struct KvFacts;
struct LeaseFacts;
struct LockFacts;

// How far apart the members are, and the election timeout that their operator has chosen for it.
struct Distance {
  absl::Duration round_trip;
  absl::Duration election_timeout = absl::Seconds(1);
};

struct SimulationOptions {
  uint64_t seed = 1;
  // nullopt: with `chaos` drawn from the seed, else near.
  std::optional<Distance> distance;
  // How long misfortunes go on; healing and settling come on top. It is multiplied by the pace.
  absl::Duration length = absl::Seconds(45);
  // 0: drawn from the seed.
  int members = 0;
  int clients = 4;
  int watchers = 3;
  absl::Duration think_max = absl::Milliseconds(400);
  // Misfortunes; and the seed decides on users, tokens, locks, and how slow the threads are.
  bool chaos = true;
  // Changes what was drawn for each member; may be empty.
  std::function<void(MemberSettings*)> adjust;
  // Bugs on purpose, to see that they are found.
  PlantedBugs planted;
  // Gets the lines of the trace.
  std::function<void(const std::string&)> printer;
};

class Simulation {
 public:
  explicit Simulation(SimulationOptions options);
  ~Simulation();

  // All of it; stops early at the first contradiction.
  void Run();

  // The phases of Run.
  void StartCluster();
  void StartClients();
  // Check will judge the time from now on by progress_checker.h.
  void JudgeProgress();
  // Runs for so long, or until the first failure.
  void RunFor(absl::Duration duration);
  // As above, or until `done`. False: the time was up.
  bool RunUntil(absl::Duration at_most, const std::function<bool()>& done);
  void Heal();
  // Requires: healed. All members must come to the same state and take a write each in time.
  void Settle();
  void Check();

  // Empty: all is well.
  const std::vector<std::string>& failures() const { return failures_; }
  void Fail(std::string text);

  // The election timeout in seconds. Clients, misfortunes and all waits are so many times slower.
  double pace() const { return absl::ToDoubleSeconds(distance_.election_timeout); }

  Scheduler& scheduler() { return *scheduler_; }
  SimStrand& world() { return *world_; }
  SimNetwork& network() { return *network_; }
  SimCluster& cluster() { return *cluster_; }
  History& history() { return history_; }
  EventLog& log() { return log_; }
  Trace& trace() { return trace_; }
  const std::deque<WatchRun>& watch_runs() const { return watch_runs_; }

  // A probe client's request; it stays in the history. `done` may be empty.
  void Send(SimMember* member, Operation operation, Sender::Done done) {
    probe_->Send(member, std::move(operation), std::move(done));
  }
  // The same with the retries of its library. `done` gets the last attempt.
  void Call(SimMember* first, Operation operation, Sender::Done done) {
    probe_->Call(first, std::move(operation), std::move(done));
  }
  // One attempt, run to its end: at most `patience`, times the pace.
  Operation Ask(SimMember* member, Operation operation,
                absl::Duration patience = absl::Seconds(10));

 private:
  void DrawWork();
  void DrawDistance();
  void DrawDisks();
  void Adjust(MemberSettings* settings);
  ClientWorld MakeClientWorld();
  void AfterTask(SimStrand* strand);
  void OnRecorded(SimMember* member, const etcdserverpb::WatchResponse& response);
  void WaitForWrites();
  void WaitForEqualState();
  void WaitForLeases();
  void WaitForHealth();
  void CheckFinalReads();
  void CountFacts(const KvFacts& kv, const LeaseFacts& leases, const LockFacts& locks);

  const SimulationOptions options_;
  std::vector<std::string> failures_;
  Trace trace_;
  History history_;
  EventLog log_;
  AuthLog auth_log_;
  MemberChecks member_checks_{&history_, &auth_log_};
  std::deque<WatchRun> watch_runs_;
  // What the seed has chosen.
  Distance distance_;
  bool with_accounts_ = false;
  int rivals_wanted_ = 0;
  RequestSettings requests_;
  std::unique_ptr<Scheduler> scheduler_;
  std::unique_ptr<SimStrand> world_;
  std::unique_ptr<SimNetwork> network_;
  std::unique_ptr<SimCluster> cluster_;
  std::unique_ptr<Accounts> accounts_;
  std::vector<std::unique_ptr<Client>> clients_;
  std::vector<std::unique_ptr<Rival>> rivals_;
  std::unique_ptr<Sender> probe_;
  std::vector<std::unique_ptr<Watcher>> watchers_;
  std::unique_ptr<Chaos> chaos_;
  std::unique_ptr<QuotaOperator> quota_operator_;  // null in most seeds
  std::unique_ptr<HealthLog> health_;  // null: progress is not judged
  std::unique_ptr<DiagnosisChecker> diagnosis_;  // likewise
  uint64_t probe_values_ = 0;
};

}  // namespace etcdd::sim
