// A member comes to life: new, again, and after every kind of loss.

#include "server/start/bootstrap.h"

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/base/coding.h"
#include "tests/server/member/member_fixture.h"
#include "tests/wal/whole_log.h"

namespace etcdd::server {
namespace {

class BootstrapTest : public ::testing::Test {
 protected:
  absl::StatusOr<Bootstrapped> Start() {
    return Bootstrap(member_.fs, member_.bootstrap, *member_.backend);
  }
  void SetConsistentIndex(uint64_t index) {
    auto batch = member_.backend->NewBatch();
    std::string bytes;
    base::AppendBigEndian64(index, &bytes);
    batch->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, bytes);
    ASSERT_TRUE(member_.backend->Write(*batch).ok());
  }
  MemberFixture member_;
};

TEST_F(BootstrapTest, NewMemberHasOneCommittedEntryThatAddsItself) {
  member_.bootstrap.peer_urls = {"http://127.0.0.1:33801"};
  member_.bootstrap.cluster_token = "tok";
  const auto started = Start();
  ASSERT_TRUE(started.ok()) << started.status();
  EXPECT_FALSE(started->restarted);
  EXPECT_EQ(started->member_id, 0x25b50d13d364e517u);
  EXPECT_EQ(started->cluster_id, 0xf7257449d41f157bu);
  EXPECT_EQ(started->applied, 0u);
  EXPECT_EQ(started->storage->LastIndex(), 1u);
  EXPECT_EQ(started->storage->hard_state().commit, 1u);
}

TEST_F(BootstrapTest, RestartKeepsTheIdsWhateverTheOptionsSay) {
  uint64_t member_id = 0;
  {
    const auto started = Start();
    ASSERT_TRUE(started.ok());
    member_id = started->member_id;
  }
  member_.bootstrap.cluster_token = "another";
  member_.bootstrap.peer_urls = {"http://127.0.0.1:1"};
  const auto started = Start();
  ASSERT_TRUE(started.ok());
  EXPECT_TRUE(started->restarted);
  EXPECT_EQ(started->member_id, member_id);
}

TEST_F(BootstrapTest, LostWalIsRefused) {
  SetConsistentIndex(5);
  const auto started = Start();
  EXPECT_TRUE(absl::IsFailedPrecondition(started.status()));
  EXPECT_TRUE(absl::StrContains(started.status().message(), "holds data up to index 5"));
}

TEST_F(BootstrapTest, BackendAheadOfTheWalIsRefused) {
  ASSERT_TRUE(Start().ok());
  SetConsistentIndex(2);
  const auto started = Start();
  EXPECT_TRUE(absl::IsFailedPrecondition(started.status()));
  EXPECT_TRUE(absl::StrContains(started.status().message(), "is ahead of the WAL"));
}

class AfterSnapshotTest : public BootstrapTest {
 protected:
  // Runs a member until it has a snapshot, with old segments gone.
  void SetUp() override {
    member_.options.snapshot_count = 5;
    member_.options.snapshot_catchup_entries = 1;
    ASSERT_TRUE(member_.Start().ok());
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(member_.Put("k", "v").ok());
    member_.Crash();
  }
};

TEST_F(AfterSnapshotTest, EmptyBackendBehindTheSnapshotIsRefusedByName) {
  member_.backend = std::make_shared<mvcc::MemBackend>();
  member_.bootstrap.backend_existed = false;
  const absl::Status missing = Start().status();
  EXPECT_TRUE(absl::IsFailedPrecondition(missing));
  EXPECT_TRUE(absl::StrContains(missing.message(), "of the backend is missing")) << missing;
  member_.bootstrap.backend_existed = true;
  const absl::Status behind = Start().status();
  EXPECT_TRUE(absl::StrContains(behind.message(), "index 0) does not match with snapshot"))
      << behind;
}

TEST_F(AfterSnapshotTest, BackendBetweenSnapshotAndEndOfLogIsBroughtUpToDate) {
  const auto started = Start();
  ASSERT_TRUE(started.ok()) << started.status();
  EXPECT_GT(started->snapshot_index, 0u);
  EXPECT_GE(started->applied, started->snapshot_index);
  EXPECT_EQ(started->storage->FirstIndex(), started->snapshot_index + 1);
}

TEST_F(AfterSnapshotTest, UnreadableConsistentIndexIsRefused) {
  auto batch = member_.backend->NewBatch();
  batch->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, "abc");
  ASSERT_TRUE(member_.backend->Write(*batch).ok());
  EXPECT_TRUE(absl::IsDataLoss(Start().status()));
}

// --- Several members ---

class SeveralMembersTest : public BootstrapTest {
 protected:
  static membership::Member Named(const std::string& name) {
    membership::Member member;
    member.name = name;
    member.peer_urls = {"http://" + name + ":2380"};
    return member;
  }
  // The options of one of the members a, b and c of a new cluster.
  static void MakeOneOfThree(const std::string& name, MemberFixture* member) {
    member->bootstrap.name = name;
    member->bootstrap.peer_urls = Named(name).peer_urls;
    for (const char* other : {"a", "b", "c"}) {
      if (other != name) member->bootstrap.others.push_back(Named(other));
    }
  }
  static std::vector<wal::Entry> LogOf(MemberFixture& member) {
    auto contents = wal::ReadWholeLog(member.fs, member.bootstrap.wal_dir, {});
    EXPECT_TRUE(contents.ok()) << contents.status();
    return std::move(contents->entries);
  }
};

