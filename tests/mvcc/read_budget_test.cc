// Reads that must hold up nobody: what they may take, and that long records cost them nothing.

#include "mvcc/store/read_budget.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/base/reply_pieces.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

const RangeOptions kAll = {.key = kZeroByte, .range_end = kZeroByte};

class ReadBudgetTest : public StoreFixture {
 protected:
  void Fill(int keys, size_t value_bytes) {
    InTxn([&](WriteTxn& txn) {
      for (int i = 0; i < keys; ++i) {
        ASSERT_TRUE(txn.Put("k" + std::to_string(100'000 + i), std::string(value_bytes, 'v')).ok());
      }
    });
  }
};

TEST_F(ReadBudgetTest, TheTimeIsForKeysAndForCopiedBytes) {
  Fill(3000, 2000);
  base::Reply kvs;
  auto budget = ReadBudget::OfOneTurn();
  EXPECT_FALSE(store_->Range(kAll, &kvs, &budget).ok());
  EXPECT_EQ(budget.lack(), ReadBudget::Lack::kTime);
  EXPECT_LT(budget.spent(), 2 * ReadBudget::kTurnNanoseconds);
  // One key always has time.
  EXPECT_TRUE(store_->Range({.key = "k100007"}, &kvs, &budget).ok());
  // It bounds only the reads that are given it.
  EXPECT_TRUE(store_->Range(kAll, &kvs).ok());
}

TEST_F(ReadBudgetTest, LongRecordsAreSharedWithTheStore) {
  Fill(500, 10'000);
  base::Reply kvs;
  auto budget = ReadBudget::OfOneTurn();
  ASSERT_TRUE(store_->Range(kAll, &kvs, &budget).ok());
  EXPECT_EQ(budget.lack(), ReadBudget::Lack::kNothing);
  ASSERT_EQ(kvs.records().size(), 500u);
  EXPECT_LT(kvs.text().size(), 5000u);
  base::Reply again;
  ASSERT_TRUE(store_->Range({.key = "k100007"}, &again).ok());
  EXPECT_EQ(again.records()[0].bytes.view().data(), kvs.records()[7].bytes.view().data());
  // They stay whatever happens to their keys.
  Delete("k", "l");
  EXPECT_EQ(DecodePairs(kvs).size(), 500u);
}

TEST_F(ReadBudgetTest, ShortRecordsAreCopiedInPieces) {
  Fill(6000, 1000);
  for (const bool keys_only : {false, true}) {
    RangeOptions options = kAll;
    options.keys_only = keys_only;
    base::Reply kvs;
    ASSERT_TRUE(store_->Range(options, &kvs).ok());
    const std::vector<TestPair> pairs = DecodePairs(kvs);
    ASSERT_EQ(pairs.size(), 6000u);
    EXPECT_EQ(pairs[5999].key, "k105999");
    EXPECT_EQ(pairs[5999].value.size(), keys_only ? 0u : 1000u);
    EXPECT_LT(kvs.text().size(), base::kReplyTextBytesMax + 2000);
    EXPECT_EQ(kvs.records().empty(), keys_only) << "keys alone are short";
    for (const base::Reply::Record& piece : kvs.records()) {
      EXPECT_LE(piece.bytes.size(), base::kReplyPieceBytesMax);
    }
  }
}

TEST_F(ReadBudgetTest, RangesShareItsBytesAndItTellsWhatTheyNeed) {
  Fill(10, 1000);
  base::Reply first, second;
  ReadBudget budget({.bytes = 15'000});
  ASSERT_TRUE(store_->Range(kAll, &first, &budget).ok());
  EXPECT_EQ(budget.bytes_left(), 15'000 - first.size());
  EXPECT_FALSE(store_->Range(kAll, &second, &budget).ok());
  EXPECT_EQ(budget.lack(), ReadBudget::Lack::kBytes);
  EXPECT_EQ(budget.bytes_needed(), 2 * first.size());
}

TEST_F(ReadBudgetTest, TheLoopDoesNotReadThePastFromDisk) {
  Fill(1, 10);
  const RangeOptions past = {.key = "k100000", .revision = store_->revision()};
  Fill(1, 20);
  base::Reply kvs;
  ReadBudget budget({.nanoseconds = 0});
  EXPECT_FALSE(store_->Range(past, &kvs, &budget).ok());
  EXPECT_EQ(budget.lack(), ReadBudget::Lack::kDisk);
}

TEST_F(ReadBudgetTest, SortedListsTakeLonger) {
  Fill(3000, 10);
  RangeOptions sorted = kAll;
  sorted.sort_target = SortTarget::kMod;
  sorted.sort_order = SortOrder::kDescend;
  base::Reply kvs;
  auto plain = ReadBudget::OfOneTurn();
  EXPECT_TRUE(store_->Range(kAll, &kvs, &plain).ok());
  auto budget = ReadBudget::OfOneTurn();
  EXPECT_FALSE(store_->NewReadTxn().Within(&budget).Range(sorted, &kvs).ok());
  EXPECT_EQ(budget.lack(), ReadBudget::Lack::kTime);
}

}  // namespace
}  // namespace etcdd::mvcc
