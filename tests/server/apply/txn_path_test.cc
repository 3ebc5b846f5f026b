// Which branches a Txn takes, and how many keys are looked at to find out.

#include "server/apply/txn_path.h"

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/store/read_budget.h"
#include "mvcc/store/store.h"
#include "proto/rpc.pb.h"
#include "server/apply/compares.h"
#include "server/base/random.h"
#include "server/lease/lessor.h"
#include "tests/server/rpc/counting_backend.h"
#include "tests/support/fake_clock.h"

namespace etcdd::apply {
namespace {

using etcdserverpb::Compare;
using etcdserverpb::TxnRequest;

class TxnPathTest : public ::testing::Test {
 protected:
  void Put(const std::string& key, const std::string& value, int64_t lease = 0) {
    const auto batch = backend_->NewBatch();
    if (lease != 0 && !lessor_.Exists(lease)) {
      ASSERT_TRUE(lessor_.Grant(lease, 100, *batch).ok());
    }
    store_->BeginBatch(batch.get());
    mvcc::WriteTxn txn = store_->NewWriteTxn();
    ASSERT_TRUE(txn.Put(key, value, {.lease = lease}).ok());
    txn.End();
    ASSERT_TRUE(backend_->Write(*batch).ok());
    store_->FinishBatch();
  }
  void Fill(int keys) {
    for (int i = 0; i < keys; ++i) Put(absl::StrCat("k", 10000 + i), "v");
  }
  static Compare* AddCompare(TxnRequest* request, const std::string& key, const std::string& end) {
    Compare* const compare = request->add_compare();
    compare->set_key(key);
    compare->set_range_end(end);
    return compare;
  }
  TxnPath Decide(const TxnRequest& request) {
    const auto path = DecidePath(request, store_->NewReadTxn());
    EXPECT_TRUE(path.ok()) << path.status();
    return path.value_or(TxnPath());
  }
  // How many keys that looks at, about.
  int64_t KeysLookedAt(const TxnRequest& request) {
    mvcc::ReadBudget memory({.nanoseconds = int64_t{1} << 60});
    EXPECT_TRUE(DecidePath(request, store_->NewReadTxn().Within(&memory)).ok());
    return memory.spent() / mvcc::kKeyNanoseconds;
  }

  std::shared_ptr<server::CountingBackend> backend_ = std::make_shared<server::CountingBackend>();
  testing::FakeClock clock_;
  lease::Lessor lessor_{clock_, {}};
  std::unique_ptr<mvcc::Store> store_ = *mvcc::Store::Open(backend_, &lessor_);
};

TEST_F(TxnPathTest, ManyComparesLookAtEachKeyOnce) {
  constexpr int kKeys = 3000;
  Fill(kKeys);
  TxnRequest request;
  for (int i = 0; i < 128; ++i) {
    Compare* const compare = AddCompare(&request, absl::StrCat("k", 10000 + i), "l");
    compare->set_target(Compare::MOD);
    compare->set_result(Compare::GREATER);
    compare->set_mod_revision(1);
  }
  EXPECT_EQ(Decide(request), TxnPath({true}));
  EXPECT_GE(KeysLookedAt(request), kKeys);
  EXPECT_LE(KeysLookedAt(request), kKeys + 10);
  // So do those of nested Txns.
  TxnRequest outer = request;
  for (int i = 0; i < 10; ++i) *outer.add_success()->mutable_request_txn() = request;
  EXPECT_EQ(Decide(outer), TxnPath(11, true));
  EXPECT_LE(KeysLookedAt(outer), kKeys + 10);
}

TEST_F(TxnPathTest, NothingIsLookedAtOnceThePathIsKnown) {
  Fill(3000);
  TxnRequest request;
  Compare* compare = AddCompare(&request, "k", "l");
  compare->set_target(Compare::MOD);
  compare->set_result(Compare::GREATER);
  compare->set_mod_revision(5);  // the first keys are older
  EXPECT_EQ(Decide(request), TxnPath({false}));
  EXPECT_LE(KeysLookedAt(request), 10);
  // All keys have a version: that there is one tells.
  compare->set_target(Compare::VERSION);
  compare->set_version(0);
  EXPECT_EQ(Decide(request), TxnPath({true}));
  EXPECT_LE(KeysLookedAt(request), 10);
  // A compare of one key is made first.
  compare->set_version(1);
  compare->set_result(Compare::EQUAL);
  request.add_compare()->set_key("k10000");
  EXPECT_EQ(Decide(request), TxnPath({false}));
  EXPECT_LE(KeysLookedAt(request), 10);
}

TEST_F(TxnPathTest, ValuesAreReadOnlyToBeCompared) {
  Put("a", std::string(100, 'v'), 7);
  Put("b", std::string(100, 'v'), 7);
  store_->SetResidentBytesMax(0);
  while (store_->GiveBack(10)) {
  }
  ASSERT_EQ(store_->stats().evicted_values, 2u);
  TxnRequest request;
  Compare* const compare = AddCompare(&request, "a", "c");
  compare->set_target(Compare::LEASE);
  compare->set_lease(7);
  request.add_compare()->CopyFrom(*compare);
  request.mutable_compare(1)->clear_range_end();
  backend_->reads = 0;
  EXPECT_EQ(Decide(request), TxnPath({true}));
  EXPECT_EQ(backend_->reads, 0);
  compare->set_target(Compare::VALUE);
  compare->set_value(std::string(100, 'v'));
  EXPECT_EQ(Decide(request), TxnPath({true}));
  EXPECT_GT(backend_->reads, 0);
}

// What each compare says by itself, key by key.
class SlowPath {
 public:
  explicit SlowPath(const mvcc::ReadTxn& txn) : txn_(txn) {}