TEST_F(SeveralMembersTest, EachOfANewClusterWritesTheSameFirstEntries) {
  std::vector<std::string> first;
  uint64_t cluster_id = 0;
  for (const char* name : {"a", "b", "c"}) {
    MemberFixture member;
    MakeOneOfThree(name, &member);
    const auto started = Bootstrap(member.fs, member.bootstrap, *member.backend);
    ASSERT_TRUE(started.ok()) << started.status();
    EXPECT_EQ(started->member_id,
              membership::MakeMemberId(member.bootstrap.peer_urls, "etcd-cluster"));
    EXPECT_EQ(started->storage->hard_state().commit, 3u);
    std::vector<std::string> entries;
    for (const wal::Entry& entry : LogOf(member)) entries.emplace_back(entry.data.view());
    ASSERT_EQ(entries.size(), 3u);
    if (first.empty()) {
      first = entries;
      cluster_id = started->cluster_id;
    }
    EXPECT_EQ(entries, first);
    EXPECT_EQ(started->cluster_id, cluster_id);
  }
}

// The id of a cluster that has begun with one member follows from that member's id.
TEST_F(SeveralMembersTest, TheFirstMemberJoinsAgainWithoutEntries) {
  member_.bootstrap.join = JoinedCluster{membership::MakeClusterId({13}), 13, {Named("b")}};
  for (int start = 0; start < 2; ++start) {
    const auto joined = Start();
    ASSERT_TRUE(joined.ok()) << joined.status();
    EXPECT_EQ(joined->storage->LastIndex(), 0u);
  }
}

TEST_F(SeveralMembersTest, AJoiningMemberBeginsWithNothingAndTheIdsItWasGiven) {
  member_.bootstrap.join = JoinedCluster{0xbeef, 13, {Named("a"), Named("b"), Named("c")}};
  {
    const auto joined = Start();
    ASSERT_TRUE(joined.ok()) << joined.status();
    EXPECT_EQ(joined->cluster_id, 0xbeefu);
    EXPECT_EQ(joined->member_id, 13u);
    EXPECT_EQ(joined->storage->LastIndex(), 0u);
    EXPECT_EQ(joined->remotes.size(), 3u);
  }
  // Killed before it was told anything, it is still a member of that cluster and of no other.
  member_.bootstrap.join.reset();
  const auto again = Start();
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_TRUE(again->restarted);
  EXPECT_EQ(again->cluster_id, 0xbeefu);
  EXPECT_EQ(again->storage->LastIndex(), 0u);
  EXPECT_TRUE(again->remotes.empty());
}

// One of three, whose log ends with entries that it does not show as committed.
class ForcedMemberTest : public SeveralMembersTest {
 protected:
  struct Logged {
    raft::EntryType type;
    base::Bytes data;
  };
  static Logged Put(const std::string& key) {
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value("v");
    return {raft::EntryType::kNormal,
            apply::EncodeInternalRequest({}, apply::RequestKind::kPut, put.SerializeAsString())};
  }
  static Logged Change(raft::ConfChangeType type, uint64_t id) {
    membership::Member member = Named("elsewhere");
    member.id = id;
    raft::ConfChange change;
    change.type = type;
    change.node_id = id;
    change.context = base::Bytes::Copy(membership::MemberToJson(member));
    return {raft::EntryType::kConfChange, raft::Encode(change)};
  }
  // They have a later term than the hard state, as after a torn write.
  static void Prepare(MemberFixture& member, const std::vector<Logged>& end, uint64_t commit = 3) {
    MakeOneOfThree("a", &member);
    auto started = Bootstrap(member.fs, member.bootstrap, *member.backend);
    ASSERT_TRUE(started.ok());
    std::vector<wal::EntryView> entries;
    for (const Logged& one : end) {
      entries.push_back({static_cast<int32_t>(one.type), 2, 4 + entries.size(), one.data.view()});
    }
    ASSERT_TRUE(started->wal->Save({1, 0, commit}, entries).ok());
    ASSERT_TRUE(started->wal->Close().ok());
    member.bootstrap.force_new_cluster = true;
  }
  std::vector<Logged> RequestsAndChanges() const {
    using Type = raft::ConfChangeType;
    return {Put("1"), Change(Type::kAddNode, 77),       Put("2"), Change(Type::kUpdateNode, self_),
            Put("3"), Change(Type::kRemoveNode, self_), Put("4")};
  }
  void ExpectAloneWithAllRequests(MemberFixture& member) const {
    const absl::Status status = member.Start();
    ASSERT_TRUE(status.ok()) << status;
    EXPECT_TRUE(member.server->is_leader());
    const auto members = member.server->cluster().members();
    ASSERT_EQ(members.size(), 1u);
    EXPECT_EQ(members[0].id, self_);
    EXPECT_EQ(members[0].peer_urls, Named("a").peer_urls);
    EXPECT_EQ(member.server->cluster().removed_ids().size(), 2u);
    for (const char* key : {"1", "2", "3", "4"}) EXPECT_EQ(member.Get(key), "v") << key;
  }

