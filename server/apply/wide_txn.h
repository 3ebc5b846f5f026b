#pragma once

// Nested Txns let one request have hundreds of thousands of operations. To parse, check or walk
// such a wide Txn takes too long for one iteration of the loop. So a worker does what it can, and
// the rest pauses in between. That changes no result.
//
// Free functions; thread-safe.

#include <cstddef>
#include <string_view>

namespace etcdd::apply {

// A Txn with more operations and compares is wide. Without nesting, it has at most 384 by default.
inline constexpr size_t kNarrowTxnPartsMax = 2048;

// For a Txn that takes more, the allocator returns what is free. What an earlier one has freed has
// other sizes than what is allocated next, so little would be reused. Apply has no estimate, and
// counts only the parsed request.
inline constexpr size_t kFreshMemoryTxnBytes = 16 << 20;

// Takes microseconds. A long Txn that no encoder would write counts as wide too.
bool IsWideTxn(std::string_view body);

}  // namespace etcdd::apply
