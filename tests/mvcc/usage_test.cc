// Usage, levels and the search against a brute-force count, after random puts, deletions, ends of
// leases, compactions, evictions, restarts of all kinds, and images.

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/image.h"
#include "mvcc/index/key_levels.h"
#include "server/base/random.h"
#include "tests/mvcc/index_without_sizes.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {

void PrintTo(const Usage& usage, std::ostream* out) {
  *out << usage.keys << " keys, " << usage.bytes << " bytes, history " << usage.history_bytes;
}
void PrintTo(const LevelEntry& entry, std::ostream* out) {
  *out << ::testing::PrintToString(entry.name) << ": " << ::testing::PrintToString(entry.usage);
}

namespace {

class UsageTest : public StoreFixture {
 protected:
  // All pages of a level; `steps_` counts the steps.
  std::vector<LevelEntry> Level(LevelQuery query, size_t pages_max = SIZE_MAX) {
    std::vector<LevelEntry> entries;
    for (bool more = true; more && pages_max-- > 0;) {
      LevelWalk walk(query);
      for (bool walks = true; walks; ++steps_) {
        store_->ReadIndex([&](const TreeIndex& index) { walks = walk.Step(index); });
      }
      EXPECT_LE(walk.page().size(), query.limit);
      for (const LevelEntry& entry : walk.page()) entries.push_back(entry);
      more = walk.more();
      if (more) query.after = entries.back();
    }
    return entries;
  }

  void WriteIndexIfDue() {
    const auto writer = store_->NewIndexWriter();
    if (writer == nullptr) return;
    const std::unique_ptr<Batch> batch = disk_->NewBatch();
    while (writer->Step(batch.get())) {
    }
    writer->Finish(batch.get());
    ASSERT_TRUE(disk_->Write(*batch).ok());
  }

  void PutMany(const std::string& prefix, int count, const std::string& value) {
    InTxn([&](WriteTxn& txn) {
      for (int i = 0; i < count; ++i) {
        EXPECT_TRUE(txn.Put(absl::StrCat(prefix, 100000 + i), value).ok());
      }
    });
  }

  int steps_ = 0;
};

class RandomUsageTest : public UsageTest, public ::testing::WithParamInterface<uint64_t> {
 protected:
  uint64_t Pick(uint64_t bound) { return random_->Uniform(bound); }

  std::string Name(uint64_t parts) {
    static const std::vector<std::string> kParts = {"/", "a/", "b/", "ab", "c:", "\xff", kZeroByte};
    std::string name;
    for (; parts > 0; --parts) name += kParts[Pick(kParts.size())];
    return name;
  }
  std::string Key() { return Name(1 + Pick(4)); }

  // The model: for each key its live size, and the sizes that revisions have replaced.
  struct Known {
    std::optional<uint64_t> bytes;
    std::multimap<int64_t, uint64_t> replaced;
  };
  void Replace(const std::string& key, std::optional<uint64_t> bytes) {
    Known& known = known_[key];
    if (known.bytes) known.replaced.emplace(store_->latest_revision() + 1, *known.bytes);
    known.bytes = bytes;
  }
  Usage Counted(const Known& known) const {
    Usage usage{known.bytes ? 1U : 0U, known.bytes.value_or(0), 0};
    for (const auto& [revision, bytes] : known.replaced) {
      if (revision > store_->compact_revision()) usage.history_bytes += bytes;
    }
    return usage;
  }

  void Change(WriteTxn& txn) {
    const std::string key = Key();
    const uint64_t what = Pick(200);
    if (what < 160) {
      const size_t bytes = Pick(300) == 0 ? 65530 + Pick(12) : Pick(3) == 0 ? Pick(300) : Pick(4);
      Replace(key, key.size() + bytes);
      ASSERT_TRUE(txn.Put(key, std::string(bytes, 'v'), {.lease = Pick(9) == 0 ? 7 : 0}).ok());
    } else if (what < 170) {
      if (txn.Put(key, "", {.ignore_value = true}).ok()) Replace(key, known_[key].bytes);
    } else if (what < 198) {
      Replace(key, std::nullopt);
      txn.DeleteRange(key, "");
    } else if (what < 199) {
      for (const auto& [name, known] : known_) {
        if (name >= key && name < key + "b") Replace(name, std::nullopt);
      }
      txn.DeleteRange(key, key + "b");
    } else {
      const std::vector<std::string> leased(leases_.keys().at(7).begin(),
                                            leases_.keys().at(7).end());
      for (const std::string& name : leased) Replace(name, std::nullopt);
      txn.DeleteKeys(leased);
    }
  }

