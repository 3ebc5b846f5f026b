#pragma once

// How much of the memory for keys (MemoryBudget::index_bytes_max) a member fills before it warns
// and refuses. index_guard.h applies these shares to this member.
//
// Pure functions.

#include <algorithm>
#include <cstdint>

#include "server/lease/lessor.h"
#include "server/member/admission/write_costs.h"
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

inline Deletion LargestLease(const lease::Lessor& lessor) {
  Deletion largest;
  for (const lease::LeaseSize& size : lessor.LargeLeases()) {
    const Deletion deletion{size.keys, size.key_bytes};
    if (deletion.bytes() > largest.bytes()) largest = deletion;
  }
  return largest;
}

// What leases take of the memory for keys, with the reserve for the end of the largest one.
inline uint64_t LeaseBytes(const lease::Lessor& lessor) {
  return lessor.bytes() + LargestLease(lessor).bytes();
}

}  // namespace etcdd::server
