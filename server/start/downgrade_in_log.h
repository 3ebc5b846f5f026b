#pragma once

// No member can join a cluster that is being downgraded, so the ways back after a loss end a
// downgrade. Only an entry can do that where the log would enable it again.

#include <cstdint>
#include <map>
#include <set>

#include "server/base/bytes.h"
#include "server/membership/cluster.h"
#include "wal/types.h"

namespace etcdd::server {

// What a storage and the log behind it say about a downgrade. Every entry counts, committed or not.
class DowngradeInLog {
 public:
  // `stored` has the entries up to `applied`.
  DowngradeInLog(const membership::Cluster& stored, uint64_t applied);

  // In the order of the WAL: an entry takes the place of those from its index on.
  void Take(const wal::EntryView& entry);

  bool IsEnabledAt(uint64_t index) const;
  // Whether storage and log know this member and no other. Only then may a tool append an entry for
  // a member that stays in its cluster: another member may hold a different entry of that index and
  // term, and raft would take the two for the same.
  bool KnowsOnly(uint64_t member_id) const { return ids_ == std::set{member_id}; }

 private:
  uint64_t applied_;
  std::map<uint64_t, bool> enabled_from_;  // by index; the first is the storage's
  std::set<uint64_t> ids_;
};

// The data of an entry that cancels a downgrade.
base::Bytes CancelOfDowngrade();

}  // namespace etcdd::server
