#pragma once

// The checks of a combination (README.md). It judges by what has happened to each disk, and by the
// keys that members acknowledge and hold. It calls none of the product's decisions.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/operator/combination.h"
#include "tests/sim/operator/machines.h"
#include "tests/sim/operator/observer.h"

namespace etcdd::sim {

class IncidentChecker final : public Observer {
 public:
  explicit IncidentChecker(Machines* machines) : machines_(*machines) {}

  // A client writes to each member that is ready.
  void StartWrites();
  bool AwaitsWrites() const;

  void AfterSnapshots() { snapshot_keys_ = past_keys_; }
  void SetFate(SimMember* member, DiskFate fate);
  void AfterDisksChanged();
  void BeforeBoot(const SimMember* member) { seen_[member].has_booted = true; }
  void AfterSetAside(const SimMember* member) override;
  void AfterTick() override;
  void AfterStep() override;
  // The kind of what is wrong after the last writes, and may still mend; empty: nothing.
  std::string Complaint();
  // Requires: all members serve in one cluster, and have had a write.
  void AfterRecovery();

  // The members of clusters that were created empty, and that a peer with their past has reached.
  std::vector<SimMember*> WarnedEmptyClusters();
  // All members, beginning with the one whose data the operator wants to keep.
  std::vector<SimMember*> ByWorth();
  // The members that serve other data than that.
  std::vector<SimMember*> UnwantedServers();
  // Requires: all members run.
  bool HaveSameKeys();

 private:
  using Keys = std::set<std::string>;

  // Where a member's data comes from. The operator prefers a later one.
  enum class Origin : uint8_t { kNone, kStranger, kCreatedEmpty, kOld, kPerson };

  struct Seen {
    DiskFate fate = DiskFate::kIntact;
    Origin origin = Origin::kOld;
    uint64_t history = 0;  // 0: it has not served since the incident
    Keys keys;             // in its store, when it last ran
    uint64_t life = 0;     // at the incident
    bool has_booted = false;
    bool has_served = false;  // from the data that the incident has left it
    bool is_warned = false;   // it has run an empty cluster beside a peer with its past
    std::string last_write;   // that it was sent; empty: it was not ready
    uint64_t cluster_id = 0;  // like the next two, when it last ran
    uint64_t member_id = 0;
    bool has_writes = false;
  };

  void Refresh(SimMember* member);
  bool Serves(SimMember* member);
  int CountBooted(DiskFate fate);
  // Whether nothing that has happened gives the member a reason not to serve.
  bool MustServe(SimMember* member);
  std::string ComplaintOfPair(SimMember* member, SimMember* other);
  Keys KeysOnDisks();

  Machines& machines_;
  std::map<const SimMember*, Seen> seen_;
  uint64_t writes_ = 0;
  bool is_past_ = true;
  uint64_t old_history_ = 0;
  // All are acknowledged.
  Keys snapshot_keys_;
  Keys past_keys_;
  Keys acknowledged_;
  Keys stored_;  // those that were on a disk after the incident, or came later; not the strangers'
  std::map<uint64_t, Keys> persons_keys_;  // by history
  Keys old_keys_;                          // of the old history, after the incident
  bool has_served_rolled_back_ = false;
  bool has_past_ = false;         // a disk has the snapshots' keys
  bool has_intact_disk_ = false;  // one with all keys of the past
};

}  // namespace etcdd::sim
