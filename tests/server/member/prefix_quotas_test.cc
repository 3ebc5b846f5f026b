// Quotas of prefixes in a whole member: in apply, before raft, and across restarts. And that nobody
// sees the usage of an entry before its commit.

#include <deque>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/coding.h"
#include "server/base/threads/pausable_work.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/quota_changes.h"
#include "tests/mvcc/index_without_sizes.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using etcdserverpb::TxnRequest;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

void AddPut(TxnRequest* txn, const std::string& key, size_t bytes, bool keeps_value = false) {
  auto* put = txn->add_success()->mutable_request_put();
  put->set_key(key);
  put->set_value(std::string(keeps_value ? 0 : bytes, 'v'));
  put->set_ignore_value(keeps_value);
}

void AddDelete(TxnRequest* txn, const std::string& key, const std::string& end = "") {
  auto* range = txn->add_success()->mutable_request_delete_range();
  range->set_key(key);
  range->set_range_end(end);
}

struct Limits {
  uint64_t bytes = 0;
  uint64_t keys = 0;
  uint64_t history_bytes = 0;
  bool warn_only = false;
};

// Values as Kubernetes stores them, with so many bytes of content.
std::string Live(size_t bytes) { return R"({"spec":")" + std::string(bytes, 'x') + R"("})"; }
std::string Terminating(size_t bytes) {
  return R"({"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"},)" + Live(bytes).substr(1);
}
std::string Encrypted(size_t bytes) { return "k8s:enc:aescbc:v1:k:" + std::string(bytes, 'x'); }
std::string Protobuf(size_t bytes, uint32_t time_field) {
  std::string metadata;
  base::AppendVarintField(7, 1, &metadata);
  base::AppendBytesField(time_field, "\x08\x01", &metadata);
  std::string object;
  base::AppendBytesField(1, metadata, &object);
  base::AppendBytesField(2, std::string(bytes, 'x'), &object);
  std::string value("k8s\0", 4);
  base::AppendBytesField(1, "\n\x02v1", &value);
  base::AppendBytesField(2, object, &value);
  return value;
}

class PrefixQuotasTest : public ::testing::Test {
 protected:
  void SetUp() override {
    member_.options.changes_at_once_max = 10;
    ASSERT_TRUE(member_.Start().ok());
  }

