#pragma once

// What to do next when a running cluster changes from etcd to etcdd or back: decided from what its
// members say of themselves.
//
// Thread-safe: no state.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/membership/member.h"
#include "server/membership/peer_version.h"

namespace etcdd::utl {

struct MemberFacts {
  membership::Member member;
  std::optional<membership::PeerVersion> version;  // nullopt: it does not answer
  std::optional<uint32_t> hash;                    // of its data at the revision all were asked for
  std::string health;                              // what is wrong; empty: nothing that it knows of
  int64_t compact_revision = 0;                    // the hash depends on it
  std::string health_error;                        // why it could not be asked for its health
  std::string hash_error;                          // why there is no hash; empty: it is behind
  bool serves_v2 = false;
  std::string version_error = "";  // it may run, but no connection to it was set up
};

// Of the member that is to be changed next.
struct DiskFacts {
  std::string data_dir;
  uint64_t used_bytes = 0;  // by the member's files
  uint64_t free_bytes = 0;
};

struct ClusterFacts {
  std::vector<MemberFacts> members;
  int64_t revision = 0;  // of the hashes
  bool downgrade = false;
  std::string downgrade_error;    // why that is not known
  std::optional<DiskFacts> disk;  // members of etcd do not tell; the operator names a directory
};

struct NextStep {
  bool may_go_on = false;           // false: something must be put right first
  bool can_finish = false;          // all run etcdd, and the cluster still emulates an older etcd
  std::string text;                 // for the operator
  std::string finish_warning = "";  // what cannot be undone, where can_finish
  std::optional<membership::Member> to_change = std::nullopt;  // the next take-over
  bool may_pass = false;  // the doubt can end without the operator
  bool is_done = false;
};

// What speaks against stopping a member now. The first makes all checks, the others a part each.
std::optional<NextStep> FindDoubt(const ClusterFacts& cluster);
std::optional<NextStep> FindDoubtOfReleases(const ClusterFacts& cluster);
std::optional<NextStep> FindDoubtOfHealth(const ClusterFacts& cluster);
std::optional<NextStep> FindDoubtOfDowngrade(const ClusterFacts& cluster);
std::optional<NextStep> FindLackOfSpace(const DiskFacts& disk);
// Why etcd of that release, such as "3.5.16", cannot join. Requires: FindDoubt found none.
std::optional<NextStep> FindBarrierToEtcd(const ClusterFacts& cluster, const std::string& release);

NextStep PlanNextStep(const ClusterFacts& cluster);
// On the way from etcdd back to etcd.
NextStep PlanStepBack(const ClusterFacts& cluster);

// One line for each thing that clients of etcd with these releases would notice after the switch.
std::string DifferencesText(const std::set<std::string>& releases);

int CountVoters(const ClusterFacts& cluster);

}  // namespace etcdd::utl
