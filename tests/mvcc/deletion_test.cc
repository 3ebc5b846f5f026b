// Deletions of many keys in one transaction.

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

using DeletionTest = StoreFixture;

// As the revocation of a lease does it. Each deletion has the sub revision after the one before.
TEST_F(DeletionTest, OfManyKeysByName) {
  std::vector<std::string> keys;
  for (int i = 0; i < 200; ++i) keys.push_back(absl::StrCat("k", 1000 + i));
  InTxn([&](WriteTxn& txn) {
    for (size_t i = 0; i < keys.size(); i += 2) EXPECT_TRUE(txn.Put(keys[i], "1").ok());
    EXPECT_TRUE(txn.Put("other", "1").ok());
  });
  InTxn([&](WriteTxn& txn) {
    EXPECT_EQ(txn.DeleteKeys(keys), 100);
    EXPECT_EQ(txn.DeleteKeys(keys), 0);
    EXPECT_EQ(txn.DeleteRange("a", kZeroByte), 1);
  });
  EXPECT_EQ(store_->stats().keys, 0u);
  store_->CheckInvariants();
  const auto has_deletion = [this](int64_t sub) {
    return store_->backend()->Get(Bucket::kKey, EncodeRevision({3, sub}, /*tombstone=*/true)).ok();
  };
  EXPECT_TRUE(has_deletion(0) && has_deletion(99) && has_deletion(100));
  EXPECT_FALSE(has_deletion(101));
}

// etcd loses this record (docs/reference/compatibility.md).
TEST_F(DeletionTest, AKeyThatIsPutAgainInTheSameRevisionSurvivesACompactionThere) {
  Put("k", "1");
  const int64_t revision = InTxn([](WriteTxn& txn) {
    txn.DeleteRange("a", kZeroByte);
    EXPECT_TRUE(txn.Put("k", "2").ok());
  });
  Compact(revision);
  EXPECT_TRUE(store_->backend()->Get(Bucket::kKey, EncodeRevision({revision, 1})).ok());
  EXPECT_EQ(store_->stats().keys, 1u);
}

}  // namespace
}  // namespace etcdd::mvcc