  void Write() {
    InTxn([&](WriteTxn& txn) {
      for (uint64_t left = Pick(10) == 0 ? 200 : 1 + Pick(8); left > 0; --left) Change(txn);
    });
  }

  void CompactSomething() {
    const auto open = static_cast<uint64_t>(store_->revision() - store_->compact_revision());
    if (open == 0) return;
    ASSERT_TRUE(Schedule(store_->revision() - static_cast<int64_t>(Pick(open))).ok());
    EXPECT_TRUE(store_->has_compacted_history());
    if (Pick(3) == 0 && !Remove(static_cast<int>(Pick(4)))) Open();
    ASSERT_TRUE(Remove());
    EXPECT_FALSE(store_->has_compacted_history());
  }

  void TakeImage() {
    auto copy = std::make_shared<MemBackend>();
    const std::shared_ptr<MemBackend> origin = std::exchange(disk_, copy);
    ImageReader reader(origin->NewView());
    ASSERT_TRUE(LoadImage([&reader] { return reader.Next(); }, *copy).ok());
    leases_.ForgetKeys();
    store_->Restore(store_->ReadContent(disk_).value());
  }

  // Keys change, and history goes, before their sizes are known.
  void StartAsAfterAnUpgrade() {
    WriteIndexWithoutSizes(*disk_, store_->revision(), store_->compact_revision());
    const uint64_t full_scan_bytes_max = std::exchange(options_.full_scan_bytes_max, 0);
    Open();
    for (uint64_t left = Pick(4); left > 0; --left) Write();
    if (Pick(2) == 0) CompactSomething();
    if (Pick(2) == 0) Open();
    options_.full_scan_bytes_max = full_scan_bytes_max;
    ASSERT_FALSE(store_->knows_sizes());
  }

  std::vector<KeySpan> Spans(const std::string& prefix) {
    const KeySpan all = KeySpan::OfPrefix(prefix);
    if (Pick(2) == 0) return {all};
    std::set<std::string> bounds;
    while (bounds.size() < 4) bounds.insert(prefix + Key());
    const std::vector<std::string> in_order(bounds.begin(), bounds.end());
    return {{in_order[0], in_order[1]}, {in_order[2], Pick(2) == 0 ? all.end : in_order[3]}};
  }

  void Check() {
    while (store_->MeasureStep().value()) {
    }
    LevelQuery query{.prefix = Name(Pick(3)), .separator = Pick(4) == 0 ? "c:" : "/"};
    query.spans = Spans(query.prefix);
    query.with_keys = Pick(2) == 0;
    query.largest_first = Pick(2) == 0;
    query.limit = 2 + Pick(30);
    const std::string text = Name(Pick(2));
    Usage total;
    std::map<std::string, LevelEntry> level;
    std::vector<LevelEntry> matching;
    for (const auto& [key, known] : known_) {
      const auto holds = [&key = key](const KeySpan& span) { return span.Contains(key); };
      const Usage usage = Counted(known);
      if (usage == Usage() || std::ranges::none_of(query.spans, holds)) continue;
      ASSERT_TRUE(key.starts_with(query.prefix));
      total += usage;
      if (key.find(text, query.prefix.size()) != key.npos) matching.push_back({key, true, usage});
      const size_t end = key.find(query.separator, query.prefix.size());
      if (end == key.npos && !query.with_keys) continue;
      const std::string name = end == key.npos ? key : key.substr(0, end + query.separator.size());
      level.try_emplace(name, LevelEntry{name, end == key.npos}).first->second.usage += usage;
    }
    std::vector<LevelEntry> expected;
    expected.reserve(level.size());
    for (const auto& [name, entry] : level) expected.push_back(entry);
    std::ranges::stable_sort(expected, [&](const LevelEntry& a, const LevelEntry& b) {
      return query.largest_first && a.usage.all_bytes() > b.usage.all_bytes();
    });
    ASSERT_EQ(Level(query), expected);
    store_->ReadIndex([&](const TreeIndex& index) {
      EXPECT_EQ(UsageOfPrefix(index, query.spans, query.prefix), total);
      std::vector<LevelEntry> found;
      FoundNames step;
      do {
        step = SearchNames(index, query.spans, step.next, query.prefix.size(), text, query.limit);
        found.insert(found.end(), step.keys.begin(), step.keys.end());
      } while (!step.next.empty());
      EXPECT_EQ(found, matching);
    });
  }