  void Append(const TxnRequest& request, TxnPath* path) {
    bool succeeded = true;
    for (const Compare& compare : request.compare()) succeeded = succeeded && HoldsAll(compare);
    path->push_back(succeeded);
    for (const auto& op : succeeded ? request.success() : request.failure()) {
      if (op.has_request_txn()) Append(op.request_txn(), path);
    }
  }

 private:
  bool HoldsAll(const Compare& compare) {
    bool any = false;
    bool all = true;
    EXPECT_TRUE(txn_.ForEach(compare.key(), compare.range_end(), /*want_value=*/true,
                             [&](const mvcc::KeyState& state) {
                               any = true;
                               all = all && Holds(compare, state);
                               return true;
                             })
                    .ok());
    return any ? all : Holds(compare, mvcc::KeyState());
  }
  const mvcc::ReadTxn& txn_;
};

class RandomTxns {
 public:
  explicit RandomTxns(uint64_t seed) : random_(base::NewSeededRandom(seed)) {}

  int Below(int bound) { return static_cast<int>(random_->Next() % static_cast<uint64_t>(bound)); }
  std::string Key() { return std::string(1, static_cast<char>('a' + Below(12))); }
  TxnRequest Make(int depth) {
    TxnRequest request;
    for (int i = Below(4); i > 0; --i) AddCompare(&request);
    for (int i = depth > 0 ? Below(4) : 0; i > 0; --i) {
      auto* const op = Below(2) == 0 ? request.add_success() : request.add_failure();
      *op->mutable_request_txn() = Make(depth - 1);
    }
    return request;
  }

 private:
  void AddCompare(TxnRequest* request) {
    Compare* const compare = request->add_compare();
    compare->set_key(Key());
    const int end = Below(4);
    if (end == 0) compare->set_range_end(std::string(1, '\0'));
    if (end >= 2) compare->set_range_end(Key());
    compare->set_result(static_cast<Compare::CompareResult>(Below(5)));
    const int target = Below(6);
    const int number = Below(5);
    compare->set_target(static_cast<Compare::CompareTarget>(target));
    switch (Below(8) == 0 ? Below(5) : target) {
      case Compare::VERSION:
        return compare->set_version(number - 1);
      case Compare::CREATE:
        return compare->set_create_revision(int64_t{4} * number);
      case Compare::MOD:
        return compare->set_mod_revision(int64_t{4} * number);
      case Compare::VALUE:
        return compare->set_value(std::string(number, 'v'));
      default:
        return compare->set_lease(number);
    }
  }
  const std::unique_ptr<base::Random> random_;
};

TEST_F(TxnPathTest, RandomTxnsTakeThePathThatEachCompareSays) {
  RandomTxns random(1);
  int branches[2] = {};
  for (int round = 0; round < 200; ++round) {
    if (round % 10 == 0) {
      store_ = *mvcc::Store::Open(backend_ = std::make_shared<server::CountingBackend>(), &lessor_);
      for (int i = random.Below(25); i > 0; --i) {
        Put(random.Key(), std::string(random.Below(4), 'v'), random.Below(3));
      }
    }
    for (int i = 0; i < 20; ++i) {
      const TxnRequest request = random.Make(3);
      TxnPath expected;
      SlowPath(store_->NewReadTxn()).Append(request, &expected);
      ASSERT_EQ(Decide(request), expected) << request.DebugString();
      for (bool branch : expected) ++branches[branch ? 1 : 0];
    }
  }
  EXPECT_GT(branches[0], 1000);
  EXPECT_GT(branches[1], 1000);
}

}  // namespace
}  // namespace etcdd::apply
