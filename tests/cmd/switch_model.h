#pragma once

// A model of an adopted cluster whose machines run etcd or etcdd, for the planner of the switch.
// It knows nothing of the planner's rules.

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/plan.h"

namespace etcdd::utl::cluster {

struct ModelUnit {
  Service state = Service::kStopped;
  bool is_enabled = false;

  bool Runs() const { return state >= Service::kStarting; }
};

enum class Data { kNone, kOfEtcd, kOfEtcdd };
enum class Defect { kNone, kDoesNotConvert, kExitsAfterConverting, kEtcdExits };
enum class InDirectory { kAbsent, kMember, kRemoved };

struct AdoptedMachine {
  // What the directory says.
  InDirectory in_directory = InDirectory::kAbsent;
  bool is_standby = false;
  bool was_added = false;
  bool had_etcd = false;  // when it was adopted

  bool is_off = false;
  bool is_cut_off = false;    // from its peers
  bool has_old_etcd = false;  // beside which no etcdd may run
  bool has_obstacle = false;  // that a survey finds
  bool is_in_place = false;   // both servers have one data directory
  Defect defect = Defect::kNone;
  ModelUnit etcd;
  ModelUnit etcdd;
  ModelUnit joining_etcd;
  Data data = Data::kNone;
  int id_in_data = 0;
  int settings = 0;  // the installed version; 0: it has no etcdd
  std::string changes;

  // Its record.
  std::optional<Stage> phase;
  bool is_full_stop = false;
  int left_id = 0;

  // These two belong to the cluster.
  Role role = Role::kNone;
  int id = 0;

  bool IsMember() const { return in_directory == InDirectory::kMember; }
  bool IsAtRest() const { return !phase.has_value() || phase == Stage::kSwitched; }
  bool Votes() const;
  bool IsReady() const;
  void PowerOff();
  void Boot();
};

struct AdoptedCluster {
  std::vector<AdoptedMachine> machines;
  const AdoptedMachine* leader = nullptr;
  int last_id = 0;
  bool has_own_version = false;  // no etcd can join
  // Those of the directory.
  int settings = 1;
  std::string changes;

  int Count(Role role) const;
  bool HasQuorum() const;
  bool Serves(const AdoptedMachine& m) const;
  // These do nothing if the cluster would refuse.
  void Admit(AdoptedMachine& m);
  void Remove(AdoptedMachine& m);
  // Lets the machine's server do what it would do next by itself.
  void Advance(AdoptedMachine& m);

  // What fleet.cc and switch_facts.cc make of it. The run does not reach `unreached` by ssh.
  Facts Read(const std::set<size_t>& unreached, bool has_package) const;
};

}  // namespace etcdd::utl::cluster
