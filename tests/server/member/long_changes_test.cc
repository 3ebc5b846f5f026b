// Entries that change many keys and are suspended, and the requests of others beside them.

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/store/hash_kv.h"
#include "server/images/image_transfer.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

constexpr int kKeys = 1000;

class LongChangesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    member_.options.changes_at_once_max = 10;
    member_.options.store.sweeps_max = 0;
    ASSERT_TRUE(member_.Start().ok());
    ASSERT_TRUE(member_.LeaseGrant(7, 1000).ok());
    etcdserverpb::TxnRequest txn;
    for (int i = 0; i < kKeys; ++i) {
      auto* put = txn.add_success()->mutable_request_put();
      put->set_key(Key(i));
      put->set_lease(7);
    }
    ASSERT_TRUE(member_.Txn(txn).ok());
  }

  static std::string Key(int number) { return absl::StrCat("k", 10000 + number); }
  OutcomePointer DeleteAll() {
    etcdserverpb::TxnRequest txn;
    auto* range = txn.add_success()->mutable_request_delete_range();
    range->set_key("k");
    range->set_range_end("l");
    txn.add_success()->mutable_request_put()->set_key("after");
    return member_.TxnLater(txn);
  }
  int64_t Deleted(const Outcome& outcome) {
    etcdserverpb::TxnResponse reply;
    EXPECT_TRUE(outcome.ok() && reply.ParseFromString(outcome.reply)) << outcome.status;
    return reply.responses(0).response_delete_range().deleted();
  }

  MemberFixture member_;
};

TEST_F(LongChangesTest, ReadsGoOnAndWritesWait) {
  const int64_t revision = member_.server->store().revision();
  member_.reader.held = true;  // what writes the batch
  const OutcomePointer deleted = DeleteAll();
  const OutcomePointer behind = member_.PutLater("behind", "1");
  member_.Run();
  EXPECT_FALSE(deleted->done || behind->done);
  EXPECT_EQ(member_.server->store().revision(), revision);
  EXPECT_EQ(member_.Get(Key(5)), "");
  member_.reader.Release();
  member_.Run();
  EXPECT_EQ(Deleted(*deleted), kKeys);
  EXPECT_TRUE(behind->ok());
  EXPECT_EQ(member_.server->store().revision(), revision + 2);
  EXPECT_EQ(member_.Get(Key(5)), std::nullopt);
  EXPECT_EQ(member_.Get("after"), "");
}

TEST_F(LongChangesTest, CompactionEndsThoughLongChangesFollowEachOtherWithoutAGap) {
  constexpr int kChanges = 10;
  const mvcc::Store& store = member_.server->store();
  const int64_t revision = store.revision();
  etcdserverpb::CompactionRequest compact;
  compact.set_revision(revision);
  compact.set_physical(true);
  int64_t ended_at = 0;
  member_.server->maintenance().Compact(
      compact.SerializeAsString(),
      [&](const absl::Status&, const base::Reply&) { ended_at = store.revision(); });
  for (int i = 0; i < kChanges; ++i) {
    etcdserverpb::TxnRequest txn;
    auto* range = txn.add_success()->mutable_request_delete_range();
    range->set_key(Key(i * kKeys / kChanges));
    range->set_range_end(Key((i + 1) * kKeys / kChanges));
    member_.TxnLater(txn);
  }
  member_.Run();
  EXPECT_EQ(store.revision(), revision + kChanges);
  EXPECT_GT(ended_at, revision);
  EXPECT_LT(ended_at, revision + kChanges);
}

TEST_F(LongChangesTest, ARevokedLeaseTakesItsKeysWithIt) {
  EXPECT_TRUE(member_.LeaseRevoke(7).ok());
  EXPECT_EQ(member_.server->store().stats().keys, 0u);
  EXPECT_TRUE(member_.server->leases().List().empty());
}

