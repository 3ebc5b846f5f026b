#pragma once

// The simulated machines of one story, their network and their archive. No supervisor restarts a
// process.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/dry_run.h"
#include "server/backup/replay/replay_options.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/sim/operator/steps.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

// The bootstrap id of a member that runs; 0: it has none.
uint64_t HistoryOf(SimMember* member);
bool Leads(SimMember* member);
// Requires: the member runs.
bool Holds(SimMember* member, const std::string& key);
// Whether it runs, and its last report has such a condition.
bool Reports(SimMember* member, base::ConditionKind kind);

class Machines {
 public:
  Machines(const Layout& layout, uint64_t seed, bool is_verbose);
  ~Machines();

  const std::vector<SimMember*>& all() const { return all_; }
  SimNetwork& network() { return network_; }
  archive::Catalog Catalog();
  void Note(const std::string& text) { trace_.Add(scheduler_.Now(), text); }
  void Advance(absl::Duration duration) { scheduler_.RunUntil(scheduler_.Now() + duration); }

  // Its next start has `auto` and lists all machines, or has `new` and lists only itself.
  void SetList(SimMember* member, bool lists_all);
  static void SetList(SimMember* member, const char* state, const std::vector<SimMember*>& listed);
  // Its next start belongs to another installation, with another name and token and no archive.
  static void MakeStranger(SimMember* member);
  void Stop(SimMember* member);
  // `etcddutl set-aside`. Requires here and below: the member is stopped.
  void SetAside(SimMember* member);
  // Starts `etcddutl failover`.
  void StartFailover(SimMember* member, bool ignores_archive);
  // `etcddutl restore` of the first archive on these machines in turn, with a list of `listed`.
  // Returns false, and changes nothing, if that archive does not tell what to restore.
  bool RestoreFirstArchive(const std::vector<SimMember*>& members,
                           const std::vector<SimMember*>& listed);
  // `etcdutl snapshot restore` of a database, which keeps its revision.
  static void RestoreSnapshot(SimMember* member, const mvcc::Backend& snapshot,
                              const std::vector<SimMember*>& listed);
  // All members get another --backup-url, from their next start on.
  void ChangeArchive() { buckets_.emplace_back(); }
  // What doctor finds in the archive. Requires here and below: the member runs.
  archive::DryRun DryRunOf(SimMember* member);
  void Call(SimMember* member, const char* method, const std::string& request,
            std::function<void(const std::string&)> on_reply);
  // `acknowledged` gets the revision.
  void Put(SimMember* member, const std::string& key, std::function<void(int64_t)> acknowledged);

  bool AreLinked(const SimMember* a, const SimMember* b) const;
  // Whether the operator reads `words`: why the process waits, or what it printed before it ended.
  bool Says(const SimMember* member, const std::string& words) const;
  std::string TextOf(const SimMember* member) const;

 private:
  MemberSettings SettingsOf(int index);
  void AddArchive(SimMember* member, server::RunParts* parts);
  replay::ReplayOptions PlaceOf(SimMember* member, objects::ObjectStore* store);
  std::string& OutputOf(const SimMember* member);

  const Layout& layout_;
  Scheduler scheduler_;
  SimStrand world_{&scheduler_, nullptr};
  Trace trace_;
  SimNetwork network_;
  std::deque<objects::MemoryBucket> buckets_{1};  // the members write to the last
  std::vector<std::unique_ptr<SimMember>> members_;
  std::vector<SimMember*> all_;
  std::vector<std::string> outputs_;  // of each machine's last process
};

}  // namespace etcdd::sim
