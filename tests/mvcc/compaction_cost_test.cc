// What a compaction of a large store reads, and when it asks the backend for space (ADR 0030).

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
  void CompactHint(std::string_view end, uint64_t goal) override {
    ++hints;
    MemBackend::CompactHint(end, goal);
  }
  uint64_t SizeInUseBytes() const override { return MemBackend::SizeInUseBytes() + old_bytes; }

  uint64_t old_bytes = 0;
  mutable int scanned = 0;
  int hints = 0;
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

TEST_F(CompactionCostTest, SpaceIsAskedForWhenATwentiethIsRemoved) {
  for (int round = 1; round <= 4; ++round) {
    for (int key = 0; key < kKeys * 3 / 100; ++key) Replace(key);
    CompactAll();
    EXPECT_EQ(counts_->hints, round / 2);
  }
}

TEST_F(CompactionCostTest, ALargeStoreAsksForSpaceWhenAHundredthIsRemoved) {
  counts_->old_bytes = 1500 << 20;
  for (int round = 1; round <= 2; ++round) {
    for (int i = 0; i < 10; ++i) Put("large", std::string(1 << 20, 'v'));
    CompactAll();
    EXPECT_EQ(counts_->hints, round / 2);
  }
}

TEST_F(CompactionCostTest, AStoreThatIsAlmostFullAsksForSpaceEachTime) {
  options_.almost_full_bytes = counts_->SizeBytes() / 2;
  Open();
  for (int round = 1; round <= 3; ++round) {
    Replace(1);
    CompactAll();
    EXPECT_EQ(counts_->hints, round);
  }
}

TEST_F(CompactionCostTest, SpaceThatAnEarlierRunHasLeftIsAskedFor) {
  Replace(1);
  CompactAll();
  ASSERT_EQ(counts_->hints, 0);
  Open();
  Replace(2);
  CompactAll();
  EXPECT_EQ(counts_->hints, 1);
}

}  // namespace
}  // namespace etcdd::mvcc
