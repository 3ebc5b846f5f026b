// Threads and the arenas of the allocator that the program uses.

#include "server/base/threads/arenas.h"

#include <latch>
#include <set>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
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

}  // namespace
}  // namespace etcdd::base
