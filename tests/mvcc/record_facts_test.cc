// Records without a store over them say what a store over them would.

#include "mvcc/store/record_facts.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/random.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

class RecordFactsTest : public StoreFixture {
 protected:
  void ExpectTheSame() {
    Open();  // hashes that a store remembers from compactions are gone
    const auto view = disk_->NewView();
    EXPECT_EQ(*LastRevision(*view), store_->revision());
    base::Reply all;
    const auto range = store_->Range({.key = kZeroByte, .range_end = kZeroByte}, &all);
    ASSERT_TRUE(range.ok()) << range.status();
    EXPECT_EQ(*CountLiveKeys(*view), static_cast<uint64_t>(range->count));
    for (int64_t rev = 0; rev <= store_->revision() + 1; ++rev) {
      const auto expected = store_->HashKv(rev);
      const auto found = HashKvOf(*view, rev);
      ASSERT_EQ(found.status(), expected.status()) << rev;
      if (!found.ok()) continue;
      EXPECT_EQ(found->hash, expected->hash) << rev;
      EXPECT_EQ(found->compact_revision, expected->compact_revision);
      EXPECT_EQ(found->hash_revision, expected->hash_revision);
      EXPECT_EQ(found->revision, expected->revision);
    }
  }
};

TEST_F(RecordFactsTest, AsAStoreOverThem) {
  ExpectTheSame();
  const auto random = base::NewSeededRandom(3);
  for (int round = 0; round < 30; ++round) {
    for (int i = 0; i < 8; ++i) {
      const std::string key = absl::StrCat("k", random->Uniform(10));
      if (random->Uniform(3) == 0) {
        Delete(key);
      } else {
        Put(key, absl::StrCat("v", i));
      }
    }
    if (round % 4 == 1) {
      ASSERT_TRUE(Schedule(store_->revision() - static_cast<int64_t>(random->Uniform(5))).ok());
      if (round % 8 == 1) Remove();
    }
    ExpectTheSame();
  }
}

}  // namespace
}  // namespace etcdd::mvcc
