// Short requests that take much memory when they are applied: they wait, or they are refused.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/apply/auth_requests.h"
#include "server/base/api_error.h"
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
  static Txn KeepsDeletedValue() {
    Txn txn = Deletes(0, 1);
    txn.mutable_success(0)->mutable_request_delete_range()->set_range_end(std::string(1, '\0'));
    txn.MergeFrom(KeepValues(1));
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
    for (const MemoryPart& part : member_.server->memory().Parts()) {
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
  EXPECT_GT(member_.server->memory().Reconcile(0, [] { return 0; }),
            Part("index") + Part("leases") + 400'000);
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

// More keys than a glance takes in, behind short ones and beside long ones.
TEST_F(WriteCostsTest, ALongDeletionCountsWithItsOwnKeys) {
  StartWithFreeBytes(10'000'000);
  for (int i = 0; i < 30'000; i += 10'000) ASSERT_TRUE(member_.Txn(Puts(i, 10'000, 0)).ok());
  for (int i = 30'000; i < 30'400; i += 100) {
    ASSERT_TRUE(member_.Txn(Puts(i, 100, 0, 10'000)).ok());
  }
  EXPECT_TRUE(Refused(member_.Txn(Deletes(0, 30'400)), "delete 30400 keys at once"));
  EXPECT_TRUE(member_.Txn(Deletes(0, 30'000)).ok());
}

TEST_F(WriteCostsTest, DeletionsThatOverlapCountTheirKeysOnce) {
  StartWithFreeBytes(700'000);
  ASSERT_TRUE(member_.Txn(Puts(0, 4000, 0)).ok());
  Txn txn = Deletes(500, 2000);
  for (const Txn& more : {Deletes(0, 1500), Deletes(100, 200), Deletes(3000, 4000)}) {
    txn.MergeFrom(more);
  }
  EXPECT_TRUE(Refused(member_.Txn(txn), "delete 3000 keys at once"));
  txn.mutable_success()->RemoveLast();
  EXPECT_TRUE(member_.Txn(txn).ok());
}

// 1000 tiny pairs and 30 of 100 KB, of which a reply holds ten. With their values in memory or not.
class ReplyCostsTest : public WriteCostsTest, public ::testing::WithParamInterface<bool> {
 protected:
  static constexpr int kLarge = 1000;
  static constexpr int kEnd = 1030;

  void SetUp() override {
    member_.options.memory.reply_bytes_max = 1 << 20;
    if (!GetParam()) member_.options.store.resident_bytes_max = 0;
    ASSERT_TRUE(member_.Start().ok());
    ASSERT_TRUE(member_.Txn(Puts(0, kLarge, 0)).ok());
    for (int i = kLarge; i < kEnd; ++i) {
      ASSERT_TRUE(member_.Put(Key(i), std::string(100'000, 'v')).ok());
    }
  }
  static etcdserverpb::RangeRequest* AddList(int first, int end, Txn* txn) {
    auto* range = txn->add_success()->mutable_request_range();
    range->set_key(Key(first));
    range->set_range_end(Key(end));
    return range;
  }
  static Txn DeletesWithPairs(int first, int end) {
    Txn txn = Deletes(first, end);
    txn.mutable_success(0)->mutable_request_delete_range()->set_prev_kv(true);
    return txn;
  }
  Outcome DeleteRangeWithPairs(int first, int end) {
    Outcome outcome;
    member_.server->writes().DeleteRange(
        DeletesWithPairs(first, end).success(0).request_delete_range().SerializeAsString(),
        [&outcome](absl::Status status, std::string reply) {
          outcome = {true, std::move(status), std::move(reply)};
        });
    member_.Run();
    return outcome;
  }
  void EnableAuth() {
    const auto send = [this](apply::AuthRequestKind kind, const google::protobuf::Message& body) {
      MemberCore& core = *member_.server;
      core.Propose(apply::ToRequestKind(kind), body.SerializeAsString(),
                   [](const absl::Status& status, const base::Reply&) {
                     EXPECT_TRUE(status.ok()) << status;
                   });
      member_.Run();
    };
    etcdserverpb::AuthUserAddRequest user;
    user.set_name("root");
    user.mutable_options()->set_no_password(true);
    send(apply::AuthRequestKind::kUserAdd, user);
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    send(apply::AuthRequestKind::kUserGrantRole, grant);
    send(apply::AuthRequestKind::kEnable, etcdserverpb::AuthEnableRequest());
  }
  void ExpectNothingChanged(const Txn& txn) {
    const int64_t before = member_.server->store().revision();
    const Outcome outcome = member_.Txn(txn);
    EXPECT_TRUE(Refused(outcome, "nothing is changed")) << outcome.status;
    EXPECT_EQ(member_.server->store().revision(), before);
  }
};
INSTANTIATE_TEST_SUITE_P(InMemory, ReplyCostsTest, ::testing::Bool());

TEST_P(ReplyCostsTest, AShortReplyPassesBesideLongValues) {
  Txn txn = Puts(kEnd, 1, 0);
  AddList(0, kLarge, &txn);
  EXPECT_TRUE(member_.Txn(txn).ok());
  etcdserverpb::DeleteRangeResponse deleted;
  ASSERT_TRUE(deleted.ParseFromString(DeleteRangeWithPairs(0, kLarge).reply));
  EXPECT_EQ(deleted.prev_kvs_size(), kLarge);
}

TEST_P(ReplyCostsTest, WhatTheReplyLeavesOutDoesNotCount) {
  Txn filtered = Puts(kEnd, 1, 0);
  AddList(0, kEnd, &filtered)->set_max_mod_revision(3);
  EXPECT_TRUE(member_.Txn(filtered).ok());

  Txn other_branch = Puts(kEnd, 1, 0);
  *other_branch.mutable_failure() = DeletesWithPairs(0, kEnd).success();
  EXPECT_TRUE(member_.Txn(other_branch).ok());

  Txn deleted_first = Deletes(0, kEnd);
  AddList(0, kEnd, &deleted_first);
  EXPECT_TRUE(member_.Txn(deleted_first).ok());
}

TEST_P(ReplyCostsTest, ALongReplyIsRefusedBesideShortValues) {
  ExpectNothingChanged(DeletesWithPairs(kLarge, kEnd));
  EXPECT_TRUE(Refused(DeleteRangeWithPairs(kLarge, kEnd), "nothing is changed"));

  Txn puts = Puts(kLarge, kEnd - kLarge, 0);
  for (auto& op : *puts.mutable_success()) op.mutable_request_put()->set_prev_kv(true);
  ExpectNothingChanged(puts);

  Txn gets = Puts(kEnd, 1, 0);
  for (int i = kLarge; i < kEnd; ++i) AddList(i, i, &gets)->clear_range_end();
  ExpectNothingChanged(gets);

  Txn past = Puts(kEnd, 1, 0);
  AddList(kLarge, kEnd, &past)->set_revision(member_.server->store().revision());
  ASSERT_TRUE(member_.Txn(Deletes(kLarge, kEnd)).ok());
  ExpectNothingChanged(past);
}

// The short put is refused at apply, the others before they are proposed.
TEST_P(ReplyCostsTest, AnAlarmIsReportedBeforeAMissingPermission) {
  using base::ErrorId;
  Txn past = Puts(kEnd, 1, 0);
  AddList(0, 1, &past)->set_revision(member_.server->store().revision());
  EnableAuth();
  const auto expect = [&](ErrorId for_puts, ErrorId for_deletes) {
    EXPECT_EQ(member_.Txn(Puts(kEnd, 1, 0)).status, base::ApiError(for_puts));
    EXPECT_EQ(member_.Txn(past).status, base::ApiError(for_puts));
    EXPECT_EQ(member_.Txn(KeepsDeletedValue()).status, base::ApiError(for_puts));
    EXPECT_EQ(member_.Txn(DeletesWithPairs(kLarge, kEnd)).status, base::ApiError(for_deletes));
    EXPECT_EQ(DeleteRangeWithPairs(kLarge, kEnd).status, base::ApiError(for_deletes));
  };
  expect(ErrorId::kUserEmpty, ErrorId::kUserEmpty);
  ASSERT_TRUE(member_.Alarm(etcdserverpb::AlarmRequest::ACTIVATE, etcdserverpb::NOSPACE).ok());
  expect(ErrorId::kNoSpace, ErrorId::kUserEmpty);
  ASSERT_TRUE(member_.Alarm(etcdserverpb::AlarmRequest::ACTIVATE, etcdserverpb::CORRUPT).ok());
  expect(ErrorId::kCorrupt, ErrorId::kCorrupt);
}

TEST_F(WriteCostsTest, AnAlarmIsReportedBeforeAMissingKey) {
  ASSERT_TRUE(member_.Start().ok());
  ASSERT_TRUE(member_.Put(Key(0), "v").ok());
  EXPECT_EQ(member_.Txn(KeepsDeletedValue()).status, base::ApiError(base::ErrorId::kKeyNotFound));
  ASSERT_TRUE(member_.Alarm(etcdserverpb::AlarmRequest::ACTIVATE, etcdserverpb::NOSPACE).ok());
  EXPECT_EQ(member_.Txn(KeepsDeletedValue()).status, base::ApiError(base::ErrorId::kNoSpace));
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
