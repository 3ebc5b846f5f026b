// Quotas of prefixes in a whole member: in apply, before raft, and across restarts. And that nobody
// sees the usage of an entry before its commit.

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/threads/pausable_work.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/quota_changes.h"
#include "tests/mvcc/index_without_sizes.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using etcdserverpb::TxnRequest;
using ::testing::HasSubstr;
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
  absl::Status Set(const std::string& prefix, const apply::QuotaLimits& limits) {
    return Answer([&](Done done) {
      member_.server->quota_changes().Set(prefix, limits, std::move(done), auth::kNobody);
    });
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
  }

  MemberFixture member_;
};

TEST_F(PrefixQuotasTest, OnlyTheFirstQuotaRaisesTheLevel) {
  EXPECT_TRUE(absl::IsNotFound(Remove("/a/")));
  EXPECT_EQ(member_.server->cluster().feature_level(), 0U);
  EXPECT_TRUE(Set("/a/", {.keys = 1}).ok());
  EXPECT_EQ(member_.server->cluster().feature_level(), apply::kQuotaFeatureLevel);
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
  EXPECT_EQ(member_.server->prefix_quotas().all()[1].history.at(0).bytes, 100u);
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
    apply::QuotaLimits limits;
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
    status = applier.Apply(put, {.work = &self}, *batch).status;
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
