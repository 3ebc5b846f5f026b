#pragma once

// With transparent_hugepage set to "always", each heap and each stack takes 2 MiB from its first
// byte on. So the process forbids huge pages, except for work that asks for them.
//
// Thread-safe.

namespace etcdd::base {

// Call it once, before any thread starts.
void ForbidHugePages();

// Lifts that ban, or restores it. No effect without ForbidHugePages, or if the parent process has
// forbidden them.
void AllowHugePages(bool allowed);

}  // namespace etcdd::base
