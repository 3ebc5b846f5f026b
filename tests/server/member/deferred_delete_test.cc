// Deletions that the store sweeps, and the requests that are applied meanwhile.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/store/hash_kv.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

constexpr int kKeys = 1000;
constexpr int64_t kLease = 7;

std::string Key(int number) { return absl::StrCat("k", 10000 + number); }

void Load(MemberFixture& member, uint32_t sweeps_max) {
  member.options.changes_at_once_max = 10;
  member.options.store.sweeps_max = sweeps_max;
  member.options.store.sweep_step_keys_max = 2;
  ASSERT_TRUE(member.Start().ok());
  ASSERT_TRUE(member.LeaseGrant(kLease, 1000).ok());
  etcdserverpb::TxnRequest txn;
  for (int i = 0; i < kKeys; ++i) {
    auto* put = txn.add_success()->mutable_request_put();
    put->set_key(Key(i));
    put->set_value("old");
    put->set_lease(kLease);
  }
  ASSERT_TRUE(member.Txn(txn).ok());
}

OutcomePointer DeleteLater(MemberFixture& member, int begin, int end) {
  etcdserverpb::TxnRequest txn;
  auto* range = txn.add_success()->mutable_request_delete_range();
  range->set_key(Key(begin));
  range->set_range_end(Key(end));
  range->set_prev_kv(true);
  txn.add_success()->mutable_request_put()->set_key("after");
  return member.TxnLater(txn);
}

OutcomePointer RevokeLater(MemberFixture& member) {
  auto outcome = std::make_shared<Outcome>();
  member.server->leases().Revoke(kLease, [outcome](absl::Status status, const base::Reply&) {
    *outcome = {true, std::move(status), {}};
  });
  return outcome;
}

class SweepTest : public ::testing::Test {
 protected:
  void SetUp() override { Load(member_, /*sweeps_max=*/8); }

  const mvcc::Store& store() const { return member_.server->store(); }
  // Runs `look` in each turn until the request is answered.
  void WhileWaiting(const OutcomePointer& outcome, const std::function<void()>& look) {
    std::function<void()> turn = [&] {
      if (outcome->done) return;
      look();
      member_.server->strand().Post(turn);
    };
    member_.server->strand().Post(turn);
    member_.Run();
  }
  // The deletion has taken effect, and the worker does not write it.
  OutcomePointer HoldDeletion() {
    member_.reader.held = true;
    OutcomePointer revoked = RevokeLater(member_);
    member_.Run();
    EXPECT_TRUE(store().holds_writes());
    return revoked;
  }
  void Release() {
    member_.reader.Release();
    member_.Run();
    EXPECT_TRUE(store().settled());
  }

  MemberFixture member_;
};

TEST_F(SweepTest, APutIntoTheRangeIsAnsweredBeforeTheSweepArrives) {
  const OutcomePointer deleted = DeleteLater(member_, 0, kKeys);
  const OutcomePointer put = member_.PutLater(Key(kKeys - 1), "new", kLease);
  int turns = 0;
  WhileWaiting(deleted, [&] {
    if (!put->done || !store().is_sweeping()) return;
    ++turns;
    EXPECT_EQ(store().stats().keys, 2u);
    EXPECT_EQ(store().NewReadTxn().Lookup(Key(kKeys - 1), false)->state.version, 1);
    EXPECT_EQ(*member_.server->lessor().Keys(kLease), std::vector{Key(kKeys - 1)});
  });
  EXPECT_GT(turns, 100);
  etcdserverpb::TxnResponse reply;
  ASSERT_TRUE(deleted->ok() && reply.ParseFromString(deleted->reply));
  EXPECT_EQ(reply.responses(0).response_delete_range().deleted(), kKeys);
  EXPECT_EQ(reply.responses(0).response_delete_range().prev_kvs(kKeys - 1).value(), "old");
  EXPECT_EQ(member_.server->lessor().SizeOf(kLease).keys, 1u);
}

