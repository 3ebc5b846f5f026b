#include "cmd/etcdd-bench/values.h"

#include <gtest/gtest.h>

#include <cstring>
#include <map>
#include <string>

namespace etcdd::bench {
namespace {

std::string Whole(const Values& values, uint64_t stamp) {
  std::string value(reinterpret_cast<const char*>(&stamp), sizeof stamp);
  return value.append(values.Of(stamp).tail);
}

TEST(ValueSizes, AreNumbersWithWeights) {
  const auto one = ParseValueSizes("10000");
  ASSERT_TRUE(one.ok());
  ASSERT_EQ(one->size(), 1u);
  EXPECT_EQ(one->front().bytes, 10000u);
  const auto mix = ParseValueSizes("256:80,10000:19,1000000:1");
  ASSERT_TRUE(mix.ok());
  ASSERT_EQ(mix->size(), 3u);
  EXPECT_EQ((*mix)[1].bytes, 10000u);
  EXPECT_EQ((*mix)[1].weight, 19u);
  for (const char* wrong : {"", "x", "10:", "10:0", "10:1:1", "7", "100,", "5000000", "-10"}) {
    EXPECT_FALSE(ParseValueSizes(wrong).ok()) << wrong;
  }
}

TEST(Values, HaveTheSizesAskedForAsOftenAsAskedFor) {
  const Values values({{10, 9}, {100, 1}}, ValueText::kRandom);
  std::map<size_t, int> sizes;
  for (uint64_t stamp = 0; stamp < 10000; ++stamp) ++sizes[Whole(values, stamp).size()];
  ASSERT_EQ(sizes.size(), 2u);
  EXPECT_GT(sizes[100], 800);
  EXPECT_LT(sizes[100], 1200);
}

TEST(Values, DifferUnlessAskedToRepeat) {
  const Values distinct({{1000, 1}}, ValueText::kRandom);
  EXPECT_NE(distinct.Of(1).tail, distinct.Of(2).tail);
  const Values repeated({{1000, 1}}, ValueText::kRepeated);
  EXPECT_EQ(repeated.Of(1).tail, repeated.Of(2).tail);
}

TEST(Values, KnowAValueThatIsNotWhole) {
  const Values values({{10, 1}, {1000, 1}}, ValueText::kRandom);
  for (uint64_t stamp = 0; stamp < 10; ++stamp) {
    std::string value = Whole(values, stamp);
    EXPECT_TRUE(values.IsWhole(value));
    value.back() ^= 1;
    EXPECT_FALSE(values.IsWhole(value));
    value.pop_back();
    EXPECT_FALSE(values.IsWhole(value));
  }
  EXPECT_FALSE(values.IsWhole(""));
}

TEST(Stamp, TellsItsKey) {
  EXPECT_EQ(KeyOfStamp(MakeStamp(123456, 0xffffffffffff)), 123456u);
  EXPECT_NE(MakeStamp(5, 1), MakeStamp(5, 2));
}

TEST(RandomText, DependsOnTheSeedAlone) {
  EXPECT_EQ(RandomText(100, 3), RandomText(100, 3));
  EXPECT_NE(RandomText(100, 3), RandomText(100, 4));
  EXPECT_EQ(RandomText(100, 3).size(), 100u);
}

}  // namespace
}  // namespace etcdd::bench
