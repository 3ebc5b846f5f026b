#include "server/membership/waiting_answers.h"

#include <gtest/gtest.h>

#include <string>

namespace etcdd::membership {
namespace {

TEST(WaitingAnswersTest, ClientsGetNoIdsAndPeersQuoteNoReasons) {
  const std::string text = "this member is empty, id d1, attempt 2: m1: down, m2: down";
  EXPECT_EQ(AnswerForClients(text), "this member is empty: m1: down, m2: down");
  EXPECT_EQ(AnswerToQuote(text), "it is empty");
  EXPECT_EQ(ReasonInAnswer(text), "m1: down, m2: down");
  EXPECT_EQ(AnswerForClients("this member waits: a, b"), "this member waits: a, b");
  EXPECT_EQ(AnswerToQuote("not found"), "not found");
}

}  // namespace
}  // namespace etcdd::membership
