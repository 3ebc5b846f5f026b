#pragma once

// What the sender of an image asks of raft: the entries behind the image, and another try. RaftLoop
// answers; a test can do it instead.
//
// Confined to the loop.

#include <cstdint>
#include <string>

#include "raft/raw_node.h"

namespace etcdd::consensus {

class LogRetention {
 public:
  virtual ~LogRetention() = default;

  // Keeps all entries from `first` on for `holder`, in place of what it held before: a member that
  // takes in an image needs those behind it. An entry stays while any holder holds it. A hold is
  // given up when its entries become too many, and none outlasts a restart or a received image.
  virtual void HoldEntries(const std::string& holder, uint64_t first) = 0;
  virtual void ReleaseEntries(const std::string& holder) = 0;
  // What became of an image. Raft asks for another one when it did not arrive.
  virtual void ReportSnapshot(raft::NodeId id, bool ok) = 0;
  // How far the others are, among the rest.
  virtual raft::NodeStatus Status() const = 0;
};

}  // namespace etcdd::consensus