  template <typename Ask>
  absl::Status Answer(const Ask& ask) {
    absl::Status answer = absl::UnknownError("not answered");
    ask([&answer](absl::Status status, const base::Reply&) { answer = std::move(status); });
    member_.Run();
    return answer;
  }
  absl::Status Set(const std::string& prefix, const Limits& limits, bool raises = false) {
    v1::QuotaSetRequest set;
    set.set_prefix(prefix);
    set.mutable_limits()->set_bytes(limits.bytes);
    set.mutable_limits()->set_keys(limits.keys);
    set.mutable_limits()->set_history_bytes(limits.history_bytes);
    set.mutable_limits()->set_warn_only(limits.warn_only);
    set.set_raise_feature_level(raises);
    return Answer([&](Done done) {
      member_.server->quota_changes().Set(set, std::move(done), auth::kNobody);
    });
  }
  TxnRequest UpdateOf(const std::string& key, const std::string& value) {
    TxnRequest txn;
    AddPut(&txn, key, 0);
    txn.mutable_success(0)->mutable_request_put()->set_value(value);
    etcdserverpb::Compare& compare = *txn.add_compare();
    compare.set_key(key);
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_mod_revision(mod_revisions_[key]);
    return txn;
  }
  // As Kubernetes creates and updates. False: a quota refuses it.
  bool Write(const std::string& key, const std::string& value) {
    const int64_t before = revision();
    const absl::Status status = member_.Txn(UpdateOf(key, value)).status;
    EXPECT_EQ(revision(), apply::IsOverQuota(status) ? before : before + 1) << status;
    if (status.ok()) mod_revisions_[key] = revision();
    return status.ok();
  }
  // How many of the keys /a/0, /a/1 ... take the value.
  int WriteAll(int keys, const std::string& value) {
    int written = 0;
    for (int i = 0; i < keys; ++i) written += Write(absl::StrCat("/a/", i), value) ? 1 : 0;
    return written;
  }
  uint64_t Ledger() const {
    const apply::PrefixQuotas& quotas = member_.server->prefix_quotas();
    return quotas.UseOf(quotas.all()[0])[apply::QuotaUse::kHistoryBytes].use;
  }
  std::vector<std::string> ReportAfter(absl::Duration wait) {
    member_.clock.AdvanceBy(wait);
    base::Conditions conditions;
    member_.server->quota_changes().Report(&conditions);
    std::vector<std::string> details;
    for (const base::Condition& condition : conditions) details.push_back(condition.detail);
    return details;
  }
  absl::Status Remove(const std::string& prefix) {
    return Answer([&](Done done) {
      member_.server->quota_changes().Remove(prefix, std::move(done), auth::kNobody);
    });
  }
  // As another member may propose it: only apply judges it.
  absl::Status Apply(const TxnRequest& txn) {
    MemberCore& core = *member_.server;
    return Answer([&](Done done) {
      core.Propose(RequestKind::kTxn, txn.SerializeAsString(), std::move(done));
    });
  }
  absl::Status Put(const std::string& key, size_t bytes) {
    return member_.Put(key, std::string(bytes, 'v')).status;
  }
  mvcc::Usage Use(const std::string& prefix) const {
    return member_.server->store().UsageOf(mvcc::KeySpan::OfPrefix(prefix));
  }
  int64_t revision() const { return member_.server->store().revision(); }
  void Restart() {
    member_.Crash();
    ASSERT_TRUE(member_.Start().ok());
    // The replay waits for its compactions.
    for (int i = 0; i < 100 && !member_.ready; ++i) member_.clock.AdvanceBy(mvcc::kRoomAwaited);
    ASSERT_TRUE(member_.ready);
  }

  MemberFixture member_;
  std::map<std::string, int64_t> mod_revisions_;
};

TEST_F(PrefixQuotasTest, OnlyTheFirstQuotaRaisesTheLevel) {
  EXPECT_TRUE(absl::IsNotFound(Remove("/a/")));
  EXPECT_EQ(member_.server->cluster().feature_level(), 0U);
  EXPECT_TRUE(Set("/a/", {.keys = 1}).ok());
  EXPECT_EQ(member_.server->cluster().feature_level(), apply::kReserveFeatureLevel);
  EXPECT_TRUE(absl::IsNotFound(Remove("/a")));
  EXPECT_TRUE(Remove("/a/").ok());
  EXPECT_THAT(member_.registry->TextPage(), Not(HasSubstr("/a/")));
}

TEST_F(PrefixQuotasTest, TheCulpritIsRefusedBeforeTheLogAndOthersGoOn) {
  ASSERT_TRUE(Set("/a\x1b/", {.bytes = 100}).ok());
  ASSERT_TRUE(Put("/a\x1b/1", 95).ok());
  const uint64_t applied = member_.server->applied_index();
  const absl::Status refused = Put("/a\x1b/2", 0);
  EXPECT_TRUE(absl::IsResourceExhausted(refused));
  EXPECT_EQ(refused.message(),
            "etcdserver: quota of prefix \"/a\\x1b/\" exceeded: it holds 100 bytes, the request "
            "adds 5, and the limit is 100; delete keys there, or raise the quota");
  TxnRequest txn;
  AddPut(&txn, "/b", 1);
  AddPut(&txn, "/a\x1b/2", 0);
  EXPECT_EQ(member_.Txn(txn).status, refused);
  EXPECT_EQ(member_.server->applied_index(), applied);
  EXPECT_EQ(Apply(txn), refused);
  EXPECT_EQ(member_.Get("/b"), std::nullopt);
  EXPECT_TRUE(Put("/b", 1000).ok());
  EXPECT_TRUE(member_.server->alarms().List(apply::kAlarmNone).empty());
  EXPECT_THAT(member_.registry->TextPage(),
              HasSubstr("etcdd_quota_refusals_total{prefix=\"/a\\\\x1b/\"} 3\n"));
}

