#pragma once

// The part of raft that the sender of a database snapshot needs: it retains the log entries after
// the snapshot, and retries a failed transfer. RaftLoop implements it; tests use a fake.
//
// Confined to the loop.

#include <cstdint>
#include <string>

#include "raft/raw_node.h"

namespace etcdd::consensus {

class LogRetention {
 public:
  virtual ~LogRetention() = default;

  // Retains all entries from `first` on for `holder`, replacing its earlier hold. A member that
  // installs a snapshot needs the entries after it. An entry stays while any holder holds it. A
  // hold is dropped when it retains too many entries, at a restart, and when this member receives a
  // snapshot.
  virtual void HoldEntries(const std::string& holder, uint64_t first) = 0;
  virtual void ReleaseEntries(const std::string& holder) = 0;
  // Reports the result of a transfer. After a failure, raft requests another snapshot.
  virtual void ReportSnapshot(raft::NodeId id, bool ok) = 0;
  // Raft's status, which includes the replication progress of the other members.
  virtual raft::NodeStatus Status() const = 0;
};

}  // namespace etcdd::consensus
