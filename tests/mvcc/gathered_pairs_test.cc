// Sorted and filtered ranges: a limit changes how much is held, not what is found.

#include "mvcc/store/gathered_pairs.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

constexpr int kKeys = 12000;

class GatheredPairsTest : public StoreFixture {
 protected:
  void SetUp() override {
    InTxn([](WriteTxn& txn) {
      for (int i = 0; i < kKeys; ++i) {
        // Many equal values, in no order.
        ASSERT_TRUE(txn.Put(Key(i), absl::StrCat("value-", i * 7919 % 1000)).ok());
      }
    });
    for (int i = 0; i < 40; ++i) Put(Key(i * 271), "newer");
    old_ = store_->revision();
    Delete(Key(0), Key(kKeys / 2));
  }
  static std::string Key(int number) { return absl::StrCat("key-", 100000 + number); }

  int64_t old_ = 0;  // all keys were there
};

TEST_F(GatheredPairsTest, ALimitGivesTheFirstOfAll) {
  for (const int64_t revision : {int64_t{0}, old_}) {
    for (const SortTarget target : {SortTarget::kKey, SortTarget::kVersion, SortTarget::kCreate,
                                    SortTarget::kMod, SortTarget::kValue}) {
      for (const SortOrder order : {SortOrder::kAscend, SortOrder::kDescend}) {
        RangeOptions options = {.key = kZeroByte, .range_end = kZeroByte, .revision = revision};
        options.sort_target = target;
        options.sort_order = order;
        Answer all = Range(options);
        ASSERT_TRUE(all.status.ok()) << all.status;
        for (const int64_t limit : {1, 10, 5000}) {
          options.limit = limit;
          const Answer first = Range(options);
          ASSERT_TRUE(first.status.ok()) << first.status;
          EXPECT_TRUE(first.result.more);
          EXPECT_EQ(first.result.count, all.result.count);
          const std::vector<TestPair> wanted(all.pairs.begin(), all.pairs.begin() + limit);
          EXPECT_TRUE(first.pairs == wanted)
              << "target " << static_cast<int>(target) << " order " << static_cast<int>(order)
              << " limit " << limit << " revision " << revision;
        }
      }
    }
  }
}

TEST_F(GatheredPairsTest, FiltersLookAtAllKeys) {
  RangeOptions options = {.key = kZeroByte, .range_end = kZeroByte, .revision = old_, .limit = 7};
  options.min_mod_revision = 3;  // those that were put a second time
  options.sort_target = SortTarget::kMod;
  options.sort_order = SortOrder::kDescend;
  const Answer answer = Range(options);
  ASSERT_EQ(answer.pairs.size(), 7u);
  EXPECT_TRUE(answer.result.more);
  EXPECT_EQ(answer.pairs[0].key, Key(39 * 271));
  EXPECT_EQ(answer.pairs[6].key, Key(33 * 271));
}

// The whole list would take about half a megabyte.
TEST_F(GatheredPairsTest, OnlyWhatIsHeldCountsAgainstTheLimitOfTheRead) {
  RangeOptions options = {.key = kZeroByte, .range_end = kZeroByte, .revision = old_};
  options.sort_target = SortTarget::kValue;
  options.sort_order = SortOrder::kAscend;
  const Answer all = Range(options);
  const ReadBudget::Limits limits{.bytes = 300'000};
  EXPECT_TRUE(absl::IsResourceExhausted(Range(options, limits).status));
  options.limit = 100;
  const Answer answer = Range(options, limits);
  ASSERT_EQ(answer.pairs.size(), 100u) << answer.status;
  EXPECT_EQ(answer.pairs.front(), all.pairs.front());
  EXPECT_EQ(answer.pairs.back(), all.pairs[99]);
}

TEST_F(GatheredPairsTest, APageEndsWithItsBytes) {
  RangeOptions options = {.key = kZeroByte, .range_end = kZeroByte, .page_bytes = 20'000};
  const Answer first = Range(options);
  EXPECT_TRUE(first.result.more);
  EXPECT_EQ(first.result.count, kKeys / 2);
  ASSERT_LT(first.pairs.size(), kKeys / 2);
  options.key = first.result.resume_key;
  options.page_bytes = UINT64_MAX;
  const Answer rest = Range(options);
  EXPECT_EQ(first.pairs.size() + rest.pairs.size(), size_t{kKeys} / 2);
  EXPECT_LT(first.pairs.back().key, rest.pairs.front().key);
}

}  // namespace
}  // namespace etcdd::mvcc