TEST_F(PrefixQuotasTest, OfPutsInOneBatchApplyRefusesThoseThatAreTooMany) {
  ASSERT_TRUE(Set("", {.keys = 2}).ok());
  const std::vector<OutcomePointer> puts = {member_.PutLater("a", ""), member_.PutLater("b", ""),
                                            member_.PutLater("c", ""), member_.PutLater("a", "")};
  member_.Run();
  EXPECT_TRUE(puts[0]->ok() && puts[1]->ok() && puts[3]->ok());
  EXPECT_TRUE(apply::IsOverQuota(puts[2]->status));
}

TEST_F(PrefixQuotasTest, WritesBehindASweepAreJudgedAsIfItHadEnded) {
  TxnRequest load;
  for (int i = 10; i < 60; ++i) AddPut(&load, "/a/" + std::to_string(i), 5);
  ASSERT_TRUE(member_.Txn(load).ok());
  ASSERT_TRUE(Set("/a/", {.keys = 2}).ok());
  ASSERT_TRUE(Set("/a/1", {.history_bytes = 100}).ok());
  TxnRequest deletion;
  AddDelete(&deletion, "/", "0");
  std::vector<TxnRequest> puts(4);
  AddPut(&puts[0], "/a/10", 1);  // its ten pairs of ten bytes are history
  AddPut(&puts[1], "/a/59", 1);
  AddPut(&puts[2], "/a/x", 1);
  AddPut(&puts[3], "/a/58", 1);
  member_.TxnLater(deletion);
  std::vector<bool> refused;
  MemberCore& core = *member_.server;
  for (const TxnRequest& put : puts) {
    core.Propose(RequestKind::kTxn, put.SerializeAsString(),
                 [&](const absl::Status& status, const base::Reply&) {
                   EXPECT_TRUE(member_.server->store().is_sweeping());
                   refused.push_back(apply::IsOverQuota(status));
                 });
  }
  member_.Run();
  EXPECT_EQ(refused, (std::vector{true, false, false, true}));
  EXPECT_EQ(member_.server->prefix_quotas().all()[1].record.history(0).bytes(), 100u);
}

TEST_F(PrefixQuotasTest, OnlyTheBranchThatIsTakenCounts) {
  ASSERT_TRUE(Put("/a/1", 1).ok());
  ASSERT_TRUE(Set("/a/", {.keys = 1}).ok());
  TxnRequest create;
  AddPut(&create, "/a/2", 1);
  create.add_compare()->set_key("/a/1");  // its version is 0
  EXPECT_TRUE(member_.Txn(create).ok());
  create.mutable_compare(0)->set_key("/a/2");
  EXPECT_TRUE(apply::IsOverQuota(member_.Txn(create).status));
}

