// The sentences are those that etcdd 1.0 and 1.1 send and read.

#include "server/membership/legacy_answers.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>

namespace etcdd::membership {
namespace {

PeerIdentity Translated(const std::string& text, PeerIdentity sender = {}) {
  TranslateLegacyAnswer(text, &sender);
  return sender;
}

TEST(LegacyAnswersTest, AnEmptyMemberIsUnderstoodInBothDirections) {
  const std::string proof = "0123456789abcdef0000111122223333";
  const std::string first_words = "this member is empty, id d1, proof " + proof;
  for (const auto& [words, consent] : {std::pair(", attempt ", Consent::kRestoreOrFound),
                                       std::pair(", no consent, attempt ", Consent::kNothing),
                                       std::pair(", only a restore, attempt ", Consent::kRestore),
                                       std::pair(", a standby, attempt ", Consent::kWithoutIt)}) {
    const EmptyMember member{0xd1, 0x0123456789abcdef, consent};
    const std::string sentence = first_words + words;
    EXPECT_EQ(EmptyMemberSentence(member, proof), sentence);
    EXPECT_EQ(Translated(sentence + "7: it waits").empty, member);
  }
}

TEST(LegacyAnswersTest, OtherSentencesTellOnlyAnActivity) {
  using enum Activity;
  for (const auto& [text, activity] :
       {std::pair("this member waits to be added again, attempt 7: why", kSeeksCluster),
        std::pair("this member repairs its log, attempt 7: why", kSeeksCluster),
        std::pair("this member waits to learn which release the others run", kWaitsForRelease),
        std::pair("this member does not serve its data: why", kWaitsWithData),
        std::pair("this member is starting", kUntold)}) {
    EXPECT_EQ(Translated(text), PeerIdentity{.activity = activity}) << text;
  }
}

TEST(LegacyAnswersTest, ATypedAnswerOverrulesItsSentence) {
  const PeerIdentity typed{.activity = Activity::kClaimsFailover};
  EXPECT_EQ(Translated("this member is empty, id d1, proof 1, attempt 7: why", typed), typed);
}

TEST(LegacyAnswersTest, ClientsGetNoProofsAndPeersQuoteNoReasons) {
  const std::string text = "this member is empty, id d1, proof 01, attempt 2: m1: down, m2: down";
  EXPECT_EQ(AnswerForClients(text), "this member is empty: m1: down, m2: down");
  EXPECT_EQ(AnswerToQuote(text), "it is empty");
  EXPECT_EQ(ReasonInAnswer(text), "m1: down, m2: down");
  EXPECT_EQ(AnswerForClients("this member waits: a, b"), "this member waits: a, b");
  EXPECT_EQ(AnswerToQuote("not found"), "not found");
}

}  // namespace
}  // namespace etcdd::membership
