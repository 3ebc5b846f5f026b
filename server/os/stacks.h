#pragma once

// The deepest request takes about 5 MiB of stack (proto/parse.h), on whichever thread reads it.

#include "absl/functional/function_ref.h"

namespace etcdd::os {

// Returns the result of `run`, which gets at least 8 MiB of stack, as do all later threads. If the
// hard limit keeps the main thread's stack smaller, `run` gets a thread of its own.
// Requires: no other thread exists yet.
int RunWithLargeStacks(absl::FunctionRef<int()> run);

}  // namespace etcdd::os
