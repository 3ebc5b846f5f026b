// Lists in pages, as Kubernetes reads them: each page has the right count, and none walks the rest.

#include "mvcc/store/page_counts.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "server/base/api_error.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

// To walk so many takes longer than a turn of the loop.
constexpr int kListedKeys = 20'000;
constexpr int kPageKeys = 10;

std::string ListedKey(int number) { return "k" + std::to_string(100'000 + number); }
std::string Behind(int number) { return ListedKey(number) + '\0'; }

class PageCountsTest : public StoreFixture {
 protected:
  void Fill(int keys) {
    InTxn([&](WriteTxn& txn) {
      for (int i = 0; i < keys; ++i) ASSERT_TRUE(txn.Put(ListedKey(i), "v").ok());
    });
  }
  // Fails if it has to walk.
  absl::StatusOr<RangeResult> QuickPage(const std::string& key, int64_t revision) {
    base::Reply kvs;
    auto budget = ReadBudget::OfOneTurn();
    return store_->Range({.key = key, .range_end = "l", .revision = revision, .limit = kPageKeys},
                         &kvs, &budget);
  }
  int64_t Count(const std::string& key, const std::string& end, int64_t revision) {
    return Range({.key = key, .range_end = end, .revision = revision, .limit = 1}).result.count;
  }
};

TEST_F(PageCountsTest, LaterPagesDoNotWalk) {
  Fill(kListedKeys);
  ASSERT_TRUE(QuickPage("k", 0).ok());
  for (int first = kPageKeys; first < 50 * kPageKeys; first += kPageKeys) {
    Delete(ListedKey(kListedKeys - first));
    const auto page = QuickPage(Behind(first - 1), 2);
    ASSERT_TRUE(page.ok()) << page.status();
    EXPECT_EQ(page->count, kListedKeys - first);
  }
  EXPECT_FALSE(QuickPage(Behind(3), 2).ok());
}

TEST_F(PageCountsTest, ANoteIsForOneRevisionAndOneRange) {
  Fill(100);
  Delete(ListedKey(90));
  Put("other", "v");
  ASSERT_EQ(Count("k", "l", 2), 100);
  EXPECT_EQ(Count(Behind(0), "l", 3), 98);
  EXPECT_EQ(Count(Behind(0), ListedKey(50), 2), 49);
  EXPECT_EQ(Count(Behind(7), "l", 2), 92);
  EXPECT_EQ(Count(Behind(0), "l", 2), 99);
}

TEST_F(PageCountsTest, AnUnfinishedRevisionLeavesNoNote) {
  Fill(100);
  InTxn([&](WriteTxn& txn) {
    txn.DeleteRange(ListedKey(90), {});
    base::Reply kvs;
    ASSERT_EQ(txn.Range({.key = "k", .range_end = "l", .limit = 1}, &kvs)->count, 99);
    txn.DeleteRange(ListedKey(91), {});
  });
  Put("other", "v");
  EXPECT_EQ(Count(Behind(0), "l", 3), 97);
}

TEST_F(PageCountsTest, ACompactedPageIsRefused) {
  Fill(100);
  ASSERT_EQ(Count("k", "l", 2), 100);
  Compact(Put("other", "v"));
  EXPECT_TRUE(base::IsApiError(QuickPage(Behind(0), 2).status(), base::ErrorId::kCompacted));
}

TEST_F(PageCountsTest, OtherContentHasOtherCounts) {
  Fill(50);
  Put("other", "v");
  const auto with_fifty = std::exchange(disk_, std::make_shared<MemBackend>());
  Open();
  Fill(100);
  ASSERT_EQ(Count("k", "l", 2), 100);
  store_->Restore(*store_->ReadContent(with_fifty));
  EXPECT_EQ(Count(Behind(0), "l", 2), 49);
}

TEST(PageNotesTest, TakeBoundedMemory) {
  PageCounts counts;
  const auto page = [](int64_t revision, std::string_view key) {
    return PageCounts::Page{.revision = revision, .key = key, .end = ""};
  };
  const std::string too_long(PageCounts::kKeyBytesMax + 1, 'k');
  counts.Note(page(1, too_long), 7);
  EXPECT_EQ(counts.Find(page(1, too_long)), -1);
  for (int64_t i = 0; i <= int64_t{PageCounts::kNotesMax}; ++i) counts.Note(page(i, "k"), 7);
  EXPECT_EQ(counts.Find(page(0, "k")), -1);
  EXPECT_EQ(counts.Find(page(1, "k")), 7);
}

}  // namespace
}  // namespace etcdd::mvcc
