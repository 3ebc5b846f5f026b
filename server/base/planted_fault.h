#pragma once

// Faults that a release once had, kept at their places so that the simulator can show that it finds
// them (tests/sim/README.md).
//
//   if (base::IsPlanted(base::Fault::kReadJudgedBeforeItsWait)) ...as the faulty code did...
//
// In a build without failpoints IsPlanted is the constant false. In one with them only the
// simulator can plant a fault: no flag, variable or page of a member reaches it.

#include <cstdint>

#ifndef ETCDD_FAILPOINTS
#error "a target with planted faults depends on etcdd_failpoint"
#endif

namespace etcdd::base {

enum class Fault : uint8_t {
  kNone,
  kHashOfTheEmptyPassword,
  kReadJudgedBeforeItsWait,
  kLoginJudgedBeforeItsEntry,
  kCancelDeletesTheHeldKey,
  kLearnersLimitedByLocalFlag,
  kDeepTxnSkipped,
  kLeaseGoneBeforeItsKeys,
};

#if ETCDD_FAILPOINTS
// Set before any member runs.
inline Fault planted_fault = Fault::kNone;
inline bool IsPlanted(Fault fault) { return planted_fault == fault; }
#else
constexpr bool IsPlanted(Fault /*fault*/) { return false; }
#endif

}  // namespace etcdd::base
