// Txns of which some part takes long, and the requests of others beside them.

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

class LongTxnTest : public ::testing::Test {
 protected:
  void SetUp() override {
    member_.options.short_range_keys_max = 1;
    member_.options.learners_max = 2;
    ASSERT_TRUE(member_.Start().ok());
    for (const char* key : {"a", "b", "c"}) ASSERT_TRUE(member_.Put(key, "1").ok());
    member_.reader.held = true;
  }

  static void AddRange(etcdserverpb::TxnRequest* txn) {
    auto* range = txn->add_success()->mutable_request_range();
    range->set_key("a");
    range->set_range_end("z");
  }
  // A Txn that puts "c" if all keys are "1".
  static etcdserverpb::TxnRequest PutIfAllAreOne() {
    etcdserverpb::TxnRequest txn;
    auto* compare = txn.add_compare();
    compare->set_key("a");
    compare->set_range_end("z");
    compare->set_target(etcdserverpb::Compare::VALUE);
    compare->set_value("1");
    txn.add_success()->mutable_request_put()->set_key("c");
    return txn;
  }
  // The keys and values of one of its ranges.
  static std::string Found(const Outcome& outcome, int response) {
    etcdserverpb::TxnResponse reply;
    EXPECT_TRUE(outcome.ok() && reply.ParseFromString(outcome.reply)) << outcome.status;
    std::string found;
    for (const auto& pair : reply.responses(response).response_range().kvs()) {
      absl::StrAppend(&found, pair.key(), pair.value(), " ");
    }
    return found;
  }

  MemberFixture member_;
};

TEST_F(LongTxnTest, NobodyWaitsForItsRanges) {
  etcdserverpb::TxnRequest txn;
  AddRange(&txn);
  txn.add_success()->mutable_request_put()->set_key("d");
  AddRange(&txn);
  const OutcomePointer answer = member_.TxnLater(txn);
  EXPECT_TRUE(member_.Put("a", "2").ok());
  EXPECT_EQ(member_.Get("a"), "2");
  EXPECT_FALSE(answer->done);
  member_.reader.Release();
  member_.Run();
  EXPECT_EQ(Found(*answer, 0), "a1 b1 c1 ");
  EXPECT_EQ(Found(*answer, 2), "a1 b1 c1 d ");
}

TEST_F(LongTxnTest, AShortRangeInThePastNeedsNoReader) {
  apply::RangeView range;
  range.key = "a";
  range.revision = member_.server->store().revision() - 1;
  for (const auto& [end, is_short] : {std::pair("b", true), std::pair("z", false)}) {
    range.range_end = end;
    bool answered = false;
    member_.server->reads().Range(
        range, [&](const absl::Status& status, const base::Reply&) { answered = status.ok(); });
    member_.Run();
    EXPECT_EQ(answered, is_short);
    member_.reader.Release();
    member_.Run();
    member_.reader.held = true;
  }
}

// A compaction leaves what it needs, and ends after it; whoever waits for the compaction does, too.
TEST_F(LongTxnTest, CompactionWaitsForItsRanges) {
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("d");
  AddRange(&txn);
  const OutcomePointer answer = member_.TxnLater(txn);
  ASSERT_TRUE(member_.Put("a", "2").ok());
  const int64_t revision = member_.server->store().revision();
  EXPECT_FALSE(member_.Compact(revision, /*physical=*/true).done);
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(member_.server->store().finished_compact_revision(), revision - 2);
  member_.reader.Release();
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(Found(*answer, 1), "a1 b1 c1 d ");
  EXPECT_EQ(member_.server->store().finished_compact_revision(), revision);
}

// Whether it writes decides what comes behind it, so that has to wait. Consensus and reads of the
// state before it go on.
TEST_F(LongTxnTest, WhatFollowsWaitsForItsCompares) {
  const OutcomePointer before = member_.PutLater("b", "1");
  const OutcomePointer answer = member_.TxnLater(PutIfAllAreOne());
  const OutcomePointer behind = member_.PutLater("a", "2");
  member_.Run();
  EXPECT_TRUE(before->ok());
  EXPECT_FALSE(answer->done || behind->done);
  EXPECT_EQ(member_.Get("a"), "1");
  member_.clock.AdvanceBy(absl::Seconds(5));
  EXPECT_TRUE(member_.server->is_leader());
  EXPECT_FALSE(answer->done || behind->done);
  member_.reader.Release();
  member_.Run();
  etcdserverpb::TxnResponse reply;
  ASSERT_TRUE(answer->ok() && reply.ParseFromString(answer->reply)) << answer->status;
  EXPECT_TRUE(reply.succeeded());
  EXPECT_EQ(reply.header().revision(), 6);
  EXPECT_TRUE(behind->ok());
  EXPECT_EQ(member_.Get("a"), "2");
}

