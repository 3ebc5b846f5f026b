#include "server/base/threads/arenas.h"

#include <atomic>
#include <cstddef>

namespace etcdd::base {
namespace {

constexpr unsigned kArenasPerProcessor = 4;

std::atomic<unsigned> shared_arenas = 0;  // 0: jemalloc's own number is low enough
std::atomic<unsigned> threads_in_arenas = 0;
std::atomic<unsigned> values_arena = 0;

}  // namespace

void LimitArenas(int processors) {
  unsigned made = 0;
  size_t size = sizeof(made);
  if (mallctl == nullptr || mallctl("opt.narenas", &made, &size, nullptr, 0) != 0) return;
  const unsigned wanted = kArenasPerProcessor * static_cast<unsigned>(processors);
  shared_arenas = made > wanted ? wanted : 0;
}

void JoinArena() {
  const unsigned arenas = shared_arenas;
  if (arenas == 0) return;
  // Arena 0 is the loop's, and readers shorten the decay time of theirs.
  unsigned arena = 1 + threads_in_arenas++ % (arenas - 1);
  // If this fails, the thread keeps the arena that it has.
  mallctl("thread.arena", nullptr, nullptr, &arena, sizeof(arena));
}

void MakeValuesArena() {
  unsigned made = 0;
  size_t size = sizeof(made);
  if (mallctl == nullptr || values_arena != 0) return;
  if (mallctl("arenas.create", &made, &size, nullptr, 0) == 0) values_arena = made;
}

unsigned ValuesArena() { return values_arena; }

}  // namespace etcdd::base
