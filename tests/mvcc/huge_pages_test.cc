// Heaps that grow while they ask for huge pages, on the allocator that the program uses.

#include "mvcc/index/huge_pages.h"

#include <sys/prctl.h>

#include <memory>
#include <utility>

#include "gtest/gtest.h"
#include "server/base/threads/small_pages.h"

namespace etcdd::mvcc {
namespace {

// Pieces of one size, each with the address of the one before: the heap asks for more only when it
// has nothing left, for this size or any other.
struct Piece {
  std::unique_ptr<Piece> before;
  char rest[1000];
};

// The hook is called while jemalloc holds its locks: one that needs memory for its notes ends in a
// deadlock, which shows as a timeout here. Only the heap of the first thread is that strict.
TEST(HugePagesTest, AHeapThatHasNothingLeftGetsMore) {
  const HugePages huge_pages;
  std::unique_ptr<Piece> last;
  for (int i = 0; i < 100'000; ++i) {
    auto next = std::make_unique_for_overwrite<Piece>();
    next->before = std::move(last);
    last = std::move(next);
  }
  while (last != nullptr) last = std::move(last->before);
}

TEST(HugePagesTest, TheProcessGetsThemOnlyWhileItAsks) {
  const auto is_forbidden = [] { return prctl(PR_GET_THP_DISABLE, 0UL, 0UL, 0UL, 0UL) == 1; };
  ASSERT_EQ(prctl(PR_SET_THP_DISABLE, 0UL, 0UL, 0UL, 0UL), 0);
  base::ForbidHugePages();
  EXPECT_TRUE(is_forbidden());
  {
    const HugePages huge_pages;
    EXPECT_FALSE(is_forbidden());
  }
  EXPECT_TRUE(is_forbidden());
}

}  // namespace
}  // namespace etcdd::mvcc