TEST_F(LongTxnTest, ACompactionEndsWhileItsComparesRun) {
  ASSERT_TRUE(member_.Put("a", "1").ok());
  const int64_t revision = member_.server->store().revision();
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(revision);
  member_.server->maintenance().Compact(compaction.SerializeAsString(),
                                        [](absl::Status, const base::Reply&) {});
  const OutcomePointer answer = member_.TxnLater(PutIfAllAreOne());
  member_.clock.AdvanceBy(absl::Seconds(1));
  EXPECT_FALSE(answer->done);
  EXPECT_EQ(member_.server->store().finished_compact_revision(), revision);
  member_.reader.Release();
  member_.Run();
  EXPECT_TRUE(answer->ok());
}

// A learner may have applied what waits here, and told its clients.
TEST_F(LongTxnTest, BesideALearnerReadsWaitForItsCompares) {
  member_.server->members().Add({"http://b:2380"}, /*is_learner=*/true,
                                [](const absl::StatusOr<uint64_t>& id) { EXPECT_TRUE(id.ok()); });
  member_.Run();
  ASSERT_EQ(member_.server->cluster().Learners().size(), 1u);
  member_.TxnLater(PutIfAllAreOne());
  const OutcomePointer put = member_.PutLater("a", "2");
  member_.Run();
  const OutcomePointer get = member_.RangeLater("a");
  member_.Run();
  EXPECT_FALSE(put->done || get->done);
  member_.reader.Release();
  member_.Run();
  EXPECT_TRUE(put->ok() && get->ok());
}

// Whoever waits for an answer hears that there will be none, and nothing more is read for it.
TEST_F(LongTxnTest, StopsWithTheMember) {
  etcdserverpb::TxnRequest txn;
  txn.add_success()->mutable_request_put()->set_key("d");
  AddRange(&txn);
  const OutcomePointer answer = member_.TxnLater(txn);
  member_.Run();
  ASSERT_FALSE(answer->done);
  member_.server->Stop(base::ApiError(base::ErrorId::kStopped));
  EXPECT_EQ(answer->status, base::ApiError(base::ErrorId::kStopped));
  member_.reader.Release();
  member_.Run();
}

// More writes than may usually be unapplied wait for a Txn's compares.
TEST_F(LongTxnTest, ManyWritesMayWaitForItsCompares) {
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("a");
  txn.mutable_compare(0)->set_range_end("z");
  txn.mutable_compare(0)->set_version(1);
  const OutcomePointer answer = member_.TxnLater(txn);
  member_.Run();
  ASSERT_FALSE(answer->done);
  std::vector<OutcomePointer> puts;
  for (uint64_t i = 0; i < kUnappliedEntriesMax + 100; ++i) {
    puts.push_back(member_.PutLater("a", "2"));
    if (i % 100 == 0) member_.Run();
  }
  member_.reader.Release();
  member_.Run();
  EXPECT_TRUE(answer->ok());
  for (const OutcomePointer& put : puts) ASSERT_TRUE(put->ok()) << put->status;
}

// Raft ignores a change of members while an earlier one is not applied; whoever asked for it would
// wait in vain.
TEST_F(LongTxnTest, ChangesOfMembersTakeTurns) {
  member_.TxnLater(PutIfAllAreOne());
  std::vector<uint64_t> added;
  for (const char* url : {"http://b:2380", "http://c:2380"}) {
    member_.server->members().Add({url}, /*is_learner=*/true, [&](absl::StatusOr<uint64_t> id) {
      EXPECT_TRUE(id.ok()) << id.status();
      added.push_back(id.value_or(0));
    });
    member_.Run();
  }
  EXPECT_TRUE(added.empty());
  member_.reader.Release();
  member_.Run();
  EXPECT_EQ(added.size(), 2u);
  EXPECT_EQ(member_.server->cluster().Learners().size(), 2u);
}

// Killed before its answer, it is decided anew from the log.
TEST_F(LongTxnTest, SurvivesACrashBeforeItIsDecided) {
  etcdserverpb::TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_key("a");
  compare->set_range_end("z");
  compare->set_version(1);
  txn.add_success()->mutable_request_put()->set_key("d");
  txn.mutable_success(0)->mutable_request_put()->set_value("1");
  const OutcomePointer answer = member_.TxnLater(txn);
  member_.Run();
  ASSERT_FALSE(answer->done);
  member_.Crash();
  member_.reader.held = false;
  ASSERT_TRUE(member_.Start().ok());
  EXPECT_EQ(member_.Get("d"), "1");
}

}  // namespace
}  // namespace etcdd::server
