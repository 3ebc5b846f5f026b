// What a compaction of a large store reads, and what it tells the backend (ADR 0030).

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

class CountingBackend : public MemBackend {
 public:
  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return MemBackend::Scan(bucket, begin, end, [&](std::string_view key, std::string_view value) {
      ++scanned;
      return visit(key, value);
    });
  }
  void CompactHint(uint64_t deleted_bytes) override { hinted_bytes = deleted_bytes; }

  mutable int scanned = 0;
  uint64_t hinted_bytes = 0;
};

class CompactionCostTest : public StoreFixture {
 protected:
  static constexpr int kKeys = 1000;

  CompactionCostTest() {
    store_.reset();
    disk_ = counts_;
    options_.whole_hash_bytes_max = 10'000;
    Open();
    for (int i = 0; i < kKeys; ++i) Replace(i);
  }

  void Replace(int key) { Put(absl::StrCat("k", key), std::string(1000, 'v')); }
  // Compacts at the newest revision. Returns what HashKV said before, and must say afterwards.
  HashKvResult CompactAll() {
    const HashKvResult before = *store_->HashKv(store_->revision());
    counts_->scanned = 0;
    Compact(store_->revision());
    return before;
  }
  void ExpectHash(const HashKvResult& expected) {
    const auto found = store_->HashKv(expected.hash_revision);
    ASSERT_TRUE(found.ok()) << found.status();
    EXPECT_EQ(found->hash, expected.hash);
    EXPECT_EQ(found->compact_revision, expected.compact_revision);
  }

  const std::shared_ptr<CountingBackend> counts_ = std::make_shared<CountingBackend>();
};

TEST_F(CompactionCostTest, ReadsWhatItRemovesAndHasTheSameHash) {
  for (int round = 0; round < 3; ++round) {
    for (const int key : {0, 1, 2, 4, 500, 500, 999, 500}) Replace(key);
    Delete(absl::StrCat("k", 600 + round));
    Replace(7);
    const HashKvResult hash = CompactAll();
    EXPECT_LT(counts_->scanned, 30);
    Replace(8);
    ExpectHash(hash);
  }
}

TEST_F(CompactionCostTest, AnEarlierHashStaysOnlyIfItWasAskedFor) {
  const HashKvResult asked = CompactAll();
  ExpectHash(asked);
  Replace(1);
  const HashKvResult not_asked = CompactAll();
  Replace(2);
  const HashKvResult last = CompactAll();
  Replace(3);
  ASSERT_TRUE(Schedule(store_->revision()).ok());
  ExpectHash(asked);
  ExpectHash(last);
  EXPECT_TRUE(base::IsApiError(store_->HashKv(not_asked.hash_revision).status(),
                               base::ErrorId::kCompacted));
}

TEST_F(CompactionCostTest, NoHashIsMadeOfWhatTheNextCompactionHasBegunToRemove) {
  const HashKvResult first = CompactAll();
  Replace(1);
  ASSERT_TRUE(Schedule(store_->revision()).ok());
  EXPECT_FALSE(Remove(1));
  EXPECT_TRUE(
      base::IsApiError(store_->HashKv(first.hash_revision).status(), base::ErrorId::kCompacted));
}

TEST_F(CompactionCostTest, TheBackendLearnsHowMuchEachCompactionHasDeleted) {
  for (const int keys : {30, 0, 2}) {
    for (int key = 0; key < keys; ++key) Replace(key);
    Put(absl::StrCat("new", keys), "");
    CompactAll();
    EXPECT_NEAR(static_cast<double>(counts_->hinted_bytes), keys * 1050, keys * 50);
  }
}

}  // namespace
}  // namespace etcdd::mvcc
