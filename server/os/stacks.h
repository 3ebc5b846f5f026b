#pragma once

// The deepest request takes about 5 MiB of stack (proto/parse.h), on whichever thread reads it.

#include "absl/status/status.h"

namespace etcdd::os {

// Gives the main thread and all later ones at least 8 MiB. Called in main(), before any thread is
// made. FailedPrecondition: the hard limit of the process is lower.
absl::Status EnsureLargeStacks();

}  // namespace etcdd::os
