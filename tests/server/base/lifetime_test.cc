#include "server/base/lifetime.h"

#include <memory>
#include <optional>

#include "gtest/gtest.h"

namespace etcdd::base {
namespace {

TEST(Lifetime, AGuardCallsOnlyWhileTheObjectLives) {
  std::optional<Lifetime> lifetime(std::in_place);
  int sum = 0;
  auto add = lifetime->Guard([&sum](std::unique_ptr<int> amount) { sum += *amount; });
  add(std::make_unique<int>(1));
  lifetime.reset();
  add(std::make_unique<int>(2));
  EXPECT_EQ(sum, 1);
}

TEST(Lifetime, EndReachesEarlierAndLaterTokens) {
  Lifetime lifetime;
  const Lifetime::Token earlier = lifetime.token();
  EXPECT_TRUE(earlier);
  lifetime.End();
  EXPECT_FALSE(earlier);
  EXPECT_FALSE(lifetime.token());
}

}  // namespace
}  // namespace etcdd::base