// Each Txn is first carried out on a twin without quotas, whose counts say what is right.
TEST_F(PrefixQuotasTest, ATxnIsRefusedExactlyIfItsEndGrowsBeyondALimit) {
  struct Limited {
    std::string prefix;
    Limits limits;
  };
  const std::vector<Limited> quotas = {{"", {.keys = 9}},
                                       {"a", {.bytes = 60}},
                                       {"aa", {.keys = 1, .warn_only = true}},
                                       {"ab", {.bytes = 25, .keys = 2}},
                                       {"c", {.bytes = 30}}};
  for (const Limited& quota : quotas) ASSERT_TRUE(Set(quota.prefix, quota.limits).ok());
  const auto pick = [this](uint64_t bound) { return member_.random->Uniform(bound); };
  const auto key = [&] {
    std::string name;
    for (uint64_t left = 1 + pick(3); left > 0; --left) name += "abc"[pick(3)];
    return name;
  };
  MemberFixture twin;
  ASSERT_TRUE(twin.Start().ok());
  int refusals = 0;
  for (int round = 0; round < 600; ++round) {
    TxnRequest txn;
    for (uint64_t left = 1 + pick(5); left > 0; --left) {
      TxnRequest* const into = pick(4) == 0 ? txn.add_success()->mutable_request_txn() : &txn;
      const uint64_t what = pick(12);
      if (what < 9) AddPut(into, key(), pick(20), /*keeps_value=*/what == 0);
      if (what >= 9)
        AddDelete(into, key(), what == 9 ? key() : pick(8) == 0 ? std::string(1, 0) : "");
    }
    const bool possible = twin.Txn(txn).ok();
    bool grows_beyond = false;
    for (const auto& [prefix, limits] : quotas) {
      const mvcc::Usage end = twin.server->store().UsageOf(mvcc::KeySpan::OfPrefix(prefix));
      grows_beyond |=
          !limits.warn_only &&
          ((limits.keys != 0 && end.keys > std::max(limits.keys, Use(prefix).keys)) ||
           (limits.bytes != 0 && end.bytes > std::max(limits.bytes, Use(prefix).bytes)));
    }
    const int64_t before = revision();
    const absl::Status status = round % 2 == 0 ? Apply(txn) : member_.Txn(txn).status;
    ASSERT_EQ(status.ok(), possible && !grows_beyond) << status << txn.DebugString();
    if (!grows_beyond) continue;
    ++refusals;
    ASSERT_EQ(revision(), before);
    // The member follows its twin beyond the limit, where all that does not grow must still pass.
    for (const Limited& quota : quotas) ASSERT_TRUE(Remove(quota.prefix).ok());
    ASSERT_TRUE(Apply(txn).ok());
    for (const Limited& quota : quotas) ASSERT_TRUE(Set(quota.prefix, quota.limits).ok());
  }
  EXPECT_GT(refusals, 100);
  EXPECT_LT(refusals, 500);
}

TEST_F(PrefixQuotasTest, HistoryCountsUntilTheEntryThatCompactsIt) {
  ASSERT_TRUE(Set("/a/", {.history_bytes = 1600}).ok());
  for (int i = 0; i < 17; ++i) ASSERT_TRUE(Put("/a/k", 96).ok());
  EXPECT_THAT(std::string(Put("/a/k", 96).message()),
              HasSubstr("its history holds 1600 bytes, and the limit is 1600"));
  Restart();
  EXPECT_TRUE(apply::IsOverQuota(Put("/a/other", 0)));
  // A reader keeps this member from removing anything.
  const mvcc::ReadTxn held = member_.server->store().NewHeldReadTxn();
  ASSERT_TRUE(member_.Compact(revision() - 14).ok());
  EXPECT_EQ(Use("/a/").history_bytes, 1600U);
  EXPECT_TRUE(Put("/a/k", 96).ok());
  EXPECT_TRUE(Put("/a/k", 96).ok());
  EXPECT_FALSE(Put("/a/k", 96).ok());
  EXPECT_TRUE(member_.Delete("/a/k").ok());
}

TEST_F(PrefixQuotasTest, DeletionsAndEndsOfLeasesMakeHistoryToo) {
  ASSERT_TRUE(Set("/a/", {.history_bytes = 200}).ok());
  ASSERT_TRUE(member_.LeaseGrant(7, 100).ok());
  ASSERT_TRUE(member_.Put("/a/1", std::string(96, 'v'), 7).ok());
  ASSERT_TRUE(Put("/a/2", 96).ok());
  ASSERT_TRUE(member_.LeaseRevoke(7).ok());
  ASSERT_TRUE(member_.Delete("/a/2").ok());
  EXPECT_TRUE(apply::IsOverQuota(Put("/a/3", 0)));
  ASSERT_TRUE(member_.Compact(revision()).ok());
  EXPECT_TRUE(Put("/a/3", 0).ok());
}

