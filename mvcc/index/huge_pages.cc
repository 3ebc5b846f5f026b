#include "mvcc/index/huge_pages.h"

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <string>

#include "absl/synchronization/mutex.h"
#include "server/base/check.h"
#include "server/base/threads/arenas.h"
#include "server/base/threads/small_pages.h"

namespace etcdd::mvcc {
namespace {

// What the heaps took while they had the hooks below. jemalloc holds locks of its own while it
// calls them, so nothing here may need memory or wait.
struct Mapping {
  std::atomic<void*> begin = nullptr;
  size_t size = 0;
};
// jemalloc asks for long pieces at a time: a hundred are some gigabytes.
constexpr size_t kMappingsMax = 4096;
std::array<Mapping, kMappingsMax> mappings;
std::atomic<size_t> mappings_used = 0;
ABSL_CONST_INIT absl::Mutex users_mutex(absl::kConstInit);
int users ABSL_GUARDED_BY(users_mutex) = 0;

// jemalloc's own hooks, but for where memory comes from.
extent_hooks_t huge_hooks;
extent_alloc_t* plain_alloc = nullptr;

void* AllocHuge(extent_hooks_t* hooks, void* address, size_t size, size_t alignment, bool* zero,
                bool* commit, unsigned arena) {
  void* const begin = plain_alloc(hooks, address, size, alignment, zero, commit, arena);
  if (begin == nullptr) return begin;
  const size_t place = mappings_used.fetch_add(1, std::memory_order_relaxed);
  if (place >= kMappingsMax || madvise(begin, size, MADV_HUGEPAGE) != 0) return begin;
  mappings[place].size = size;
  mappings[place].begin.store(begin, std::memory_order_release);
  return begin;
}

std::string HooksName(unsigned arena) { return "arena." + std::to_string(arena) + ".extent_hooks"; }

}  // namespace

HugePages::HugePages() {
  if (!base::ReadThreadArena(&arena_)) return;
  extent_hooks_t* before = nullptr;
  size_t size = sizeof(before);
  const std::string name = HooksName(arena_);
  if (mallctl(name.c_str(), &before, &size, nullptr, 0) != 0 || before == nullptr) return;
  static const bool copied = [before] {
    huge_hooks = *before;
    plain_alloc = before->alloc;
    huge_hooks.alloc = AllocHuge;
    return true;
  }();
  extent_hooks_t* after = &huge_hooks;
  if (!copied || before == after) return;
  if (mallctl(name.c_str(), nullptr, nullptr, &after, sizeof(after)) != 0) return;
  hooks_before_ = before;
  const absl::MutexLock lock(&users_mutex);
  if (++users == 1) base::AllowHugePages(true);
}

HugePages::~HugePages() {
  if (hooks_before_ == nullptr) return;
  ETCDD_CHECK(mallctl(HooksName(arena_).c_str(), nullptr, nullptr, &hooks_before_,
                      sizeof(hooks_before_)) == 0);
  // The others may still fill theirs.
  const absl::MutexLock lock(&users_mutex);
  if (--users > 0) return;
  base::AllowHugePages(false);
  const size_t used = std::min(mappings_used.exchange(0), kMappingsMax);
  for (size_t place = 0; place < used; ++place) {
    void* const begin = mappings[place].begin.exchange(nullptr, std::memory_order_acquire);
    if (begin != nullptr) madvise(begin, mappings[place].size, MADV_NOHUGEPAGE);
  }
}

}  // namespace etcdd::mvcc