  const std::unique_ptr<base::Random> random_ = base::NewSeededRandom(GetParam());
  std::map<std::string, Known> known_;
};

TEST_P(RandomUsageTest, EqualsABruteForceCount) {
  if (GetParam() % 2 == 0) options_.resident_bytes_max = 2000;
  if (GetParam() % 3 != 0) options_.full_scan_bytes_max = 0;
  options_.index_changes_max = Pick(500);
  options_.index_record_bytes = 1 + Pick(2000);
  options_.compaction_step_keys_max = static_cast<uint32_t>(1 + Pick(20));
  leases_.Grant(7);
  Open();
  Write();
  for (int i = 0; i < 200 && !HasFailure(); ++i) {
    const uint64_t what = Pick(100);
    if (what < 55) Write();
    if (what >= 55 && what < 80) Check();
    if (what >= 80 && what < 85) CompactSomething();
    if (what >= 85 && what < 92) WriteIndexIfDue();
    if (what >= 92 && what < 96) Open();
    if (what >= 96 && what < 98) TakeImage();
    if (what >= 98) StartAsAfterAnUpgrade();
  }
  Check();
}

INSTANTIATE_TEST_SUITE_P(Seeds, RandomUsageTest, ::testing::Range(uint64_t{1}, uint64_t{25}));

TEST_F(UsageTest, AnIndexWithoutSizesIsUsedMeasuredAndWrittenAnew) {
  PutMany("/a/", 5000, "old");
  PutMany("/a/", 5000, "newer");
  WriteIndexWithoutSizes(*disk_, store_->revision(), -1);
  options_.full_scan_bytes_max = 0;
  options_.index_record_bytes = 1;
  Open();
  EXPECT_EQ(store_->stats().evicted_values, 5000U);
  EXPECT_EQ(store_->NewIndexWriter(), nullptr);
  const auto version = [this] { return disk_->Get(Bucket::kIndex, kIndexHeadName).value()[0]; };
  EXPECT_EQ(version(), 1);
  ASSERT_TRUE(store_->MeasureStep().value());
  Put("/a/100000", "");  // its first value is measured, its second one not yet
  EXPECT_EQ(version(), 2) << "an older program must not read this journal";
  while (store_->MeasureStep().value()) {
  }
  const Usage expected{5000, 5000 * 14 - 5, 5000 * 12 + 14};
  EXPECT_EQ(store_->UsageOf(KeySpan::OfPrefix("/a/")), expected);
  WriteIndexIfDue();
  Open();
  EXPECT_TRUE(store_->knows_sizes());
  EXPECT_EQ(store_->stats().evicted_values, 4999U);
  EXPECT_EQ(store_->UsageOf(KeySpan::OfPrefix("/a/")), expected);
}

TEST_F(UsageTest, AFlatLevelIsNotVisitedKeyByKey) {
  PutMany("/flat/", 30000, std::string(20, 'v'));
  PutMany("/flat/", 30000, "v");
  Compact(store_->revision());
  Put("/flat/120000/below", "v");
  Put("/flat/125000", "larger");
  LevelQuery query{.prefix = "/flat/", .spans = {KeySpan::OfPrefix("/flat/")}, .limit = 2};
  EXPECT_EQ(Level(query), (std::vector<LevelEntry>{{"/flat/120000/", false, {1, 19, 0}}}));
  EXPECT_EQ(std::exchange(steps_, 0), 1);
  query.with_keys = query.largest_first = true;
  EXPECT_EQ(Level(query, 1), (std::vector<LevelEntry>{{"/flat/125000", true, {1, 18, 13}},
                                                      {"/flat/120000/", false, {1, 19, 0}}}));
  EXPECT_EQ(std::exchange(steps_, 0), 1);
  query.separator = ":";  // of which the tree knows nothing
  EXPECT_EQ(Level(query, 1).front().name, "/flat/125000");
  EXPECT_GT(steps_, 5);
  store_->ReadIndex([&](const TreeIndex& index) {
    const FoundNames found = SearchNames(index, query.spans, "", 0, "absent", 1);
    EXPECT_TRUE(found.keys.empty());
    EXPECT_FALSE(found.next.empty());
  });
}

TEST_F(UsageTest, LongNamesMakeShortPages) {
  for (const char letter : {'a', 'b', 'c'}) Put(std::string(kPageNameBytesMax * 2 / 3, letter), "");
  const LevelQuery query{.prefix = "", .spans = {{}}, .with_keys = true, .limit = 10};
  EXPECT_EQ(Level(query, 1).size(), 1U);
  EXPECT_EQ(Level(query).size(), 3U);
}

}  // namespace
}  // namespace etcdd::mvcc
