// Reads of a transaction's state between two of its changes, done long after it.

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/base/api_error.h"
#include "server/base/random.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

const RangeOptions kAll = {.key = kZeroByte, .range_end = kZeroByte};

class LaterReadTest : public StoreFixture {
 protected:
  static std::string Read(const ReadTxn& txn, const RangeOptions& options) {
    base::Reply kvs;
    const auto result = txn.Range(options, &kvs);
    if (!result.ok()) return result.status().ToString();
    std::string text = "revision " + std::to_string(result->revision) + " count " +
                       std::to_string(result->count) + (result->more ? " more" : "");
    for (const TestPair& pair : DecodePairs(kvs)) {
      text += " " + pair.key + "=" + pair.value + "@" + std::to_string(pair.mod);
    }
    return text;
  }
  std::vector<std::pair<ReadTxn, std::string>> waiting_;  // with what each is to find
};

TEST_F(LaterReadTest, SeesTheChangesBeforeItAndNoneBehind) {
  Put("a", "1");
  InTxn([&](WriteTxn& txn) {
    const auto note = [&] { waiting_.emplace_back(txn.ForLater(0), Read(txn, kAll)); };
    note();
    txn.DeleteRange("a", {});
    note();
    ASSERT_TRUE(txn.Put("a", "2").ok());
    note();
    ASSERT_TRUE(txn.Put("b", "3").ok());
    note();
  });
  Put("a", "4");
  Delete("b");
  ASSERT_EQ(waiting_[1].second, "revision 3 count 0");
  for (const auto& [txn, expected] : waiting_) EXPECT_EQ(Read(txn, kAll), expected);
}

TEST_F(LaterReadTest, CompactionLeavesWhatItNeeds) {
  const int64_t first = Put("a", "1");
  Put("a", "2");
  InTxn([&](WriteTxn& txn) { waiting_.emplace_back(txn.ForLater(first), ""); });
  const int64_t last = Put("a", "3");
  ASSERT_TRUE(Schedule(last).ok());
  EXPECT_EQ(All(first).status, base::ApiError(base::ErrorId::kCompacted));
  ASSERT_TRUE(Remove());
  EXPECT_EQ(store_->finished_compact_revision(), first);
  RangeOptions old = kAll;
  EXPECT_EQ(Read(waiting_[0].first, old), "revision 3 count 1 a=2@3");
  old.revision = first;
  EXPECT_EQ(Read(waiting_[0].first, old), "revision 3 count 1 a=1@2");
  waiting_.clear();
  EXPECT_NE(store_->NewCompaction(), nullptr);
  ASSERT_TRUE(Remove());
  EXPECT_EQ(StoredRecords(), 1u);
  EXPECT_TRUE(store_->compaction_hashes().empty()) << "made in parts";
}

// However late each of them is, compactions follow.
TEST_F(LaterReadTest, AlwaysSomeReadIsWaiting) {
  for (int round = 0; round < 50; ++round) {
    InTxn([&](WriteTxn& txn) {
      ASSERT_TRUE(txn.Put("a", std::to_string(round)).ok());
      waiting_.emplace_back(txn.ForLater(0), Read(txn, kAll));
    });
    ASSERT_TRUE(Schedule(store_->revision()).ok());
    if (round < 5) continue;
    EXPECT_EQ(Read(waiting_[0].first, kAll), waiting_[0].second);
    waiting_.erase(waiting_.begin());
    ASSERT_TRUE(Remove());
  }
  EXPECT_GE(store_->finished_compact_revision(), store_->revision() - 6);
  EXPECT_LE(StoredRecords(), 7u);
}

TEST_F(LaterReadTest, EndsWhenTheContentIsReplaced) {
  Put("a", "1");
  InTxn([&](WriteTxn& txn) { waiting_.emplace_back(txn.ForLater(0), ""); });
  auto content = store_->ReadContent(disk_);
  ASSERT_TRUE(content.ok());
  store_->Restore(*content);
  base::Reply kvs;
  EXPECT_EQ(waiting_[0].first.Range(kAll, &kvs).status(),
            base::ApiError(base::ErrorId::kCompacted));
  InTxn([&](WriteTxn& txn) { waiting_.emplace_back(txn.ForLater(0), Read(txn, kAll)); });
  waiting_.erase(waiting_.begin());  // no longer counted by the new content
  EXPECT_EQ(Read(waiting_[0].first, kAll), waiting_[0].second);
}

// Whatever happened since, a later read answers what the same range would have answered at once.
TEST_F(LaterReadTest, AnswersAsAtOnce) {
  const auto random = base::NewSeededRandom(7);
  const auto pick = [&](uint64_t below) { return random->Uniform(below); };
  const auto key = [&] { return std::string(1, static_cast<char>('a' + pick(8))); };
  std::vector<RangeOptions> asked;
  for (int round = 0; round < 2000; ++round) {
    InTxn([&](WriteTxn& txn) {
      for (uint64_t changes = pick(6); changes > 0; --changes) {
        if (pick(3) == 0) {
          const std::string begin = key();
          txn.DeleteRange(begin, pick(2) == 0 ? "" : key() + "z");
        } else {
          ASSERT_TRUE(txn.Put(key(), std::to_string(round)).ok());
        }
        if (pick(4) != 0) continue;
        RangeOptions options = kAll;
        options.limit = static_cast<int64_t>(pick(4));
        options.sort_order = static_cast<SortOrder>(pick(3));
        options.sort_target = static_cast<SortTarget>(pick(5));
        options.count_only = pick(8) == 0;
        if (pick(4) == 0) options.revision = std::max<int64_t>(1, store_->revision() - 2);
        if (!txn.CheckRangeRevision(options.revision).ok()) options.revision = 0;
        waiting_.emplace_back(txn.ForLater(options.revision), Read(txn, options));
        asked.push_back(options);
      }
    });
    if (pick(5) == 0) {
      Schedule(store_->revision() - static_cast<int64_t>(pick(3))).IgnoreError();
    }
    Remove();
    if (pick(4) != 0) continue;
    for (size_t i = 0; i < waiting_.size(); ++i) {
      ASSERT_EQ(Read(waiting_[i].first, asked[i]), waiting_[i].second) << "round " << round;
    }
    waiting_.clear();
    asked.clear();
  }
  EXPECT_GT(store_->finished_compact_revision(), 0);
}

TEST_F(LaterReadTest, AHeldReadOutlastsACompactionAtTheNewestRevision) {
  Put("a", "1");
  Put("b", "1");
  std::optional<ReadTxn> held = store_->NewHeldReadTxn();
  const std::string before = Read(*held, kAll);
  Delete("a");
  Put("b", "2");
  const int64_t newest = store_->revision();
  ASSERT_TRUE(Schedule(newest).ok());
  Remove();
  EXPECT_EQ(Read(*held, kAll), before);
  EXPECT_LT(store_->finished_compact_revision(), newest);
  held.reset();
  EXPECT_NE(store_->NewCompaction(), nullptr);
}

}  // namespace
}  // namespace etcdd::mvcc
