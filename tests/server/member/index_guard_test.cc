// A member whose memory is full of keys takes no new ones, and does all else.

#include "server/member/admission/index_guard.h"

#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/apply/auth_requests.h"
#include "server/member/requests/users.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

using etcdserverpb::TxnRequest;

class IndexGuardTest : public ::testing::Test {
 protected:
  IndexGuardTest() { member_.options.memory.index_bytes_max = 40'000; }

  // Puts new keys until one is refused; how many there are.
  int Fill() {
    for (int i = 0; i < 10'000; ++i) {
      refused_ = member_.Put(absl::StrCat("key", i), "v").status;
      if (!refused_.ok()) return i;
      member_.clock.AdvanceBy(kHousekeepingInterval);
    }
    return 10'000;
  }
  static TxnRequest PutInTxn(const std::string& key) {
    TxnRequest txn;
    auto* put = txn.add_success()->mutable_request_put();
    put->set_key(key);
    put->set_value("w");
    return txn;
  }
  void DeleteManyKeys() {
    TxnRequest txn;
    auto* range = txn.add_success()->mutable_request_delete_range();
    range->set_key("key10");
    range->set_range_end("key11");
    ASSERT_TRUE(member_.Txn(txn).ok());
  }

  MemberFixture member_;
  absl::Status refused_;
};

TEST_F(IndexGuardTest, NewKeysAreRefusedAndNothingElse) {
  ASSERT_TRUE(member_.Start().ok());
  const int keys = Fill();
  ASSERT_GT(keys, 10);
  ASSERT_LT(keys, 10'000);
  EXPECT_EQ(refused_.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(absl::StrContains(refused_.message(), "of 40000 bytes")) << refused_;
  EXPECT_EQ(member_.Txn(PutInTxn("new")).status.code(), absl::StatusCode::kResourceExhausted);

  EXPECT_TRUE(member_.Put("key1", "new value").ok());
  EXPECT_TRUE(member_.Txn(PutInTxn("key2")).ok());
  EXPECT_EQ(member_.Get("key1"), "new value");
  EXPECT_TRUE(member_.server->alarms().List(apply::kAlarmNone).empty());

  // Deleted and compacted keys make room.
  for (int i = 0; i < keys / 2; ++i) ASSERT_TRUE(member_.Delete(absl::StrCat("key", i)).ok());
  ASSERT_TRUE(member_.Compact(member_.server->store().revision(), /*physical=*/true).ok());
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(member_.Put("new", "v").ok());
}

TEST_F(IndexGuardTest, OneWriteFollowsALargeDeletionSoThatOneCompactionFreesItsKeys) {
  member_.options.memory.index_bytes_max = 160'000;
  ASSERT_TRUE(member_.Start().ok());
  Fill();
  ASSERT_TRUE(member_.Delete("key0").ok());
  EXPECT_FALSE(member_.Put("new", "v").ok()) << "that deletion frees too little";
  DeleteManyKeys();
  EXPECT_FALSE(member_.Put(std::string(2500, 'k'), "v").ok());
  const OutcomePointer first = member_.PutLater("first", "v");
  const OutcomePointer concurrent = member_.TxnLater(PutInTxn("concurrent"));
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(first->ok()) << first->status;
  EXPECT_EQ(concurrent->status.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_FALSE(member_.Put("second", "v").ok());
  ASSERT_TRUE(member_.Compact(member_.server->store().revision(), /*physical=*/true).ok());
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_TRUE(member_.Put("second", "v").ok());
}

TEST_F(IndexGuardTest, ATxnThatWritesNothingIsNotTheWriteAfterADeletion) {
  member_.options.memory.index_bytes_max = 160'000;
  ASSERT_TRUE(member_.Start().ok());
  Fill();
  DeleteManyKeys();
  TxnRequest fails = PutInTxn("new");
  fails.add_compare()->set_key("key1");  // its version is not 0
  ASSERT_TRUE(member_.Txn(fails).ok());
  member_.clock.AdvanceBy(absl::Seconds(1));
  ASSERT_EQ(member_.Get("new"), std::nullopt);
  EXPECT_TRUE(member_.Put("new", "v").ok());
}

// Others may have more memory, and take in what this one cannot hold.
TEST_F(IndexGuardTest, AFullMemberStopsAllOthersFromWriting) {
  ASSERT_TRUE(member_.Start().ok());
  Fill();
  // History grows as well.
  for (int i = 0; i < 100'000; ++i) {
    if (!member_.Put(absl::StrCat("key", i % 10), "v").ok()) break;
    if (i % 100 == 0) member_.clock.AdvanceBy(kHousekeepingInterval);
  }
  EXPECT_TRUE(member_.server->alarms().Active(apply::kAlarmNoSpace));
  EXPECT_EQ(member_.Get("key1"), "v");
}

TEST_F(IndexGuardTest, LeasesAreRefusedBeforeKeys) {
  member_.options.memory.index_bytes_max = 160'000;
  ASSERT_TRUE(member_.Start().ok());
  int leases = 0;
  while (leases < 10'000 && member_.LeaseGrant(leases + 1, 600).ok()) {
    member_.clock.AdvanceBy(kHousekeepingInterval);
    ++leases;
  }
  EXPECT_NEAR(leases, 564, 3) << "90 % of the memory for keys, as in 1.1.0";
  const absl::Status refused = member_.LeaseGrant(10'001, 60).status;
  EXPECT_EQ(refused.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(refused.message(),
            "etcdserver: no memory for new leases and watches on this member; its log has the "
            "numbers; leases take the most: revoke unused ones (`etcdctl lease list`), or give the "
            "member more memory");
  EXPECT_TRUE(member_.Put("attached", "v", /*lease=*/1).ok());
  EXPECT_GT(Fill(), 10);
  EXPECT_TRUE(absl::StrContains(refused_.message(), absl::StrCat(leases, " leases"))) << refused_;
  EXPECT_TRUE(absl::StrContains(refused_.message(), "leases take the most")) << refused_;
  EXPECT_TRUE(member_.server->alarms().List(apply::kAlarmNone).empty());

  for (int id = 1; id <= leases / 2; ++id) ASSERT_TRUE(member_.LeaseRevoke(id).ok());
  member_.clock.AdvanceBy(kHousekeepingInterval);
  EXPECT_TRUE(member_.LeaseGrant(10'001, 60).ok());
}

TEST_F(IndexGuardTest, RolesAreRefusedBeforeKeysAndCanBeDeleted) {
  member_.options.memory.pool_bytes = 80'000;
  member_.options.memory.newcomer_bytes = 8000;
  ASSERT_TRUE(member_.Start().ok());
  using Kind = apply::AuthRequestKind;
  const auto change = [this](Kind kind, int role) {
    etcdserverpb::AuthRoleAddRequest request;  // a delete has the same field
    request.set_name(absl::StrCat(std::string(1000, 'r'), role));
    absl::Status result = absl::UnknownError("not answered");
    member_.server->users().Change(
        kind, request.SerializeAsString(), auth::kNobody,
        [&result](const absl::Status& status, const base::Reply&) { result = status; });
    member_.clock.AdvanceBy(kHousekeepingInterval);
    return result;
  };
  int roles = 0;
  while (roles < 100 && change(Kind::kRoleAdd, roles).ok()) ++roles;
  EXPECT_GT(roles, 25);
  const absl::Status refused = change(Kind::kRoleAdd, roles);
  EXPECT_TRUE(absl::StrContains(refused.message(), "no memory for new users")) << refused;
  EXPECT_GT(Fill(), 10);
  EXPECT_TRUE(absl::StrContains(refused_.message(), "delete unused users and roles")) << refused_;
  EXPECT_TRUE(member_.server->alarms().List(apply::kAlarmNone).empty());

  for (int role = 0; role < 10; ++role) ASSERT_TRUE(change(Kind::kRoleDelete, role).ok());
  EXPECT_TRUE(change(Kind::kRoleAdd, 0).ok());
  EXPECT_TRUE(member_.Put("new", "v").ok());
}

TEST_F(IndexGuardTest, ALimitThatChangesCountsAtOnce) {
  const MemoryBudget plenty;
  member_.options.memory = plenty;
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 500; ++i) ASSERT_TRUE(member_.Put(absl::StrCat("key", i), "v").ok());
  MemoryBudget little = DivideMemory(kMemoryLimitBytesMin);
  for (const MemoryPart& part : member_.server->memory().Parts()) {
    if (part.name == "index") little.index_bytes_max = part.bytes / 15 * 16;
  }
  member_.server->memory().SetBudget(little);
  EXPECT_EQ(member_.Put("new", "v").status.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(member_.Put("key1", "w").ok());
  for (const MemoryPart& part : member_.server->memory().Parts()) {
    EXPECT_LT(part.bytes_max, kMemoryLimitBytesMin) << part.name;
  }
  member_.server->memory().SetBudget(plenty);
  EXPECT_TRUE(member_.Put("new", "v").ok());
}

// An error after the change would read as if nothing had happened.
TEST_F(IndexGuardTest, AChangeWhoseReplyWouldNotFitIsNotMade) {
  member_.options.memory = MemoryBudget();
  member_.options.memory.reply_bytes_max = 100'000;
  ASSERT_TRUE(member_.Start().ok());
  const std::string value(1000, 'v');
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(member_.Put(absl::StrCat("key", i), value).ok());
  TxnRequest txn;
  auto* deletion = txn.add_success()->mutable_request_delete_range();
  deletion->set_key("key");
  deletion->set_range_end("kez");
  deletion->set_prev_kv(true);
  const absl::Status refused = member_.Txn(txn).status;
  EXPECT_EQ(refused.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(absl::StrContains(refused.message(), "nothing is changed")) << refused;
  EXPECT_EQ(member_.Get("key1"), value);

  deletion->set_prev_kv(false);
  EXPECT_TRUE(member_.Txn(txn).ok());
  EXPECT_EQ(member_.Get("key1"), std::nullopt);
}

TEST_F(IndexGuardTest, WithoutALimitNothingIsRefused) {
  member_.options.memory = MemoryBudget();
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 1000; ++i) ASSERT_TRUE(member_.Put(absl::StrCat("key", i), "v").ok());
}

TEST_F(IndexGuardTest, UnaccountedMemoryTakesFromClientsThenFromKeysAndRaisesNoAlarm) {
  constexpr uint64_t kLimit = uint64_t{256} << 20;
  member_.options.memory = DivideMemory(kLimit);
  ASSERT_TRUE(member_.Start().ok());
  const auto use = [this](uint64_t process_bytes, uint64_t heap_bytes) {
    member_.server->memory().Reconcile(process_bytes, [heap_bytes] { return heap_bytes; });
    member_.clock.AdvanceBy(2 * kHousekeepingInterval);
    return member_.clients.open_bytes_max;
  };
  const int64_t idle = use(kProgramBytes, kProgramBytes);
  EXPECT_GT(idle, kLimit / 2);
  EXPECT_EQ(use(kLimit, kProgramBytes), idle) << "freed memory is no pressure";
  EXPECT_LT(use(kLimit / 2, kLimit / 2), idle / 2);
  EXPECT_TRUE(member_.Put("key", "v").ok());
  EXPECT_GT(use(kLimit, kLimit), 0);
  const absl::Status refused = member_.Put("new", "v").status;
  EXPECT_TRUE(absl::StrContains(refused.message(), "more bytes are unaccounted")) << refused;
  EXPECT_TRUE(member_.server->alarms().List(apply::kAlarmNone).empty());
  use(kProgramBytes, kProgramBytes);
  EXPECT_TRUE(member_.Put("new", "v").ok());
}

TEST_F(IndexGuardTest, ADeletionWaitsUntilValuesAreEvicted) {
  member_.options.memory = DivideMemory(uint64_t{200} << 20);
  member_.options.changes_at_once_max = 5;
  uint64_t used = uint64_t{175} << 20;
  member_.process_bytes = [&] { return used; };
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(member_.Put(absl::StrCat("key", i), std::string(1000, 'v')).ok());
  }
  TxnRequest txn;
  auto* range = txn.add_success()->mutable_request_delete_range();
  range->set_key("key");
  range->set_range_end("kez");
  const OutcomePointer deletion = member_.TxnLater(txn);
  member_.clock.AdvanceBy(kHousekeepingInterval);
  EXPECT_FALSE(deletion->done);
  EXPECT_EQ(member_.server->memory().deletions().bytes(), 3000);
  used -= 3000;
  member_.clock.AdvanceBy(kHousekeepingInterval);
  member_.Run();
  EXPECT_TRUE(deletion->ok()) << deletion->status;
  EXPECT_EQ(member_.server->memory().deletions().bytes(), 0);
}

TEST(CheckIndexFitsTest, MoreKeysThanMemoryAreToldWithTheNumbers) {
  const MemoryBudget budget = DivideMemory(uint64_t{200} << 20);
  EXPECT_TRUE(CheckIndexFits({1000, 100'000}, budget).ok());
  EXPECT_TRUE(CheckIndexFits({1000, uint64_t{1} << 40}, MemoryBudget()).ok());
  const absl::Status refused = CheckIndexFits({5'000'000, 500'000'000}, budget);
  EXPECT_TRUE(absl::StrContains(refused.message(), "5000000 keys")) << refused;
  EXPECT_TRUE(absl::StrContains(refused.message(), "may use 209715200;")) << refused;
}

TEST_F(IndexGuardTest, DeletionsThatWouldNotFitAreRefused) {
  member_.options.memory = DivideMemory(uint64_t{200} << 20);
  member_.options.changes_at_once_max = 5;
  uint64_t used = 0;
  member_.process_bytes = [&] { return used; };
  ASSERT_TRUE(member_.Start().ok());
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(member_.Put(absl::StrCat("key", i), "v").ok());
  TxnRequest txn;
  auto* range = txn.add_success()->mutable_request_delete_range();
  range->set_key("key");
  range->set_range_end("kez");
  used = (uint64_t{175} << 20) - 2000;
  const OutcomePointer deletion = member_.TxnLater(txn);
  member_.clock.AdvanceBy(absl::Seconds(3));  // no eviction makes room
  const absl::Status refused = deletion->status;
  EXPECT_EQ(refused.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_TRUE(absl::StrContains(refused.message(), "delete 10 keys at once")) << refused;
  EXPECT_TRUE(absl::StrContains(refused.message(), "for about 6;")) << refused;
  range->set_range_end("key5");
  EXPECT_TRUE(member_.Txn(txn).ok()) << "five keys are never refused";
  used = 0;
  range->set_range_end("kez");
  EXPECT_TRUE(member_.Txn(txn).ok());
}

}  // namespace
}  // namespace etcdd::server
