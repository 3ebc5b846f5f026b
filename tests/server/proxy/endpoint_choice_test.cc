#include "server/proxy/endpoint_choice.h"

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "gtest/gtest.h"

namespace etcdd::proxy {
namespace {

class EndpointChoiceTest : public ::testing::Test {
 protected:
  // How often each endpoint is chosen of so many times.
  std::map<size_t, int> Choose(EndpointChoice* choice, int times) {
    std::map<size_t, int> chosen;
    const std::vector<bool> none_tried(choice->endpoints().size());
    for (int i = 0; i < times; ++i) ++chosen[choice->Next(none_tried).value()];
    return chosen;
  }

  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(1);
};

TEST_F(EndpointChoiceTest, WithoutWeightsTheyTakeTurns) {
  EndpointChoice choice({{"a", 1}, {"b", 1}, {"c", 1}}, random_.get());
  EXPECT_EQ(Choose(&choice, 9), (std::map<size_t, int>{{0, 3}, {1, 3}, {2, 3}}));
  choice.SetWorking(1, false);
  EXPECT_EQ(Choose(&choice, 8), (std::map<size_t, int>{{0, 4}, {2, 4}}));
}

TEST_F(EndpointChoiceTest, ALowerPriorityNumberGoesFirst) {
  EndpointChoice choice({{"a", 1, 10, 5}, {"b", 1, 0, 1}, {"c", 1, 10, 0}}, random_.get());
  EXPECT_EQ(Choose(&choice, 5), (std::map<size_t, int>{{1, 5}}));
  choice.SetWorking(1, false);
  EXPECT_FALSE(Choose(&choice, 5).contains(1));
}

TEST_F(EndpointChoiceTest, WeightsAreShares) {
  EndpointChoice choice({{"a", 1, 0, 30}, {"b", 1, 0, 10}, {"c", 1, 0, 0}}, random_.get());
  const auto chosen = Choose(&choice, 10'000);
  EXPECT_NEAR(chosen.at(0), 7425, 200);
  EXPECT_NEAR(chosen.at(1), 2475, 200);
  EXPECT_NEAR(chosen.at(2), 100, 50);
}

TEST_F(EndpointChoiceTest, ThoseThatDoNotWorkAreTheLastResort) {
  EndpointChoice choice({{"a", 1}, {"b", 1, 1}}, random_.get());
  choice.SetWorking(0, false);
  std::vector<bool> tried(2);
  EXPECT_EQ(choice.Next(tried), 1u);
  tried[1] = true;
  EXPECT_EQ(choice.Next(tried), 0u);
  tried[0] = true;
  EXPECT_EQ(choice.Next(tried), std::nullopt);
}

TEST(Endpoint, Address) {
  EXPECT_EQ((Endpoint{"m0.example", 2379}).address(), "m0.example:2379");
  EXPECT_EQ((Endpoint{"::1", 2379}).address(), "[::1]:2379");
}

}  // namespace
}  // namespace etcdd::proxy
