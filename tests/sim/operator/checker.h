#pragma once

// The checks of README.md. It knows every acknowledged write and every history, and works out what
// a member could have known from its peers, the archive and its own disk. It calls none of the
// product's decisions.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "tests/sim/operator/machines.h"
#include "tests/sim/operator/observer.h"

namespace etcdd::sim {

class StoryChecker final : public Observer {
 public:
  explicit StoryChecker(Machines* machines) : machines_(*machines) {}

  size_t acknowledged() const { return acknowledged_.size(); }

  void Write(SimMember* member);
  void BeforeCommand(SimMember* member) override;
  void AfterCommand(SimMember* member, bool overrules) override;
  void BeforeStart(SimMember* member) override;
  void AfterSetAside(const SimMember* member) override { disks_.erase(member); }
  // The next history comes from `etcddutl restore`, which has read all disks.
  void AfterRestore();
  void ExpectJoin(const SimMember* member) override { joining_ = member; }
  // The disks are copied while the members serve one history.
  void AfterImage() { image_ = {disks_, histories_, history_count_}; }
  // Whether no history has begun since then.
  bool MayRollBack() const { return image_.history_count == history_count_; }
  void AfterRollback();
  // Returns whether the member has a failover that is forgotten from now on.
  bool AfterDay(const SimMember* member) {
    return disks_[member].is_forgotten = disks_[member].is_prepared;
  }
  void AfterTick() override;
  void AfterStep() override;

 private:
  using Keys = std::set<std::string>;

  struct History {
    size_t number = 0;    // in the order in which they began
    uint64_t parent = 0;  // that it has replaced
    bool has_had_peers = false;
    bool has_live_parent = false;           // the parent has had a leader since
    std::map<int64_t, std::string> writes;  // acknowledged, by revision
  };
  // What the archive and the peers that a member reaches could tell it.
  struct Evidence {
    Keys keys;  // of the history on its disk
    int64_t revision = 0;
    uint64_t term = 0;
    std::set<uint64_t> archived;  // histories
    std::set<uint64_t> serving;   // histories
    std::set<uint64_t> paused;    // histories whose leader is
  };
  struct Disk {
    uint64_t history = 0;
    uint64_t removed_id = 0;   // under which the member has heard of its removal
    Keys announced;            // as lost, by the last failover
    bool is_prepared = false;  // for a failover, by the command
    uint64_t life_at_command = 0;
    bool is_forgotten = false;
    bool accepts_later_writes = false;
    uint64_t life = 0;  // of the last server that was ready
    Evidence at_command;
    Evidence at_start;
  };

  // It gets every acknowledged write. When a new history begins, it resumes there.
  struct Watcher {
    uint64_t history = 0;
    int64_t revision = 0;
    bool must_be_told = false;  // the command could read its history
  };
  struct Image {
    std::map<const SimMember*, Disk> disks;
    std::map<uint64_t, History> histories;
    size_t history_count = 0;
  };

  Evidence Gather(SimMember* member);
  void AddArchived(uint64_t own, Evidence* evidence);
  void CheckNewHistory(SimMember* member);
  void ResumeWatcher(SimMember* member);
  void CheckHolds(SimMember* member, const std::string& key, const char* kind);
  void CheckPair(SimMember* member, SimMember* other);
  void CheckWaitsForWrites(SimMember* member);
  bool Descends(uint64_t history, uint64_t ancestor);

  Machines& machines_;
  std::map<uint64_t, History> histories_;
  std::map<const SimMember*, Disk> disks_;
  Keys acknowledged_;
  uint64_t keys_ = 0;
  size_t history_count_ = 0;
  Evidence before_command_;
  Watcher watcher_;
  Image image_;
  const SimMember* joining_ = nullptr;
};

}  // namespace etcdd::sim
