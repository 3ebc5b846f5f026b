#pragma once

// What a request needs of its caller while auth is on (AUTH-029..035, AUTH-060..064, ELEC-007).
//
// Pure functions.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/auth_model.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

// With nothing in it, the request still needs a caller with a name.
struct Needs {
  bool admin = false;
  std::vector<KeySpan> reads;
  std::vector<KeySpan> writes;
  // It names a range that ends before it begins. That holds no key, and may be refused all the
  // same.
  bool has_empty_range = false;

  // Requires: auth is on.
  bool AreMet(const AuthState& state, const std::string& user) const;
};

// The keys attached to a lease; for lease 0, to any.
using LeaseKeys = std::function<std::vector<std::string>(int64_t lease)>;

Needs NeedsOf(const Operation& operation, const LeaseKeys& lease_keys);

}  // namespace etcdd::sim
