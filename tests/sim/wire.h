#pragma once

// An Operation as a client puts it on the wire, and what the answer tells of it.
//
// Pure functions.

#include <string>

#include "absl/status/status.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

struct WireRequest {
  std::string method;
  std::string message;
};
WireRequest ToWire(const Operation& operation);

// Takes one message of the answer into the operation.
void TakeMessage(const std::string& message, Operation* operation);
// Sets the operation's result by the status that ends the answer.
void TakeStatus(const absl::Status& status, Operation* operation);

}  // namespace etcdd::sim
