#pragma once

// jemalloc makes four arenas for each processor of the affinity, and gives threads one each while
// they last. Every arena keeps freed memory of its own. jemalloc knows nothing of a CPU quota, and
// has counted before main; so threads are moved together as they start.
//
// Thread-safe. Without jemalloc this has no effect.

#include <cstddef>

// Null where jemalloc is not linked.
extern "C" int mallctl(const char* name, void* old_value, size_t* old_size, void* new_value,
                       size_t new_size) __attribute__((weak));

namespace etcdd::base {

// Threads that start from here on share as many arenas as jemalloc makes for so many processors.
void LimitArenas(int processors);

// Moves the calling thread into one of them.
void JoinArena();

// Long stored values get an arena that no thread has as its own. Not for two threads at a time.
void MakeValuesArena();
// 0: there is none.
unsigned ValuesArena();

// Gives the free pages of all arenas back at once. If this fails, they go some seconds later.
inline void ReturnFreedMemory() {
  // 4096 is jemalloc's MALLCTL_ARENAS_ALL.
  if (mallctl != nullptr) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

// False: the arena of the calling thread cannot be told.
inline bool ReadThreadArena(unsigned* arena) {
  size_t size = sizeof(*arena);
  return mallctl != nullptr && mallctl("thread.arena", arena, &size, nullptr, 0) == 0;
}

}  // namespace etcdd::base
