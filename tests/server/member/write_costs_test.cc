// Short requests that take much memory when they are applied: they wait, or they are refused.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

class WriteCostsTest : public ::testing::Test {
 protected:
  using Txn = etcdserverpb::TxnRequest;
  static constexpr int64_t kLease = 7;
  static constexpr uint64_t kLimitBytes = uint64_t{200} << 20;

  static std::string Key(int number, size_t length = 0) {
    std::string key = absl::StrCat("k", 100'000 + number);
    if (length > key.size()) key.resize(length, '.');
    return key;
  }
  static Txn Puts(int first, int count, int64_t lease, size_t key_length = 0) {
    Txn txn;
    for (int i = first; i < first + count; ++i) {
      auto* put = txn.add_success()->mutable_request_put();
      put->set_key(Key(i, key_length));
      put->set_lease(lease);
    }
    return txn;
  }
  static Txn KeepValues(int count) {
    Txn txn = Puts(0, count, 0);
    for (auto& op : *txn.mutable_success()) op.mutable_request_put()->set_ignore_value(true);
    return txn;
  }
  static Txn Deletes(int first, int end) {
    Txn txn;
    auto* range = txn.add_success()->mutable_request_delete_range();
    range->set_key(Key(first));
    range->set_range_end(Key(end));
    return txn;
  }
  static bool Refused(const Outcome& outcome, const char* text) {
    return absl::IsResourceExhausted(outcome.status) &&
           absl::StrContains(outcome.status.message(), text);
  }
  void StartWithFreeBytes(uint64_t bytes) {
    member_.options.memory = DivideMemory(kLimitBytes);
    member_.process_bytes = [bytes] { return UsableBytes(kLimitBytes) - bytes; };
    ASSERT_TRUE(member_.Start().ok());
  }
  void StartWithLease(uint64_t index_bytes_max) {
    member_.options.memory.index_bytes_max = index_bytes_max;
    ASSERT_TRUE(member_.Start().ok());
    ASSERT_TRUE(member_.LeaseGrant(kLease, 1000).ok());
  }
  uint64_t Part(std::string_view name) const {
    for (const EtcdServer::MemoryPart& part : member_.server->MemoryParts()) {
      if (part.name == name) return part.bytes;
    }
    return 0;
  }

  MemberFixture member_;
};

TEST_F(WriteCostsTest, ABatchEndsWhenItHasWrittenMuch) {
  member_.options.memory.apply_bytes_max = 25'000;
  ASSERT_TRUE(member_.Start().ok());
  ASSERT_TRUE(member_.Put(Key(0), std::string(10'000, 'v')).ok());
  const int64_t before = member_.server->store().revision();
  const Txn txn = KeepValues(1);
  std::vector<int64_t> written;  // revisions, at each answer
  for (int i = 0; i < 7; ++i) {
    member_.server->writes().Txn(txn, txn.SerializeAsString(),
                                 [&](const absl::Status& status, const base::Reply&) {
                                   EXPECT_TRUE(status.ok()) << status;
                                   written.push_back(member_.server->store().revision() - before);
                                 });
  }
  member_.Run();
  EXPECT_EQ(written, (std::vector<int64_t>{3, 3, 3, 6, 6, 6, 7}));
}

TEST_F(WriteCostsTest, OldValuesAreReadLaterWhenRepliesHoldTooMuch) {
  member_.options.memory.replies_bytes_max = 15'000;
  member_.options.memory.reply_bytes_max = 15'000;
  ASSERT_TRUE(member_.Start().ok());
  const std::string value(10'000, 'v');
  ASSERT_TRUE(member_.Put(Key(0), value).ok());
  ASSERT_TRUE(member_.Put(Key(1), "short").ok());
  Txn long_put = KeepValues(1);
  long_put.mutable_success(0)->mutable_request_put()->set_prev_kv(true);
  Txn long_get = Puts(2, 1, 0);
  long_get.add_success()->mutable_request_range()->set_key(Key(0));
  Txn short_put = Puts(1, 1, 0);
  short_put.mutable_success(0)->mutable_request_put()->set_prev_kv(true);

  member_.reader.held = true;
  const OutcomePointer first = member_.TxnLater(long_put);
  const std::vector<OutcomePointer> later{member_.TxnLater(long_put), member_.TxnLater(long_get)};
  const OutcomePointer small = member_.TxnLater(short_put);
  member_.Run();
  EXPECT_TRUE(first->ok() && small->ok());
  EXPECT_FALSE(later[0]->done || later[1]->done);
  member_.reader.Release();
  member_.clock.AdvanceBy(absl::Seconds(1));
  for (const OutcomePointer& each : later) {
    EXPECT_TRUE(each->ok() && absl::StrContains(each->reply, value)) << each->status;
  }
}

TEST_F(WriteCostsTest, KeptValuesCountAsPartOfTheirTxn) {
  member_.options.memory.request_bytes_max = 45'000;
  member_.options.store.resident_bytes_max = 0;
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(member_.Put(Key(i), std::string(10'000, 'v')).ok());
  ASSERT_GT(member_.server->store().stats().evicted_values, 0U);
  Txn nested;
  *nested.add_failure()->mutable_request_txn() = KeepValues(5);
  EXPECT_TRUE(Refused(member_.Txn(nested), "has memory for 45000"));
  Txn either = KeepValues(4);
  *either.mutable_failure() = either.success();
  EXPECT_TRUE(member_.Txn(either).ok());
}

TEST_F(WriteCostsTest, ALeaseTakesOnlyAsManyKeysAsCanBeDeleted) {
  StartWithLease(2'000'000);
  ASSERT_TRUE(member_.Txn(Puts(0, 10'000, 0)).ok());
  int attached = 0;
  Outcome last;
  while (attached < 10'000 && (last = member_.Txn(Puts(attached, 100, kLease))).ok()) {
    attached += 100;
  }
  EXPECT_GT(attached, 2000);
  EXPECT_LT(attached * 300, 2'000'000);
  EXPECT_TRUE(Refused(last, "keys of the largest lease")) << last.status;
  EXPECT_TRUE(member_.Txn(Puts(0, 100, kLease)).ok()) << "these are attached already";

  ASSERT_TRUE(member_.LeaseRevoke(kLease).ok());
  EXPECT_LT(Part("leases"), 100U);
  ASSERT_TRUE(member_.LeaseGrant(kLease, 1000).ok());
  EXPECT_TRUE(member_.Txn(Puts(attached, 100, kLease)).ok());
}

TEST_F(WriteCostsTest, KeysOnTheirWayToALeaseCount) {
  StartWithLease(2'000'000);
  std::vector<OutcomePointer> outcomes(100);
  int first = 0;
  for (OutcomePointer& outcome : outcomes) {
    outcome = member_.TxnLater(Puts(first, 100, kLease));
    first += 100;
  }
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(outcomes[20]->ok());
  EXPECT_TRUE(Refused(*outcomes.back(), "on their way to leases")) << outcomes.back()->status;
  EXPECT_FALSE(member_.server->alarms().Active(apply::kAlarmNoSpace));
}

TEST_F(WriteCostsTest, ALeaseCountsWithItsCopiesOfKeys) {
  StartWithLease(UINT64_MAX);
  ASSERT_TRUE(member_.Txn(Puts(0, 1000, kLease, 400)).ok());
  member_.clock.AdvanceBy(kHousekeepingInterval);
  EXPECT_GT(Part("leases"), 400'000U);
  EXPECT_LT(Part("leases"), 600'000U);
  EXPECT_GT(member_.server->bytes_beside_index(), Part("leases") + 400'000);
}

TEST_F(WriteCostsTest, ADeletionCountsWithTheLengthOfItsKeys) {
  StartWithFreeBytes(1'000'000);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(member_.Put(Key(i, 10'000), "").ok());
  ASSERT_TRUE(member_.Txn(Puts(100, 2000, 0)).ok());
  EXPECT_TRUE(Refused(member_.Txn(Deletes(0, 100)), "delete 100 keys at once"));
  EXPECT_TRUE(member_.Txn(Deletes(100, 2100)).ok());
}

TEST_F(WriteCostsTest, DeletionsDoNotCountOnTheSameFreeMemory) {
  StartWithFreeBytes(700'000);
  ASSERT_TRUE(member_.Txn(Puts(0, 4000, 0)).ok());
  const OutcomePointer first = member_.TxnLater(Deletes(0, 2000));
  EXPECT_TRUE(Refused(member_.Txn(Deletes(2000, 4000)), "delete 2000 keys at once"));
  EXPECT_TRUE(first->ok());
  EXPECT_TRUE(member_.Txn(Deletes(2000, 4000)).ok());
}

// The index cannot count a long range while another deletion has changed it.
TEST_F(WriteCostsTest, ADeletionBehindALongOneIsChecked) {
  StartWithFreeBytes(9'000'000);
  for (int i = 0; i < 60'000; i += 10'000) ASSERT_TRUE(member_.Txn(Puts(i, 10'000, 0)).ok());
  member_.reader.held = true;
  const OutcomePointer first = member_.TxnLater(Deletes(0, 20'000));
  member_.Run();
  ASSERT_FALSE(first->done);
  EXPECT_TRUE(Refused(member_.Txn(Deletes(20'000, 60'000)), "delete 40000 keys at once"));
  member_.reader.Release();
  member_.Run();
  EXPECT_TRUE(first->ok());
}

}  // namespace
}  // namespace etcdd::server
