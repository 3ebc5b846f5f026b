// Starts from the index's own records: what is read, and what happens when they are damaged,
// missing, or of another time.

#include <string>
#include <vector>

#include "mvcc/index/index_load.h"
#include "mvcc/index/index_records.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

class IndexLoadTest : public StoreFixture {
 protected:
  IndexLoadTest() {
    options_.full_scan_bytes_max = 0;
    options_.index_record_bytes = 100;
    leases_.Grant(7);
    Open();
    for (int i = 0; i < 50; ++i) Put("key" + std::to_string(i), Value(i));
    WriteIndex();
    for (int i = 0; i < 20; ++i) Put("key" + std::to_string(i * 3), Value(i + 100));
    Delete("key1");
    Put("new", "");
  }

  static std::string Value(int i) { return std::string(100, 'v') + std::to_string(i); }

  void WriteIndex() {
    const auto writer = store_->NewIndexWriter();
    ASSERT_NE(writer, nullptr);
    const std::unique_ptr<Batch> batch = disk_->NewBatch();
    while (writer->Step(batch.get())) {
    }
    ASSERT_TRUE(disk_->Write(*batch).ok());
    batch->Clear();
    writer->Finish(batch.get());
    ASSERT_TRUE(disk_->Write(*batch).ok());
  }

  std::vector<std::string> IndexNames() {
    std::vector<std::string> names;
    EXPECT_TRUE(disk_->NewView()
                    ->Scan(Bucket::kIndex, {}, {},
                           [&](std::string_view name, std::string_view) {
                             names.emplace_back(name);
                             return true;
                           })
                    .ok());
    return names;
  }
  void PutRecord(const std::string& name, std::string_view value) {
    const std::unique_ptr<Batch> batch = disk_->NewBatch();
    batch->Put(Bucket::kIndex, name, value);
    ASSERT_TRUE(disk_->Write(*batch).ok());
  }
  void RemoveRecord(Bucket bucket, const std::string& name) {
    const std::unique_ptr<Batch> batch = disk_->NewBatch();
    batch->Delete(bucket, name);
    ASSERT_TRUE(disk_->Write(*batch).ok());
  }

  std::string Content() {
    base::Reply kvs;
    const auto result = store_->Range({.key = kZeroByte, .range_end = kZeroByte}, &kvs);
    EXPECT_TRUE(result.ok()) << result.status();
    return kvs.ToString();
  }
  // The values were left where they are.
  bool ReadKeysOnly() const { return store_->stats().resident_bytes < 200; }
};

TEST_F(IndexLoadTest, ItsMemoryIsToldBeforeItIsRead) {
  const IndexSize size = StoredIndexSize(*disk_->NewView());
  EXPECT_EQ(size.keys, 50u);
  EXPECT_GT(size.bytes, 50u * 30);
  EXPECT_LT(size.bytes, 50u * 120);
  EXPECT_EQ(StoredIndexSize(*std::make_shared<MemBackend>()->NewView()).bytes, 0u);
}

TEST_F(IndexLoadTest, AStartReadsKeysAndNotValues) {
  const std::string content = Content();
  EXPECT_FALSE(ReadKeysOnly());
  Open();
  EXPECT_TRUE(ReadKeysOnly());
  EXPECT_EQ(store_->stats().keys, 53u);
  EXPECT_EQ(Content(), content);
  EXPECT_EQ(store_->revision(), 73);
  // It goes on from there.
  Put("key2", "changed");
  const std::string changed = Content();
  Open();
  EXPECT_TRUE(ReadKeysOnly());
  EXPECT_EQ(Content(), changed);
}

TEST_F(IndexLoadTest, DamageAnywhereMeansThatAllDataIsRead) {
  const std::string content = Content();
  for (const std::string& name : IndexNames()) {
    const std::string good = *disk_->Get(Bucket::kIndex, name);
    for (const size_t at : {size_t{0}, good.size() / 2, good.size() - 1}) {
      std::string damaged = good;
      damaged[at] = static_cast<char>(damaged[at] ^ 4);
      PutRecord(name, damaged);
      Open();
      EXPECT_FALSE(ReadKeysOnly()) << name[0] << " at " << at;
      EXPECT_EQ(Content(), content);
    }
    RemoveRecord(Bucket::kIndex, name);
    Open();
    EXPECT_EQ(Content(), content) << name[0] << " is missing";
    PutRecord(name, good);
  }
  Open();
  EXPECT_TRUE(ReadKeysOnly());
}

TEST_F(IndexLoadTest, AnIndexThatMissedACompactionIsNotUsed) {
  // As a release without the index does it: the key is gone, and so is the record of its deletion.
  const std::unique_ptr<Batch> batch = disk_->NewBatch();
  const std::string compact = EncodeRevision({73, 0});
  batch->Put(Bucket::kMeta, "scheduledCompactRev", compact);
  batch->Put(Bucket::kMeta, "finishedCompactRev", compact);
  batch->Delete(Bucket::kKey, EncodeRevision({3, 0}));
  batch->Delete(Bucket::kKey, EncodeRevision({72, 0}, true));
  ASSERT_TRUE(disk_->Write(*batch).ok());
  Open();
  EXPECT_FALSE(ReadKeysOnly());
  EXPECT_EQ(store_->stats().keys, 53u);
}

