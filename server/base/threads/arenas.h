#pragma once

// jemalloc makes four arenas for each processor of the affinity, and gives threads one each while
// they last. Every arena keeps freed memory of its own. jemalloc knows nothing of a CPU quota, and
// has counted before main; so threads are moved together as they start.
//
// Thread-safe. Without jemalloc this has no effect.

namespace etcdd::base {

// Threads that start from here on share as many arenas as jemalloc makes for so many processors.
void LimitArenas(int processors);

// Moves the calling thread into one of them.
void JoinArena();

}  // namespace etcdd::base