TEST_F(PrefixQuotasTest, AllObjectsCanBeDeletedFarAboveAllLimits) {
  const std::vector<std::vector<std::string>> kinds = {
      {Live(1000), Terminating(1000), Terminating(1700), Terminating(1700), Terminating(1680)},
      {Protobuf(1000, 8), Protobuf(1010, 9), Protobuf(1700, 9), Protobuf(1700, 9)},
      {Encrypted(1000), Encrypted(1000), Encrypted(1400), Encrypted(1380)}};
  for (const std::vector<std::string>& steps : kinds) {
    ASSERT_TRUE(Set("/a/", {.history_bytes = 1 << 30}).ok());
    ASSERT_EQ(WriteAll(300, steps[0]) + WriteAll(300, steps[0]), 600);
    ASSERT_TRUE(Set("/a/", {.bytes = 10, .keys = 1, .history_bytes = 10}).ok());
    ASSERT_TRUE(Set("/", {.bytes = 20}).ok());
    for (size_t step = 1; step < steps.size(); ++step) EXPECT_EQ(WriteAll(300, steps[step]), 300);
    EXPECT_FALSE(Write("/a/new", steps[1]));
    TxnRequest deletion;
    AddDelete(&deletion, "/a/", "/a0");
    ASSERT_TRUE(member_.Txn(deletion).ok() && Remove("/").ok());
    mod_revisions_.clear();
  }
}

TEST_F(PrefixQuotasTest, AKeyGrowsOnlyByWhatItsKindAllowsAndLeavesTheRestToOthers) {
  ASSERT_EQ(WriteAll(3, Live(0)), 3);
  ASSERT_TRUE(Set("/a/", {.bytes = 1}).ok());
  EXPECT_TRUE(Write("/a/0", Live(500)));
  Restart();
  EXPECT_TRUE(Write("/a/0", Live(512)));
  EXPECT_FALSE(Write("/a/0", Live(513)));
  EXPECT_FALSE(Write("/a/0", Protobuf(600, 8)));
  EXPECT_TRUE(Write("/a/0", Protobuf(8000, 9)));
  EXPECT_FALSE(Write("/a/0", Terminating(8200)));
  EXPECT_TRUE(Write("/a/1", Encrypted(2000)));
  EXPECT_FALSE(Write("/a/1", Encrypted(2100)));
  EXPECT_TRUE(Write("/a/2", Live(512)));
}

TEST_F(PrefixQuotasTest, OnlyAGuardedUpdateOfOneKeyUsesTheReserve) {
  ASSERT_EQ(WriteAll(2, Live(0)), 2);
  ASSERT_TRUE(Set("/a/", {.bytes = 1}).ok());
  EXPECT_TRUE(apply::IsOverQuota(member_.Put("/a/0", Terminating(0)).status));
  std::vector<TxnRequest> others(5, UpdateOf("/a/0", Terminating(0)));
  AddPut(&others[0], "/a/new", 1);
  others[1].mutable_success(0)->mutable_request_put()->set_key("/a/1");
  others[2].mutable_compare(0)->set_result(etcdserverpb::Compare::GREATER);
  others[2].mutable_compare(0)->set_mod_revision(1);
  others[3].mutable_compare(0)->set_mod_revision(99);
  others[3].mutable_failure()->Swap(others[3].mutable_success());
  AddDelete(&others[4], "/a/1");
  for (const TxnRequest& txn : others) EXPECT_TRUE(apply::IsOverQuota(Apply(txn)));
  EXPECT_TRUE(Apply(UpdateOf("/a/0", Terminating(0))).ok());
}

