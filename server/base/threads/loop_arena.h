#pragma once

// An arena of the allocator keeps freed memory for seconds, and only for its own threads. So large
// objects that the threads of a pool build one after the other take their room once in each arena.
// In the loop's arena, each takes the room of the one before it.
//
// Without jemalloc this has no effect.

#include <cstddef>

#include "server/base/threads/arenas.h"

namespace etcdd::base {

// While it lives, the calling thread allocates from the loop's arena.
class InLoopArena {
 public:
  InLoopArena() { Enter(kLoopArena, &own_); }
  ~InLoopArena() { Enter(own_, nullptr); }
  InLoopArena(const InLoopArena&) = delete;
  InLoopArena& operator=(const InLoopArena&) = delete;

 private:
  static constexpr unsigned kLoopArena = 0;

  // If this fails, the thread keeps the arena that it has.
  static void Enter(unsigned arena, unsigned* left) {
    size_t size = sizeof(arena);
    if (mallctl != nullptr) mallctl("thread.arena", left, &size, &arena, sizeof(arena));
  }

  unsigned own_ = kLoopArena;
};

}  // namespace etcdd::base
