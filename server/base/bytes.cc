#include "server/base/bytes.h"

#include <jemalloc/jemalloc.h>

#include "server/base/threads/arenas.h"

// Null where jemalloc is not linked.
extern "C" decltype(mallocx) mallocx __attribute__((weak));
extern "C" decltype(dallocx) dallocx __attribute__((weak));

namespace etcdd::base {
namespace {

// A long block comes from mallocx and goes to dallocx, even if a tool has replaced operator new.
bool IsLong(size_t size) { return size >= (4 << 10) && mallocx != nullptr; }

}  // namespace

// The thread's cache is bypassed where it would mix the blocks of different arenas.
void* Bytes::Allocate(size_t size, Use use) {
  if (!IsLong(size)) return ::operator new(sizeof(Block) + size);
  const unsigned arena = use == Use::kStoredValue ? ValuesArena() : 0;
  void* const memory =
      mallocx(sizeof(Block) + size, arena == 0 ? 0 : MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE);
  ETCDD_CHECK_MSG(memory != nullptr, "out of memory");
  return memory;
}

void Bytes::Free(Block* block) {
  if (!IsLong(block->size)) return ::operator delete(block);
  dallocx(block, ValuesArena() == 0 ? 0 : MALLOCX_TCACHE_NONE);
}

}  // namespace etcdd::base
