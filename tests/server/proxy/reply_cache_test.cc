#include "server/proxy/reply_cache.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"

namespace etcdd::proxy {
namespace {

const std::string kFromHere(1, '\0');

std::string Found(ReplyCache* cache, const std::string& question,
                  absl::Duration now = absl::ZeroDuration()) {
  const std::string* const reply = cache->Find(question, now);
  return reply == nullptr ? "none" : *reply;
}

TEST(ReplyCache, AReplyIsGoodUntilAWriteOrUntilItIsOld) {
  ReplyCache cache;
  cache.Add("a?", {"a", ""}, "1", 5, absl::ZeroDuration());
  cache.Add("b?", {"b", ""}, "2", 5, absl::ZeroDuration());
  cache.OnWrite({"a", ""}, 6);
  EXPECT_EQ(Found(&cache, "a?"), "none");
  EXPECT_EQ(Found(&cache, "b?"), "2");
  EXPECT_EQ(Found(&cache, "b?", kCachedReplyAgeMax + absl::Milliseconds(1)), "none");
  EXPECT_EQ(cache.size(), 0u);
}

TEST(ReplyCache, AReplyThatAWriteHasOvertakenIsNotKept) {
  ReplyCache cache;
  cache.OnWrite({"a", ""}, 6);
  cache.Add("a?", {"a", ""}, "old", 5, absl::ZeroDuration());
  EXPECT_EQ(Found(&cache, "a?"), "none");
  cache.Add("a?", {"a", ""}, "new", 6, absl::ZeroDuration());
  cache.Add("a?", {"a", ""}, "newer", 7, absl::ZeroDuration());
  EXPECT_EQ(Found(&cache, "a?"), "newer");
}

TEST(ReplyCache, Ranges) {
  EXPECT_TRUE(Overlap({"a", ""}, {"a", ""}));
  EXPECT_FALSE(Overlap({"a", ""}, {"b", ""}));
  EXPECT_TRUE(Overlap({"a", "c"}, {"b", ""}));
  EXPECT_FALSE(Overlap({"a", "c"}, {"c", ""}));
  EXPECT_FALSE(Overlap({"c", "d"}, {"a", "c"}));
  EXPECT_TRUE(Overlap({"b", kFromHere}, {"z", ""}));
  EXPECT_FALSE(Overlap({"b", kFromHere}, {"a", ""}));
  EXPECT_TRUE(Overlap({"b", kFromHere}, {"a", kFromHere}));
}

TEST(ReplyCache, TheOldestGoFirstWhenThereAreTooMany) {
  ReplyCache cache;
  for (size_t i = 0; i <= kCachedRepliesMax; ++i) {
    cache.Add(absl::StrCat(i), {"a", ""}, "x", 5, absl::ZeroDuration());
  }
  EXPECT_EQ(cache.size(), kCachedRepliesMax);
  EXPECT_EQ(Found(&cache, "0"), "none");
  const std::string long_reply(kCachedReplyBytesMax, 'x');
  for (int i = 0; i < 100; ++i) {
    cache.Add(absl::StrCat("long", i), {"a", ""}, long_reply, 5, absl::ZeroDuration());
  }
  EXPECT_LE(cache.size(), kCachedBytesMax / kCachedReplyBytesMax);
}

}  // namespace
}  // namespace etcdd::proxy
