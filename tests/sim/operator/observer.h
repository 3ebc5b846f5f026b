#pragma once

// What a checker is told of the operator's commands, and the first failure that it has found.
//
// Confined to the simulator's thread.

#include <string>

#include "absl/strings/str_cat.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

class Observer {
 public:
  virtual ~Observer() = default;

  // As "KIND: details"; empty: none.
  const std::string& failure() const { return failure_; }
  void Fail(const std::string& kind, const std::string& details) {
    if (failure_.empty()) failure_ = absl::StrCat(kind, ": ", details);
  }

  virtual void BeforeCommand(SimMember* /*member*/) {}
  // The command has written a failover.
  virtual void AfterCommand(SimMember* /*member*/, bool /*overrules*/) {}
  virtual void BeforeStart(SimMember* /*member*/) {}
  virtual void AfterSetAside(const SimMember* /*member*/) {}
  // Advice has sent the member to a cluster, or null.
  virtual void ExpectJoin(const SimMember* /*member*/) {}
  virtual void AfterTick() {}
  // Requires: the members have had time to react.
  virtual void AfterStep() {}

 private:
  std::string failure_;
};

}  // namespace etcdd::sim
