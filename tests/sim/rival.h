#pragma once

// A client that wants a lock, or to lead an election, again and again. It gives up waiting, asks
// again with the same lease, through another member too, and does so even while it holds.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <string>

#include "proto/kv.pb.h"
#include "tests/sim/accounts.h"
#include "tests/sim/sender.h"

namespace etcdd::sim {

class Rival {
 public:
  // `accounts` outlives the rival. With `campaigns` it takes part in the election.
  Rival(int number, uint64_t seed, const ClientWorld& world, Accounts* accounts, bool campaigns);

  void Start() { StepSoon(); }
  void Stop() { sender_.Stop(); }

 private:
  void StepSoon();
  void Step();
  void StepAsHolder();
  Operation Make(OperationKind kind);
  void Ask();
  void Look();
  void Send(Operation operation);
  void OnEnd(const Operation& operation);
  void DropLease();

  Sender sender_;
  Accounts* const accounts_;
  const bool campaigns_;
  int64_t serial_ = 0;
  Caller caller_;
  int64_t lease_ = 0;      // 0: it has none
  mvccpb::KeyValue held_;  // without a key: it does not hold
  std::string value_;      // as a candidate
};

}  // namespace etcdd::sim
