// Journal and verify: what was acknowledged must be there again, and is missed when it is not.

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <string>

#include "cmd/etcdd-bench/journal.h"
#include "cmd/etcdd-bench/messages.h"
#include "cmd/etcdd-bench/run.h"
#include "cmd/etcdd-bench/values.h"
#include "server/base/coding.h"
#include "tests/bench/canned_server.h"

namespace etcdd::bench {
namespace {

constexpr uint64_t kKeys = 3;
const std::string kReplyHeader = "\x0a\x04\x18\x05\x20\x02";  // revision 5

class VerifyTest : public testing::Test {
 protected:
  VerifyTest() {
    options_.journal = testing::TempDir() + "journal." + std::to_string(getpid());
    options_.keys = kKeys;
    options_.value_sizes = {{20, 1}};
    std::remove(options_.journal.c_str());
  }
  ~VerifyTest() override { std::remove(options_.journal.c_str()); }

  // A RangeResponse's member for a put of key `index` that was sent as that of key `sent_as`.
  std::string KeyValueField(uint64_t index, uint64_t sent_as, uint64_t revision) {
    const uint64_t stamp = MakeStamp(sent_as, 77);
    const Values values(options_.value_sizes, ValueText::kRandom);
    std::string value(reinterpret_cast<const char*>(&stamp), sizeof stamp);
    value.append(values.Of(stamp).tail);
    std::string kv;
    base::AppendBytesField(1, MakeKey(index, options_.key_bytes), &kv);
    base::AppendVarintField(3, revision, &kv);
    base::AppendBytesField(5, value, &kv);
    std::string field;
    base::AppendBytesField(2, kv, &field);
    return field;
  }
  // Errors that verify finds when a server answers with these key-values.
  double Errors(const std::string& kvs) {
    const CannedServer server({.message = kReplyHeader + kvs});
    options_.endpoint = server.endpoint();
    const auto report = RunVerify(options_);
    EXPECT_TRUE(report.ok()) << report.status();
    return report.ok() ? report->Find("errors").value_or(-1) : -1;
  }

  Options options_;
};

TEST_F(VerifyTest, PutsAreJournaled) {
  const CannedServer server({.message = kReplyHeader});
  options_.endpoint = server.endpoint();
  ASSERT_TRUE(RunFill(options_).ok());
  const auto journal = Journal::Open(options_.journal, kKeys);
  ASSERT_TRUE(journal.ok()) << journal.status();
  for (uint64_t key = 0; key < kKeys; ++key) EXPECT_EQ((*journal)->revision(key), 5);
  EXPECT_FALSE(Journal::Open(options_.journal, kKeys + 1).ok());
}

TEST_F(VerifyTest, FindsWhatIsLost) {
  {
    const auto journal = Journal::Open(options_.journal, kKeys);
    ASSERT_TRUE(journal.ok()) << journal.status();
    (*journal)->Acknowledge(0, 9);
    (*journal)->Acknowledge(0, 7);  // a late answer
    (*journal)->Acknowledge(2, 8);
  }
  const std::string first = KeyValueField(0, 0, 9);
  const std::string last = KeyValueField(2, 2, 10);
  EXPECT_EQ(Errors(first + last), 0) << "key 1 was never acknowledged";
  EXPECT_EQ(Errors(first + KeyValueField(1, 1, 20) + last), 0);
  EXPECT_EQ(Errors(first), 1) << "key 2 is missing";
  EXPECT_EQ(Errors(last), 1) << "key 0 is missing";
  EXPECT_EQ(Errors(KeyValueField(0, 0, 8) + last), 1) << "an older value";
  EXPECT_EQ(Errors(KeyValueField(0, 1, 9) + last), 1) << "another key's value";
  EXPECT_EQ(Errors(""), 2);
}

}  // namespace
}  // namespace etcdd::bench
