// Reads that must hold up nobody: what they may take, and that long records cost them nothing.

#include "mvcc/store/memory_reads.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/base/reply_pieces.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

const RangeOptions kAll = {.key = kZeroByte, .range_end = kZeroByte};

class MemoryReadsTest : public StoreFixture {
 protected:
  void Fill(int keys, size_t value_bytes) {
    InTxn([&](WriteTxn& txn) {
      for (int i = 0; i < keys; ++i) {
        ASSERT_TRUE(txn.Put("k" + std::to_string(100'000 + i), std::string(value_bytes, 'v')).ok());
      }
    });
  }
};

TEST_F(MemoryReadsTest, TheTimeIsForKeysAndForCopiedBytes) {
  Fill(3000, 2000);
  base::Reply kvs;
  MemoryReads memory;
  EXPECT_FALSE(store_->Range(kAll, &kvs, &memory).ok());
  EXPECT_TRUE(memory.too_long());
  EXPECT_LT(memory.spent(), 2 * MemoryReads::kNanosecondsMax);
  // One key always has time.
  EXPECT_TRUE(store_->Range({.key = "k100007"}, &kvs, &memory).ok());
  // It bounds only the reads that are given it.
  EXPECT_TRUE(store_->Range(kAll, &kvs).ok());
}

TEST_F(MemoryReadsTest, LongRecordsAreSharedWithTheStore) {
  Fill(500, 10'000);
  base::Reply kvs;
  MemoryReads memory;
  ASSERT_TRUE(store_->Range(kAll, &kvs, &memory).ok());
  EXPECT_FALSE(memory.missed());
  ASSERT_EQ(kvs.records().size(), 500u);
  EXPECT_LT(kvs.text().size(), 5000u);
  base::Reply again;
  ASSERT_TRUE(store_->Range({.key = "k100007"}, &again).ok());
  EXPECT_EQ(again.records()[0].bytes.view().data(), kvs.records()[7].bytes.view().data());
  // They stay whatever happens to their keys.
  Delete("k", "l");
  EXPECT_EQ(DecodePairs(kvs).size(), 500u);
}

TEST_F(MemoryReadsTest, ShortRecordsAreCopiedInPieces) {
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

TEST_F(MemoryReadsTest, SortedListsTakeLonger) {
  Fill(3000, 10);
  RangeOptions sorted = kAll;
  sorted.sort_target = SortTarget::kMod;
  sorted.sort_order = SortOrder::kDescend;
  base::Reply kvs;
  MemoryReads plain;
  EXPECT_TRUE(store_->Range(kAll, &kvs, &plain).ok());
  MemoryReads memory;
  EXPECT_FALSE(store_->NewReadTxn().Within(&memory).Range(sorted, &kvs).ok());
  EXPECT_TRUE(memory.too_long());
}

}  // namespace
}  // namespace etcdd::mvcc
