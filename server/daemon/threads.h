#pragma once

// Threads of the daemon that give way to the others, and where they take memory from.
//
// Thread-safe.

#include <memory>

#include "server/base/strand.h"
#include "server/memory/memory_budget.h"

namespace etcdd::server {

// A third of the weight of a thread that serves requests. Less would have an image under way for
// minutes on a busy machine, and the entries behind it in memory for as long.
inline constexpr int kPatientNice = 5;
// A tenth, for passwords: however many log in, requests come first. With the least of all weights a
// login took more than 20 s on a machine with as many busy threads.
inline constexpr int kMostPatientNice = 10;

// As base::NewThreadStrand, for work that may wait: on a busy machine requests come first.
std::unique_ptr<base::Strand> NewPatientStrand(const char* thread_name, int nice = kPatientNice);

// Threads for long reads: one for each usable processor, as far as there is memory for them.
// Patient, so that the loop waits for none.
std::unique_ptr<base::Executor> NewReaders(const char* thread_name, const MemoryBudget& memory);

// From now on the strand's thread allocates from the calling thread's part of the heap. For a
// strand that loads what the caller then replaces bit by bit: a block returns to the part it came
// from, and a page there is free only when all its blocks are, so the content would take up to
// twice its room. Without effect where jemalloc (ADR 0003) is not linked.
void ShareHeapWith(base::Strand& strand);

}  // namespace etcdd::server
