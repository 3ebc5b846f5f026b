// Threads and the arenas of the allocator that the program uses.

#include "server/base/threads/arenas.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <latch>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/bytes.h"
#include "server/base/threads/thread.h"

// As on a large machine.
extern "C" const char* malloc_conf;
const char* malloc_conf = "narenas:64";

extern "C" int mallctl(const char* name, void* old_value, size_t* old_size, void* new_value,
                       size_t new_size);

namespace etcdd::base {
namespace {

// The arenas that twenty threads use at the same time.
std::set<unsigned> ArenasOfManyThreads() {
  std::vector<unsigned> arenas(20);
  std::latch all_run(static_cast<ptrdiff_t>(arenas.size()));
  std::vector<std::thread> threads;
  threads.reserve(arenas.size());
  for (unsigned& arena : arenas) {
    threads.push_back(StartThread("arena", [&] {
      size_t size = sizeof(arena);
      EXPECT_EQ(mallctl("thread.arena", &arena, &size, nullptr, 0), 0);
      all_run.arrive_and_wait();
    }));
  }
  for (std::thread& thread : threads) thread.join();
  return {arenas.begin(), arenas.end()};
}

TEST(ArenasTest, ThreadsShareFourForEachProcessor) {
  EXPECT_GT(ArenasOfManyThreads().size(), 8);
  LimitArenas(2);
  // The first one stays with the loop.
  EXPECT_EQ(ArenasOfManyThreads(), (std::set<unsigned>{1, 2, 3, 4, 5, 6, 7}));
}

unsigned ArenaOf(const Bytes& bytes) {
  const char* content = bytes.view().data() - sizeof(uint64_t);  // where its block begins
  unsigned arena = 0;
  size_t size = sizeof(arena);
  EXPECT_EQ(mallctl("arenas.lookup", &arena, &size, static_cast<void*>(&content), sizeof(content)),
            0);
  return arena;
}

TEST(ArenasTest, LongStoredValuesShareTheirArenaWithNothingElse) {
  const Bytes earlier = Bytes::Copy(std::string(10'000, 'v'), Bytes::Use::kStoredValue);
  MakeValuesArena();
  ASSERT_NE(ValuesArena(), 0);
  EXPECT_NE(ArenaOf(earlier), ValuesArena());
  for (const size_t size : {4096, 10'000, 20'000, 1'000'000}) {
    const std::string content(size, 'v');
    // Each block is freed before the next one is made, which could take its place.
    for (int round = 0; round < 100; ++round) {
      ASSERT_EQ(ArenaOf(Bytes::Copy(content, Bytes::Use::kStoredValue)), ValuesArena()) << size;
      ASSERT_NE(ArenaOf(Bytes::Copy(content)), ValuesArena()) << size;
    }
    EXPECT_EQ(Bytes::Copy(content, Bytes::Use::kStoredValue).view(), content);
  }
  EXPECT_NE(ArenaOf(Bytes::Copy(std::string(4095, 'v'), Bytes::Use::kStoredValue)), ValuesArena());
}

bool HasPage(char* address) {
  unsigned char state = 0;
  const auto page_bytes = static_cast<uintptr_t>(getpagesize());
  EXPECT_EQ(mincore(address - reinterpret_cast<uintptr_t>(address) % page_bytes, 1, &state), 0);
  return (state & 1) != 0;
}

TEST(ArenasTest, AnAddedValueHasItsPagesBeforeItIsWrittenIfTheKernelCanDoThat) {
  void* const page = mmap(nullptr, 1, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  madvise(page, 1, /*MADV_POPULATE_WRITE*/ 23);
  const bool kernel_can = HasPage(static_cast<char*>(page));
  munmap(page, 1);
  constexpr size_t kSize = 20 << 20;  // more than the allocator has used
  const auto fill = [&](char* out) {
    EXPECT_EQ(HasPage(out + kSize / 2), kernel_can);
    std::fill_n(out, kSize, 'v');
  };
  EXPECT_EQ(Bytes::Build(kSize, fill, Bytes::Use::kAddedValue).view(), std::string(kSize, 'v'));
}

}  // namespace
}  // namespace etcdd::base
