#pragma once

// Compares a member's --initial-cluster with the members that a cluster has. A restart ignores that
// list, so it gets out of date. But an operator may also have edited it for a restore on other
// machines. Only what the cluster has recorded tells the two apart.
//
// Pure functions.

#include <cstdint>
#include <string>
#include <vector>

#include "server/membership/cluster.h"
#include "server/membership/member.h"

namespace etcdd::membership {

// What one member's settings say. The members have only names and peer URLs.
struct ListedMembers {
  Member self;
  std::vector<Member> others;
  std::string cluster_token;

  std::vector<Member> All() const;
};

enum class ListMatch : uint8_t {
  kCurrent,   // it has the peer URLs of exactly the cluster's members
  kOutdated,  // it describes this cluster as it was earlier, and `self` is still a member
  kOther,     // it may be newer than `cluster`, or describe a new one
};

// `is_newest`: no later state of `cluster` is known. The cluster's id may be 0.
ListMatch CompareList(const ListedMembers& listed, const Cluster& cluster, bool is_newest);

// The members that have a name, which they get at their first start.
std::vector<Member> NamedMembers(const Cluster& cluster);

// Marks those of `members` as learners that are learners of `cluster`, by name or by peer URL.
// Marks none if `members` has no voter of `cluster`: then its standby takes over.
std::vector<Member> WithRolesOf(const Cluster& cluster, std::vector<Member> members);

// As a value of --initial-cluster, sorted by name.
std::string ListText(std::vector<Member> members);

}  // namespace etcdd::membership
