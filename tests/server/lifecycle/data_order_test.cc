#include "server/membership/data_order.h"

#include <gtest/gtest.h>

namespace etcdd::membership {
namespace {

using enum DataOrder;

TEST(DataOrderTest, TheTermCountsBeforeTheIndex) {
  EXPECT_EQ(CompareData({.term = 2, .index = 120}, {.term = 3, .index = 40}), kOlder);
  EXPECT_EQ(CompareData({.term = 3, .index = 41}, {.term = 3, .index = 40}), kNewer);
  EXPECT_EQ(CompareData({.term = 3, .index = 40}, {.term = 3, .index = 40}), kSame);
}

TEST(DataOrderTest, WithoutATermOnlyCommittedEntriesCount) {
  const DataCopy own{.term = 2, .index = 120, .commit_index = 20};
  EXPECT_EQ(CompareData(own, {.index = 20}), kNewer);
  EXPECT_EQ(CompareData(own, {.index = 40}), kUnordered);
  EXPECT_EQ(CompareData(own, {.index = 121}), kOlder);
}

TEST(DataOrderTest, OnlyARecordOrALackOfWritesOrdersTwoHistories) {
  DataCopy one{.history = 1, .term = 9, .index = 900};
  DataCopy other{.history = 2, .term = 2, .index = 5};
  EXPECT_EQ(CompareData(one, other), kUnordered);
  other.replaced = {1};
  EXPECT_EQ(CompareData(one, other), kOlder);
  one.replaced = {2};
  EXPECT_EQ(CompareData(one, other), kUnordered);
  other.has_writes = false;
  EXPECT_EQ(CompareData(one, other), kNewer);
}

TEST(DataOrderTest, TheNextRevisionPassesAllThatWereUsed) {
  EXPECT_EQ(NextRevision(10, 1000, 0, 500), 1010);
  EXPECT_EQ(NextRevision(10, 1000, 509, 500), 1010);
  EXPECT_EQ(NextRevision(10, 1000, 1005, 500), 2010);
  EXPECT_EQ(NextRevision(0, 1000, 1000, 1000), 3000);
  EXPECT_EQ(NextRevision(10, 1000, INT64_MAX, 500), std::nullopt);
}

}  // namespace
}  // namespace etcdd::membership
