#include "server/concurrency/claims.h"

#include <gtest/gtest.h>

#include <memory>

namespace etcdd::concurrency {
namespace {

// The answers to two requests may arrive in another order than that of the log.
TEST(ClaimsTest, AGrantedKeyIsInUseEvenIfItsCreatorHearsOfItLater) {
  const auto claims = std::make_shared<Claims>();
  Claim creator(claims, "q/1");
  Claim(claims, "q/1").Grant(7);
  creator.Created(7);
  EXPECT_FALSE(creator.IsUnused(7));
  creator.Created(9);
  EXPECT_TRUE(creator.IsUnused(9));
}

}  // namespace
}  // namespace etcdd::concurrency
