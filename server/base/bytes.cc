#include "server/base/bytes.h"

#include <jemalloc/jemalloc.h>

#include "server/base/threads/arenas.h"

// Null where jemalloc is not linked.
#pragma weak mallocx
#pragma weak dallocx

namespace etcdd::base {
namespace {

// From this size on, a block has pages of its own.
constexpr size_t kLongBytes = 4 << 10;

}  // namespace

// Long blocks bypass the thread's cache, which would mix those of different arenas.
void* Bytes::Allocate(size_t size, Use use) {
  if (size >= kLongBytes && use == Use::kStoredValue && ValuesArena() != 0) {
    const int flags = MALLOCX_ARENA(ValuesArena()) | MALLOCX_TCACHE_NONE;
    if (void* const memory = mallocx(sizeof(Block) + size, flags)) return memory;
  }
  return ::operator new(sizeof(Block) + size);
}

void Bytes::Free(Block* block) {
  if (block->size >= kLongBytes && ValuesArena() != 0) return dallocx(block, MALLOCX_TCACHE_NONE);
  ::operator delete(block);
}

}  // namespace etcdd::base
