#include "server/base/bytes.h"

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include "server/base/threads/arenas.h"

// Null where jemalloc is not linked.
extern "C" decltype(mallocx) mallocx __attribute__((weak));
extern "C" decltype(dallocx) dallocx __attribute__((weak));

namespace etcdd::base {
namespace {

// A long block comes from mallocx and goes to dallocx, even if a tool has replaced operator new.
bool IsLong(size_t size) { return size >= (4 << 10) && mallocx != nullptr; }

// One call costs less than a fault for each page, from two pages on (ADR 0031). Linux refuses it
// before 5.14, and then the pages come by faults.
void MapPages(void* memory, size_t size) {
  constexpr int kPopulateWrite = 23;  // MADV_POPULATE_WRITE, which older headers lack
  static const auto page_bytes = static_cast<size_t>(getpagesize());
  if (size < 2 * page_bytes) return;
  const size_t before = reinterpret_cast<uintptr_t>(memory) % page_bytes;
  madvise(static_cast<char*>(memory) - before, before + size, kPopulateWrite);
}

}  // namespace

// The thread's cache is bypassed where it would mix the blocks of different arenas.
void* Bytes::Allocate(size_t size, Use use) {
  if (!IsLong(size)) return ::operator new(sizeof(Block) + size);
  const unsigned arena = use == Use::kAny ? 0 : ValuesArena();
  void* const memory =
      mallocx(sizeof(Block) + size, arena == 0 ? 0 : MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE);
  ETCDD_CHECK_MSG(memory != nullptr, "out of memory");
  if (use == Use::kAddedValue) MapPages(memory, sizeof(Block) + size);
  return memory;
}

void Bytes::Free(Block* block) {
  if (!IsLong(block->size)) return ::operator delete(block);
  dallocx(block, ValuesArena() == 0 ? 0 : MALLOCX_TCACHE_NONE);
}

}  // namespace etcdd::base