TEST_F(PrefixQuotasTest, AllKeysTogetherGrowByAStatedAmountAcrossCompactionsAndRestarts) {
  ASSERT_EQ(WriteAll(100, Live(1000)), 100);
  const uint64_t held = Use("/a/").bytes;
  ASSERT_TRUE(Set("/a/", {.bytes = held}).ok());
  size_t bytes = 1000;
  for (const auto& [value, shares] : {std::pair{&Live, 1U}, {&Encrypted, 2U}, {&Terminating, 4U}}) {
    for (int round = 0; round < 4; ++round) {
      WriteAll(100, value(bytes + 300 * static_cast<size_t>(round + 1)));
      member_.Compact(revision());
      Restart();
    }
    const uint64_t most = held + shares * (held / 4 + (16 << 10));
    EXPECT_LE(Use("/a/").bytes, most);
    EXPECT_GT(Use("/a/").bytes, most - 1000);
    bytes += 500;
  }
}

TEST_F(PrefixQuotasTest, ARenewedReserveIsNoLargerThanTheFirst) {
  ASSERT_EQ(WriteAll(200, Live(100)), 200);
  const uint64_t held = Use("/a/").bytes;
  for (uint64_t round = 1; round < 5; ++round) {
    ASSERT_TRUE(Set("/a/", {.bytes = 1000}).ok());
    WriteAll(200, Terminating(2000 * round));
    const uint64_t most = held + round * (held + (64 << 10));
    EXPECT_LE(Use("/a/").bytes, most);
    EXPECT_GT(Use("/a/").bytes, most - 3000 * round);
  }
}