TEST_F(SweepTest, AMemberThatSuspendsItsDeletionsStoresTheSame) {
  MemberFixture other;
  Load(other, /*sweeps_max=*/0);
  for (MemberFixture* member : {&member_, &other}) {
    DeleteLater(*member, 0, 300);
    member->PutLater(Key(299), "1", kLease);
    DeleteLater(*member, 400, 600);
    member->PutLater(Key(599), "2");
    DeleteLater(*member, 200, 700);  // waits for both
    RevokeLater(*member);
    member->PutLater(Key(kKeys - 1), "3");
    member->Run();
  }
  EXPECT_EQ(store().revision(), 9);
  EXPECT_EQ(store().HashKv(0)->hash, other.server->store().HashKv(0)->hash);
  EXPECT_EQ(store().ProgressAt(0).inventory, other.server->store().ProgressAt(0).inventory);
}

TEST_F(SweepTest, WritesGoOnWhileTheWorkerWrites) {
  const OutcomePointer revoked = HoldDeletion();
  EXPECT_TRUE(member_.server->leases().List().empty());
  EXPECT_TRUE(member_.LeaseGrant(kLease, 1000).ok());
  EXPECT_TRUE(member_.Put(Key(5), "new", kLease).ok());
  EXPECT_EQ(member_.Get(Key(5)), "new");
  EXPECT_EQ(member_.Get(Key(6)), std::nullopt);
  EXPECT_FALSE(revoked->done);
  Release();
  EXPECT_TRUE(revoked->ok());
}

TEST_F(SweepTest, ACrashLosesNoAnsweredWrite) {
  HoldDeletion();
  ASSERT_TRUE(member_.Put(Key(5), "new").ok());
  ASSERT_TRUE(member_.backend->Flush().ok());
  member_.Crash();
  member_.reader.waiting.clear();
  member_.reader.held = false;
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_EQ(member_.Get(Key(5)), "new");
  EXPECT_EQ(store().stats().keys, 1u);
}

TEST_F(SweepTest, AHashHoldsAllThatWasAnswered) {
  HoldDeletion();
  ASSERT_TRUE(member_.Put("behind", "1").ok());
  std::optional<mvcc::HashKvResult> hash;
  member_.server->maintenance().HashKv(0, [&](const auto& result) { hash = *result; });
  member_.Run();
  Release();
  ASSERT_TRUE(hash.has_value());
  EXPECT_EQ(hash->revision, store().revision());
  EXPECT_EQ(hash->hash, store().HashKv(0)->hash);
}

TEST_F(SweepTest, ACompactionWaitsForTheWrite) {
  HoldDeletion();
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(store().revision());
  member_.server->maintenance().Compact(compaction.SerializeAsString(),
                                        [](const absl::Status&, const base::Reply&) {});
  member_.Run();
  EXPECT_EQ(store().compact_revision(), -1);
  Release();
  EXPECT_EQ(store().compact_revision(), store().revision());
}

TEST_F(SweepTest, WritesWaitOnceTooMuchIsHeld) {
  HoldDeletion();
  const std::string value(1 << 20, 'v');
  const uint64_t fitting = member_.options.memory.write_buffer_bytes / value.size();
  OutcomePointer last;
  for (uint64_t i = 0; i <= fitting; ++i) {
    last = member_.PutLater("long", value);
    member_.Run();
    EXPECT_EQ(last->done, i < fitting);
  }
  Release();
  EXPECT_TRUE(last->ok());
}

TEST_F(SweepTest, AStopAnswersThoseWhoWait) {
  const OutcomePointer revoked = HoldDeletion();
  absl::Status stored;
  member_.server->apply_loop().WhenStored([&](absl::Status status) { stored = std::move(status); });
  member_.Stop();
  EXPECT_TRUE(revoked->ok()) << "the log has it";
  EXPECT_FALSE(stored.ok());
  member_.reader.waiting.clear();
}

}  // namespace
}  // namespace etcdd::server