TEST_F(IndexLoadTest, AnIndexAheadOfTheDataIsNotUsed) {
  for (int64_t revision = 60; revision <= 73; ++revision) {
    RemoveRecord(Bucket::kKey, EncodeRevision({revision, 0}, revision == 72));
  }
  Open();
  EXPECT_FALSE(ReadKeysOnly());
  EXPECT_EQ(store_->revision(), 59);
}

TEST_F(IndexLoadTest, OnlyACompactionThatHasBegunHoldsUpTheIndex) {
  options_.index_changes_max = 0;
  Open();
  for (int i = 0; i < 40; ++i) Put("key" + std::to_string(i), Value(i));
  ASSERT_TRUE(Schedule(60).ok());
  ASSERT_FALSE(Remove(/*steps_max=*/1));
  EXPECT_EQ(store_->NewIndexWriter(), nullptr);
  Open();
  EXPECT_EQ(store_->NewIndexWriter(), nullptr);
  ASSERT_TRUE(Remove());
  Delete("key5");
  ASSERT_TRUE(Schedule(store_->revision()).ok());
  WriteIndex();
  ASSERT_TRUE(Remove());
  const std::string content = Content();
  Open();
  EXPECT_TRUE(ReadKeysOnly());
  EXPECT_EQ(Content(), content);
}

TEST_F(IndexLoadTest, TheIndexShrinksAfterACompactionWithoutAFurtherWrite) {
  options_.index_changes_max = 0;
  Open();
  const auto name = [](int i) { return std::to_string(i) + std::string(100, 'k'); };
  for (int i = 0; i < 1000; ++i) Put(name(i), "");
  for (int i = 0; i < 1000; ++i) Delete(name(i));
  WriteIndex();
  ASSERT_GT(IndexNames().size(), 1000u);
  Compact(store_->revision());
  const std::unique_ptr<Batch> batch = disk_->NewBatch();
  store_->TrimIndex(batch.get());
  ASSERT_TRUE(disk_->Write(*batch).ok());
  WriteIndex();
  EXPECT_LT(IndexNames().size(), 50u);
  const std::string content = Content();
  Open();
  EXPECT_TRUE(ReadKeysOnly());
  EXPECT_EQ(Content(), content);
}

TEST_F(IndexLoadTest, UnusedRecordsGo) {
  const size_t names = IndexNames().size();
  {
    const auto abandoned = store_->NewIndexWriter();
    EXPECT_EQ(abandoned, nullptr) << "too few changes";
  }
  options_.index_changes_max = 0;
  for (int round = 0; round < 5; ++round) {
    Open();
    for (int i = 0; i < 40; ++i) Put("key" + std::to_string(i), Value(i));
    {
      const auto abandoned = store_->NewIndexWriter();
      ASSERT_NE(abandoned, nullptr);
      const std::unique_ptr<Batch> batch = disk_->NewBatch();
      abandoned->Step(batch.get());
      ASSERT_TRUE(disk_->Write(*batch).ok());
    }
    Open();
    Put("key1", "x");
    WriteIndex();
    for (int i = 0; i < 20; ++i) Put("other", Value(i));
  }
  EXPECT_LT(IndexNames().size(), names + 20);
}

TEST_F(IndexLoadTest, LeasesAreAttachedAgain) {
  InTxn([&](WriteTxn& txn) {
    ASSERT_TRUE(txn.Put("leased", "v", {.lease = 7}).ok());
    ASSERT_TRUE(txn.Put("key5", "v", {.lease = 7}).ok());
  });
  const auto keys = leases_.keys();
  ASSERT_EQ(keys.at(7).size(), 2u);
  options_.index_changes_max = 0;
  Open();
  EXPECT_EQ(leases_.keys(), keys);
  for (int i = 0; i < 30; ++i) Put("any", "x");
  WriteIndex();
  Open();
  EXPECT_TRUE(ReadKeysOnly());
  EXPECT_EQ(leases_.keys(), keys);
}

TEST_F(IndexLoadTest, ValuesComeIntoMemoryAfterwards) {
  const std::string content = Content();
  Open();
  const auto prefetch = store_->NewValuePrefetch();
  ASSERT_NE(prefetch, nullptr);
  const auto more = prefetch->Step();
  ASSERT_TRUE(more.ok()) << more.status();
  EXPECT_FALSE(*more);
  EXPECT_EQ(store_->stats().evicted_values, 0u);
  EXPECT_EQ(store_->NewValuePrefetch(), nullptr);
  EXPECT_EQ(Content(), content);
}

TEST_F(IndexLoadTest, WhatReadsBringInIsDroppedAgain) {
  options_.resident_bytes_max = 0;
  Open();
  while (store_->GiveBack(1000)) {
  }
  const auto read = [&] {
    for (int i = 10; i < 50; ++i) {
      base::Reply kvs;
      ASSERT_TRUE(store_->Range({.key = "key" + std::to_string(i)}, &kvs).ok());
    }
  };
  read();
  read();
  EXPECT_LT(store_->stats().resident_bytes, 1000u);
}

TEST_F(IndexLoadTest, PrefetchStopsWhereMemoryEnds) {
  options_.resident_bytes_max = 2000;
  Open();
  const auto prefetch = store_->NewValuePrefetch();
  ASSERT_TRUE(prefetch->Step().ok());
  EXPECT_LE(store_->stats().resident_bytes, 2000u + 32 * 130);
  EXPECT_GT(store_->stats().evicted_values, 0u);
}

}  // namespace
}  // namespace etcdd::mvcc