TEST_F(PrefixQuotasTest, TheKeyThatHasFilledTheHistoryCanBeDeleted) {
  for (const auto& [busy, marked, more] :
       {std::tuple{Live(100), Terminating(100), 4}, {Encrypted(100), Encrypted(116), 8}}) {
    ASSERT_TRUE(Set("/a/", {.history_bytes = 10'000}).ok());
    while (Ledger() < 10'000) ASSERT_TRUE(Write("/a/0", busy));
    int passed = 0;
    while (passed < 100 && Write("/a/0", busy)) ++passed;
    EXPECT_EQ(passed, more);
    Restart();
    EXPECT_FALSE(Write("/a/0", busy));
    EXPECT_TRUE(Write("/a/0", marked) && Write("/a/0", marked + "status"));
    ASSERT_TRUE(member_.Compact(revision()).ok());  // the next round gets a new reserve
  }
}

TEST_F(PrefixQuotasTest, AllKeysTogetherAddAStatedAmountOfHistory) {
  ASSERT_TRUE(Set("/a/", {.history_bytes = 1}).ok());
  ASSERT_EQ(WriteAll(20, Live(50'000)) + WriteAll(1, Live(50'000)), 21);
  const uint64_t most = Ledger() + 2 * Use("/a/").bytes + (128 << 10);
  for (size_t round = 1; round < 8; ++round) WriteAll(20, Live(50'000 - round));
  EXPECT_LE(Ledger(), most);
  EXPECT_GT(Ledger(), most - 51'000);
  EXPECT_EQ(WriteAll(20, Terminating(50'000)), 20);
}

TEST_F(PrefixQuotasTest, AtLevel2TheOldRulesHoldUntilARequestAsksForTheRise) {
  ASSERT_TRUE(
      Answer([&](Done done) { member_.server->versions().Require(2, std::move(done)); }).ok());
  ASSERT_TRUE(Set("/a/", {.history_bytes = 1 << 20}).ok());
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Write("/a/0", Live(100)));
  EXPECT_EQ(member_.server->prefix_quotas().all()[0].record.history_size(), 1);
  ASSERT_TRUE(Set("/a/", {.bytes = 1}).ok());
  EXPECT_TRUE(apply::IsOverQuota(Apply(UpdateOf("/a/0", Terminating(100)))));
  ASSERT_TRUE(Set("/b/", {.keys = 1}, /*raises=*/true).ok());
  EXPECT_TRUE(Write("/a/0", Terminating(101)));
  const int64_t last = revision();
  Restart();
  EXPECT_EQ(revision(), last);
}

TEST_F(PrefixQuotasTest, TheLedgerCountsAtMostASixteenthTooMuchWhateverTheLimit) {
  for (const uint64_t limit : {uint64_t{1} << 40, uint64_t{1}}) {
    for (int i = 0; i < 1500; ++i) {
      ASSERT_TRUE(
          Put(absl::StrCat("/a/", i), member_.random->Uniform(i % 100 == 0 ? 9000 : 90)).ok());
    }
    ASSERT_TRUE(Set("/a/", {.history_bytes = limit}).ok());
    for (int i = 0; i < 1500; ++i) ASSERT_TRUE(member_.Delete(absl::StrCat("/a/", i)).ok());
    EXPECT_LT(member_.server->prefix_quotas().all()[0].record.history_size(), 200);
    for (int64_t kept = 1400; kept > 0; kept = kept * 3 / 4) {
      ASSERT_TRUE(member_.Compact(revision() - kept, /*physical=*/true).ok());
      const uint64_t exact = Use("/a/").history_bytes;
      EXPECT_GE(Ledger(), exact);
      EXPECT_LE(Ledger(), exact + exact / 16);
    }
    ASSERT_TRUE(member_.Compact(revision(), /*physical=*/true).ok() && Remove("/a/").ok());
  }
}

TEST_F(PrefixQuotasTest, ARefusalBelowTheLimitIsReportedUntilItsCauseIsGone) {
  const absl::Duration soon = absl::Milliseconds(1200);
  ASSERT_TRUE(Set("/a/", {.bytes = 100}).ok());
  ASSERT_TRUE(Put("/a/1", 46).ok() && Put("/a/2", 6).ok());
  EXPECT_THAT(ReportAfter(soon), IsEmpty());
  const auto refuse = [&] {
    EXPECT_FALSE(Put("/a/3", 900).ok());
    return ReportAfter(2 * soon);
  };
  EXPECT_THAT(refuse(),
              ElementsAre("The quota of prefix \"/a/\" refuses writes: it uses 60 of 100 bytes."));
  EXPECT_THAT(ReportAfter(absl::Seconds(4)), IsEmpty());
  EXPECT_THAT(refuse(), Not(IsEmpty()));
  ASSERT_TRUE(member_.Delete("/a/2").ok());
  EXPECT_THAT(ReportAfter(soon), IsEmpty());
  EXPECT_THAT(refuse(), Not(IsEmpty()));
  ASSERT_TRUE(Set("/a/", {.bytes = 200}).ok());
  EXPECT_THAT(ReportAfter(soon), IsEmpty());
}

TEST_F(PrefixQuotasTest, OfManyFullQuotasAFewAreReportedAndThoseThatRefuseFirst) {
  ASSERT_TRUE(Put("abcde", 0).ok());
  for (const char* prefix : {"", "a", "ab", "abcd"}) {
    ASSERT_TRUE(Set(prefix, {.keys = 1, .warn_only = true}).ok());
  }
  ASSERT_TRUE(Set("abc", {.keys = 1}).ok());
  EXPECT_THAT(ReportAfter(absl::Seconds(1)),
              ElementsAre(HasSubstr("\"abc\" refuses"), HasSubstr("would refuse"),
                          HasSubstr("1 of 1 keys. In all, 5 are at a limit.")));
  ASSERT_TRUE(member_.Delete("abcde").ok());
  EXPECT_THAT(ReportAfter(absl::Seconds(1)), IsEmpty());
}

TEST_F(PrefixQuotasTest, ThereIsALimitToQuotas) {
  EXPECT_TRUE(absl::IsInvalidArgument(Set("a", {})));
  EXPECT_TRUE(absl::IsInvalidArgument(Set(std::string(1025, 'a'), {.keys = 1})));
  for (size_t i = 0; i < apply::kQuotasMax; ++i)
    ASSERT_TRUE(Set(absl::StrCat(i), {.keys = 1}).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(Set("more", {.keys = 1})));
  EXPECT_TRUE(Set("0", {.keys = 2}).ok());
}

TEST_F(PrefixQuotasTest, ApplyMeasuresWhatTheStoreLacksBeforeItJudges) {
  ASSERT_TRUE(Put("/a/1", 96).ok());
  ASSERT_TRUE(Set("/a/", {.bytes = 100}).ok());
  const int64_t last = revision();
  const uint64_t index = member_.server->applied_index();
  const apply::Identity identity = member_.server->identity();
  member_.Stop();
  mvcc::WriteIndexWithoutSizes(*member_.backend, last, -1);
  member_.options.store.full_scan_bytes_max = 0;
  // Without a member around it nothing measures in the background.
  EtcdServerParts process;
  process.clock = &member_.clock;
  base::Metrics registry;
  ServerMetrics metrics(&registry);
  ReplicatedState state(process, member_.options, &metrics, identity);
  ASSERT_TRUE(state.Restore({member_.backend, index, nullptr}).ok());
  ASSERT_FALSE(state.store().knows_sizes());
  const apply::Quota no_limit(*member_.backend, -1);
  apply::Applier applier({&state.store(), &state.lessor(), &state.alarms(), &state.cluster(),
                          &no_limit, &metrics, identity, &state.auth(), 10, 10, std::nullopt,
                          &state.prefix_quotas()});
  const auto batch = member_.backend->NewBatch();
  state.store().BeginBatch(batch.get());
  const apply::InternalRequest put{.username = {}, .kind = RequestKind::kPut, .body = "\n\x04/a/2"};
  EXPECT_TRUE(applier.Apply(put, {}, *batch).is_long);
  absl::Status status;
  base::PausableWork work([&](base::PausableWork& self) {
    status = applier.Apply(put, {.awaited = true, .work = &self}, *batch).status;
  });
  while (!work.Continue()) work.TakeAwaited()();
  EXPECT_THAT(std::string(status.message()), HasSubstr("it holds 100 bytes"));
  state.store().FinishBatch();
}

TEST_F(PrefixQuotasTest, UsageWaitsForTheCommitOfALongEntry) {
  TxnRequest many;
  for (int i = 0; i < 1000; ++i) AddPut(&many, absl::StrCat("/a/", i), 1);
  ASSERT_TRUE(member_.Txn(many).ok());
  TxnRequest all;
  AddDelete(&all, "/a/", "/a0");
  member_.reader.held = true;  // what writes the batch
  const OutcomePointer deleted = member_.TxnLater(all);
  member_.Run();
  ASSERT_EQ(Use("/a/").keys, 0U);
  std::optional<int64_t> seen_at;
  member_.server->key_usage().WhenSettled([&](const absl::Status&) { seen_at = revision(); });
  member_.Run();
  EXPECT_FALSE(seen_at || deleted->done);
  member_.reader.Release();
  member_.Run();
  EXPECT_EQ(seen_at, 3);
}

TEST_F(PrefixQuotasTest, WideWalksTakeTurnsUpToALimit) {
  TxnRequest many;
  for (int i = 0; i < 1000; ++i) AddPut(&many, absl::StrCat(i, "/k"), 1);
  ASSERT_TRUE(member_.Txn(many).ok());
  std::deque<mvcc::LevelWalk> walks;
  std::map<std::string, size_t> ends;
  for (size_t i = 0; i <= kLevelWalksMax; ++i) {
    walks.emplace_back(mvcc::LevelQuery{.prefix = "", .spans = {{}}, .largest_first = true});
    member_.server->key_usage().Walk(
        &walks.back(), [i] { return i != 0; },
        [&](const absl::Status& status) { ++ends[std::string(status.message())]; });
  }
  member_.Run();
  EXPECT_EQ(ends["etcdserver: too many requests"], 1U);
  EXPECT_EQ(ends["context canceled"], 1U);
  EXPECT_EQ(ends[""], kLevelWalksMax - 1);
  EXPECT_EQ(walks[1].page().front().name, "100/");
}

}  // namespace
}  // namespace etcdd::server