TEST_F(LongChangesTest, ALeaseIsListedAndRenewedAsLongAsItsKeysAreThere) {
  Leases& leases = member_.server->leases();
  bool revoked = false;
  leases.Revoke(7, [&](absl::Status status, const base::Reply&) { revoked = status.ok(); });
  int turns = 0;
  std::function<void()> others = [&] {
    const bool there = member_.server->store().NewReadTxn().Lookup(Key(0), false)->state.exists;
    EXPECT_EQ(leases.List().size(), there ? 1u : 0u) << "turn " << turns;
    leases.Renew(7, [there](const absl::Status&, int64_t ttl) { EXPECT_EQ(ttl > 0, there); });
    ++turns;
    if (!revoked) member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_GE(turns, kKeys / 256);
}

// TimeToLive lists these keys, and permissions on the lease go by them.
TEST_F(LongChangesTest, TheKeysOfALeaseChangeWithTheRevision) {
  const int64_t revision = member_.server->store().revision();
  const lease::Lessor& lessor = member_.server->lessor();
  const std::vector<std::string> before = *lessor.Keys(7);
  etcdserverpb::TxnRequest txn;
  auto* put = txn.add_success()->mutable_request_put();
  put->set_key("added");
  put->set_lease(7);
  auto* range = txn.add_success()->mutable_request_delete_range();
  range->set_key(Key(1));
  range->set_range_end("l");
  const OutcomePointer changed = member_.TxnLater(txn);
  const std::vector<std::string> after = {"added", Key(0)};
  int turns = 0;
  std::function<void()> others = [&] {
    const bool is_before = member_.server->store().revision() == revision;
    EXPECT_TRUE(*lessor.Keys(7) == (is_before ? before : after)) << "turn " << turns;
    ++turns;
    if (!changed->done) member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_TRUE(changed->ok());
  EXPECT_GE(turns, kKeys / 256);
}

// Hashes, backups and images are made from such views.
TEST_F(LongChangesTest, ViewsOfTheBackendAndTheCountOfKeysChangeWithTheRevision) {
  const mvcc::Store& store = member_.server->store();
  const int64_t revision = store.revision();
  const uint32_t hash = *mvcc::HashBackend(*member_.backend->NewView());
  const OutcomePointer deleted = DeleteAll();
  int turns_behind_the_write = 0;
  std::function<void()> others = [&] {
    const bool before = store.revision() == revision;
    EXPECT_EQ(*mvcc::HashBackend(*store.backend()->NewView()) == hash, before);
    EXPECT_EQ(store.stats().keys, before ? kKeys : 1u);
    EXPECT_EQ(ImageOf(store.backend())->index, member_.server->applied_index());
    member_.server->CheckInvariants();
    if (before && *mvcc::HashBackend(*member_.backend->NewView()) != hash) ++turns_behind_the_write;
    if (!deleted->done) member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_GT(turns_behind_the_write, 0);
}

TEST_F(LongChangesTest, OthersHaveTheirTurnsMeanwhile) {
  bool revoked = false;
  member_.server->leases().Revoke(
      7, [&](absl::Status status, const base::Reply&) { revoked = status.ok(); });
  int turns = 0;
  int gets = 0;
  std::function<void()> others = [&] {
    if (revoked) return;
    ++turns;
    apply::RangeView range;
    range.key = "k10999";  // the last one to go
    member_.server->reads().Range(range, [&](const absl::Status& status, const base::Reply&) {
      if (status.ok() && !revoked) ++gets;
    });
    member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_TRUE(revoked);
  EXPECT_GE(turns, kKeys / 256);
  EXPECT_GE(gets, turns - 5);
}

TEST_F(LongChangesTest, KeptValuesAreWrittenInTurnsAndShowTogether) {
  const std::string value(600'000, 'v');
  etcdserverpb::TxnRequest txn;
  for (int i = 0; i < 8; ++i) {
    ASSERT_TRUE(member_.Put(Key(i), value).ok());
    auto* put = txn.add_success()->mutable_request_put();
    put->set_key(Key(i));
    put->set_ignore_value(true);
  }
  const mvcc::Store& store = member_.server->store();
  const int64_t before = store.revision();
  const OutcomePointer written = member_.TxnLater(txn);
  int turns = 0;
  std::function<void()> others = [&] {
    if (written->done) return;
    if (store.batch_open()) {
      ++turns;
      EXPECT_EQ(store.NewReadTxn().Lookup(Key(0), false)->state.version, 2);
    }
    member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_GE(turns, 7);
  EXPECT_EQ(store.revision(), before + 1);
  EXPECT_TRUE(member_.Get(Key(7)) == value);
}

TEST_F(LongChangesTest, ManyLongPutsAreAppliedInSeveralTurns) {
  const std::string value(600'000, 'v');
  OutcomePointer last;
  for (int i = 0; i < 8; ++i) last = member_.PutLater(Key(i), value);
  std::set<int64_t> seen;
  std::function<void()> others = [&] {
    seen.insert(member_.server->store().revision());
    if (!last->done) member_.server->strand().Post(others);
  };
  member_.server->strand().Post(others);
  member_.Run();
  EXPECT_GE(seen.size(), 4u);
}

// The entry is in the log: the next start makes the change that this one has begun.
TEST_F(LongChangesTest, ACrashInTheMiddleLosesNothing) {
  member_.reader.held = true;
  const OutcomePointer deleted = DeleteAll();
  member_.Run();
  EXPECT_FALSE(deleted->done);
  member_.Crash();
  member_.reader.waiting.clear();
  member_.reader.held = false;
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_EQ(member_.Get(Key(5)), std::nullopt);
  EXPECT_EQ(member_.Get("after"), "");
  EXPECT_EQ(member_.server->store().stats().keys, 1u);
}

// What a compaction writes at its end describes the whole store, and must not run ahead of it.
TEST_F(LongChangesTest, ACompactionEndsBehindIt) {
  ASSERT_TRUE(member_.Put(Key(0), "new").ok());
  const int64_t revision = member_.server->store().revision();
  member_.reader.held = true;
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(revision);
  member_.server->maintenance().Compact(compaction.SerializeAsString(),
                                        [](absl::Status, const base::Reply&) {});
  const OutcomePointer deleted = DeleteAll();
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_FALSE(deleted->done);
  EXPECT_LT(member_.server->store().finished_compact_revision(), revision);
  member_.Crash();
  member_.reader.waiting.clear();
  member_.reader.held = false;
  ASSERT_TRUE(member_.Start().ok());
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(member_.server->store().finished_compact_revision(), revision);
  EXPECT_EQ(member_.server->store().stats().keys, 1u);
}

TEST_F(LongChangesTest, AMemberCanStopInTheMiddle) {
  member_.reader.held = true;
  const OutcomePointer deleted = DeleteAll();
  member_.Run();
  member_.Stop();
  EXPECT_TRUE(deleted->done);
  EXPECT_FALSE(deleted->status.ok());
  member_.reader.waiting.clear();
}

}  // namespace
}  // namespace etcdd::server