  const uint64_t self_ = membership::MakeMemberId(Named("a").peer_urls, "etcd-cluster");
};

// BOOT-007.
TEST_F(ForcedMemberTest, KeepsRequestsAndDropsChangesOfMembership) {
  Prepare(member_, RequestsAndChanges());
  ExpectAloneWithAllRequests(member_);
  // Once more, with nothing left to remove.
  member_.Stop();
  ExpectAloneWithAllRequests(member_);
}

TEST_F(ForcedMemberTest, LosesNothingWhenInterruptedAndRepeated) {
  bool survived = false;
  for (uint64_t operations = 0; !survived; ++operations) {
    ASSERT_LT(operations, 200u);
    for (uint64_t seed = 0; seed < 4; ++seed) {
      SCOPED_TRACE(absl::StrCat(operations, " operations, seed ", seed));
      MemberFixture member;
      Prepare(member, RequestsAndChanges());
      member.fs.PowerOffAfter(operations);
      survived = Bootstrap(member.fs, member.bootstrap, *member.backend).ok();
      seed == 0 ? member.fs.Crash() : member.fs.CrashAtRandom(*base::NewSeededRandom(seed));
      ExpectAloneWithAllRequests(member);
    }
  }
}

TEST_F(ForcedMemberTest, TakesNewPeerUrlsButNotTheDefault) {
  Prepare(member_, {});
  const std::vector<std::string> of_removed = Named("b").peer_urls;
  for (const auto& flag : {of_removed, {"http://localhost:2380"}}) {
    member_.bootstrap.peer_urls = flag;
    ASSERT_TRUE(member_.Start().ok());
    EXPECT_EQ(member_.server->cluster().member(self_)->peer_urls, of_removed);
    member_.Stop();
  }
}

TEST_F(ForcedMemberTest, RefusesAMemberThatWasRemoved) {
  Prepare(member_, {Change(raft::ConfChangeType::kRemoveNode, self_)}, /*commit=*/4);
  const absl::Status status = Start().status();
  EXPECT_TRUE(absl::StrContains(status.message(), "was removed from its cluster")) << status;
  EXPECT_EQ(LogOf(member_).size(), 4u);
}

TEST_F(SeveralMembersTest, ForceNewClusterMakesALearnerAVoter) {
  member_.bootstrap.join = JoinedCluster{0xbeef, 13, {}};
  {
    auto joined = Start();
    ASSERT_TRUE(joined.ok());
    std::vector<base::Bytes> changes;
    for (const uint64_t id : {11, 13}) {
      membership::Member member = Named(std::to_string(id));
      member.id = id;
      member.is_learner = id == 13;
      raft::ConfChange change;
      change.type = member.is_learner ? raft::ConfChangeType::kAddLearnerNode
                                      : raft::ConfChangeType::kAddNode;
      change.node_id = id;
      change.context = base::Bytes::Copy(membership::MemberToJson(member));
      changes.push_back(raft::Encode(change));
    }
    const std::vector<wal::EntryView> entries = {{1, 1, 1, changes[0].view()},
                                                 {1, 1, 2, changes[1].view()}};
    ASSERT_TRUE(joined->wal->Save({1, 0, 2}, entries).ok());
    ASSERT_TRUE(joined->wal->Close().ok());
  }
  member_.bootstrap.force_new_cluster = true;
  const absl::Status status = member_.Start();
  ASSERT_TRUE(status.ok()) << status;
  EXPECT_TRUE(member_.server->is_leader());
  const auto members = member_.server->cluster().members();
  ASSERT_EQ(members.size(), 1u);
  EXPECT_EQ(members[0].id, 13u);
  EXPECT_FALSE(members[0].is_learner);
}

// Power fails after each disk operation of the first start; the next start must work, and the
// member it makes must take writes.
TEST_F(BootstrapTest, CrashAtEveryOperationOfTheFirstStartIsHarmless) {
  for (const bool random_crash : {false, true}) {
    bool survived = false;
    for (uint64_t operations = 0; !survived; ++operations) {
      ASSERT_LT(operations, 200u);
      MemberFixture member;
      member.fs.PowerOffAfter(operations);
      survived = Bootstrap(member.fs, member.bootstrap, *member.backend).ok();
      if (random_crash) {
        member.fs.CrashAtRandom(*member.random);
      } else {
        member.fs.Crash();
      }
      const absl::Status status = member.Start();
      ASSERT_TRUE(status.ok()) << "after " << operations << " operations: " << status;
      ASSERT_TRUE(member.Put("k", "v").ok());
      ASSERT_EQ(member.server->cluster().members().size(), 1u);
    }
  }
}

}  // namespace
}  // namespace etcdd::server
