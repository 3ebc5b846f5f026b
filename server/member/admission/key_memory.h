#pragma once

// How much of the memory for keys (MemoryBudget::index_bytes_max) a member fills before it warns
// and refuses. index_guard.h applies these shares to this member.
//
// Pure functions.

#include <algorithm>
#include <cstdint>

#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

// The steps from which on a state of IndexGuard holds. It ends one step below.
inline constexpr uint64_t kKeyMemorySteps = 64;
inline constexpr uint64_t kKeyMemoryFillingStep = 48;
inline constexpr uint64_t kKeyMemoryRefusingStep = 58;
inline constexpr uint64_t kKeyMemoryFullStep = 63;

// While keys and leases take less, a member accepts new ones, even if it has refused them before.
// `auth_bytes` is the memory of users, roles and tokens.
inline uint64_t AcceptedKeyBytesMax(const MemoryBudget& budget, uint64_t auth_bytes) {
  const uint64_t step = budget.index_bytes_max / kKeyMemorySteps;
  return std::min((kKeyMemoryRefusingStep - 1) * step, Less(budget.pool_bytes, auth_bytes + step));
}

}  // namespace etcdd::server
