// What others hear of apply: changes of users and roles, and the stream of applied entries.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/watch/watch_stream.h"
#include "server/member/state/applied_stream.h"
#include "tests/server/member/follower_fixture.h"
#include "tests/server/member/member_fixture.h"

namespace etcdd::server {
namespace {

using apply::AuthRequestKind;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// Notes events, each with the auth revision under which it leaves, and changes of that.
class AuthOrderTest : public ::testing::Test, public mvcc::WatchSink {
 protected:
  void SetUp() override {
    ASSERT_TRUE(member_.Start().ok());
    first_revision_ = member_.server->auth().revision();
    member_.server->apply_loop().OnAuthChanged([this] { Note("told"); });
    stream_ = member_.server->watch_hub().NewStream(this);
    mvcc::WatchCreate all;
    all.key = "a";
    all.range_end = "z";
    ASSERT_TRUE(stream_->Create(all).has_value());
  }

  bool Send(std::string_view head, const base::Bytes& events) override {
    etcdserverpb::WatchResponse response;
    EXPECT_TRUE(response.ParseFromString(std::string(head).append(events.view())));
    for (const auto& event : response.events()) Note(event.kv().key());
    return true;
  }
  void Note(const std::string& what) {
    const auth::AuthStore& auth = member_.server->auth();
    heard_.push_back(
        absl::StrCat(what, " ", auth.revision() - first_revision_, auth.enabled() ? " on" : ""));
  }
  void Propose(AuthRequestKind kind, const std::string& body) {
    MemberCore& core = *member_.server;
    core.Propose(apply::ToRequestKind(kind), body, [](const absl::Status&, const base::Reply&) {});
  }
  void AddRole(const std::string& name) {
    etcdserverpb::AuthRoleAddRequest request;
    request.set_name(name);
    Propose(AuthRequestKind::kRoleAdd, request.SerializeAsString());
  }

  MemberFixture member_;
  uint64_t first_revision_ = 0;
  std::vector<std::string> heard_;
  std::unique_ptr<mvcc::WatchStream> stream_;
};

TEST_F(AuthOrderTest, AChangeIsToldBetweenTheEventsAroundIt) {
  member_.PutLater("a", "");
  AddRole("one");
  member_.PutLater("b", "");
  member_.PutLater("c", "");
  AddRole("two");
  AddRole("two");  // refused
  AddRole("three");
  member_.PutLater("d", "");
  member_.Run();
  EXPECT_THAT(heard_, ElementsAre("a 0", "told 1", "b 1", "c 1", "told 2", "told 3", "d 3"));
}

TEST_F(AuthOrderTest, SoIsTheSwitchThatLeavesTheRevisionAsItIs) {
  etcdserverpb::AuthUserAddRequest user;
  user.set_name("root");
  user.mutable_options()->set_no_password(true);
  Propose(AuthRequestKind::kUserAdd, user.SerializeAsString());
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  Propose(AuthRequestKind::kUserGrantRole, grant.SerializeAsString());
  member_.PutLater("a", "");
  Propose(AuthRequestKind::kEnable, "");
  member_.Run();
  EXPECT_THAT(heard_, ElementsAre("told 1", "told 2", "a 2", "told 2 on"));
}

TEST_F(AuthOrderTest, ManyChangesTakeSeveralTurns) {
  constexpr size_t kRoles = 300;
  for (size_t i = 0; i < kRoles; ++i) AddRole(absl::StrCat("role", i));
  size_t heard_by_next_turn = 0;
  member_.server->apply_loop().OnAuthChanged([&] {
    if (heard_.size() > 1) return;
    member_.server->strand().Post([&] { heard_by_next_turn = heard_.size(); });
  });
  member_.Run();
  EXPECT_EQ(heard_.size(), kRoles);
  EXPECT_LT(heard_by_next_turn, kRoles / 2);
}

class AppliedStreamTest : public ::testing::Test {
 protected:
  static constexpr int kPuts = 300;

  void SetUp() override {
    member_.options.snapshot_count = 20;
    member_.options.snapshot_catchup_entries = 5;
    member_.options.changes_at_once_max = 10;
    member_.options.store.sweeps_max = 0;
    member_.bootstrap.log.memory_bytes = 10'000;
    member_.bootstrap.log.piece_bytes = 1000;
    member_.disk_free_bytes = [this] { return disk_free_bytes_; };
    ASSERT_TRUE(member_.Start().ok());
  }

  std::unique_ptr<AppliedStream> Open(const std::string& name, uint64_t first) {
    return std::make_unique<AppliedStream>(&member_.server->apply_loop(), name, first, [] {});
  }
  uint64_t Next() const { return member_.server->applied_index() + 1; }
  void Put(int count) {
    for (int i = 0; i < count; ++i) {
      ASSERT_TRUE(member_.Put(absl::StrCat("k", i), std::string(1000, 'v')).ok());
    }
  }
  // The keys of puts, and "?" for other entries, up to the newest one. nullopt: a gap.
  std::optional<std::vector<std::string>> Read(AppliedStream& stream) {
    std::vector<std::string> keys;
    while (true) {
      uint64_t index = stream.next_index();
      const auto entries = stream.Next(5000);
      if (!entries.ok()) {
        EXPECT_TRUE(absl::IsOutOfRange(entries.status())) << entries.status();
        return std::nullopt;
      }
      if (index > member_.server->applied_index()) return keys;
      if (entries->empty()) member_.Run();  // they are read from the files
      EXPECT_LE(entries->size(), 5u);
      for (const raft::Entry& entry : *entries) {
        EXPECT_EQ(entry.index, index++);
        const auto request = apply::ParseInternalRequest(entry.data.view());
        const bool is_put = request && request->kind == apply::RequestKind::kPut;
        keys.emplace_back(is_put ? apply::ParsePut(request->body)->key : "?");
      }
    }
  }
  static std::vector<std::string> Keys(int count) {
    std::vector<std::string> keys;
    keys.reserve(static_cast<size_t>(count));
    for (int i = 0; i < count; ++i) keys.push_back(absl::StrCat("k", i));
    return keys;
  }

  uint64_t disk_free_bytes_ = uint64_t{1} << 40;
  MemberFixture member_;
};

TEST_F(AppliedStreamTest, ASlowReaderGetsAllEntriesAndThenTheLogDropsThem) {
  const uint64_t first = Next();
  const auto stream = Open("slow", first);
  Put(kPuts);
  EXPECT_EQ(Read(*stream), Keys(kPuts));
  EXPECT_EQ(Read(*stream), Keys(0));
  EXPECT_EQ(Read(*Open("late", first)), std::nullopt);
}

TEST_F(AppliedStreamTest, ItsReaderHearsOfEachCommitAndMayCloseIt) {
  const int64_t revision = member_.server->store().revision();
  std::vector<std::string> heard;
  std::optional<AppliedStream> stream;
  stream.emplace(&member_.server->apply_loop(), "eager", Next(), [&] {
    heard.push_back(
        absl::StrCat(Read(*stream)->back(), " at ", member_.server->store().revision() - revision));
    if (heard.size() == 2) stream.reset();
  });
  Put(3);
  EXPECT_THAT(heard, ElementsAre("k0 at 1", "k1 at 2"));
}

TEST_F(AppliedStreamTest, ASuspendedEntryComesAtItsCommit) {
  Put(30);
  const auto stream = Open("reader", Next());
  member_.reader.held = true;
  etcdserverpb::TxnRequest txn;
  auto* range = txn.add_success()->mutable_request_delete_range();
  range->set_key("k");
  range->set_range_end("l");
  member_.TxnLater(txn);
  member_.Put("behind", "");
  EXPECT_THAT(Read(*stream).value(), IsEmpty());
  member_.reader.Release();
  member_.Run();
  EXPECT_THAT(Read(*stream).value(), ElementsAre("?", "behind"));
}

TEST_F(AppliedStreamTest, TwoHoldersDoNotReleaseEachOther) {
  auto closed = Open("closed", Next());
  const auto fast = Open("fast", Next());
  const auto slow = Open("slow", Next());
  Put(kPuts);
  closed.reset();
  EXPECT_EQ(Read(*fast), Keys(kPuts));
  EXPECT_EQ(Read(*slow), Keys(kPuts));
}

TEST_F(AppliedStreamTest, AFullDiskEndsOnlyTheHoldThatTakesTooMuch) {
  const auto far_behind = Open("far behind", Next());
  Put(kPuts);
  const auto near = Open("near", Next());
  disk_free_bytes_ = 200'000;
  Put(100);
  EXPECT_EQ(Read(*far_behind), std::nullopt);
  EXPECT_EQ(Read(*near), Keys(100));
}

TEST_F(AppliedStreamTest, EntriesThatAreKeptByCountLeaveRoomOnASmallDisk) {
  member_.Crash();
  member_.options.snapshot_catchup_entries = 5000;
  ASSERT_TRUE(member_.Start().ok());
  const uint64_t first = Next();
  Put(200);
  EXPECT_EQ(Read(*Open("much room", first)), Keys(200));
  disk_free_bytes_ = 400'000;
  Put(60);
  EXPECT_EQ(Read(*Open("beyond a quarter of it", first)), std::nullopt);
}

TEST_F(AppliedStreamTest, LogIsKeptBySizeOnlyForOthersAndLeavesRoomOnASmallDisk) {
  member_.Crash();
  member_.options.snapshot_catchup_entries = 0;
  member_.bootstrap.log.catch_up_bytes = 5000;
  ASSERT_TRUE(member_.Start().ok());
  Put(kPuts);
  const uint64_t alone = Next();
  Put(100);
  EXPECT_EQ(Read(*Open("no other member", alone)), std::nullopt);
  member_.server->members().Add({"http://joiner:2380"}, /*is_learner=*/true,
                                [](const absl::StatusOr<uint64_t>& id) { EXPECT_TRUE(id.ok()); });
  member_.Run();
  const uint64_t first = Next();
  Put(100);
  EXPECT_EQ(Read(*Open("much room", first)), Keys(100));
  disk_free_bytes_ = 400'000;
  const uint64_t second = Next();
  Put(60);
  EXPECT_EQ(Read(*Open("beyond a quarter of it", first)), std::nullopt);
  EXPECT_EQ(Read(*Open("within", second)), Keys(60));
}

TEST_F(AppliedStreamTest, AfterARestartItGoesOnFromWhatTheLogHas) {
  const uint64_t first = Next();
  Put(3);
  member_.Crash();
  ASSERT_TRUE(member_.Start().ok());
  std::vector<std::string> keys = Read(*Open("again", first)).value();
  std::erase(keys, "?");
  EXPECT_EQ(keys, Keys(3));
}

TEST_F(FollowerTest, AnImageIsToldAsAChangeOfUsersAndEndsStreamsOfEntries) {
  std::vector<std::string> heard;
  member_.server->apply_loop().OnAuthChanged([&] { heard.emplace_back("users"); });
  AppliedStream stream(&member_.server->apply_loop(), "reader", last_ + 1,
                       [&] { heard.emplace_back("applied"); });
  SendState();
  member_.Run();
  EXPECT_EQ(heard, (std::vector<std::string>{"users", "applied"}));
  EXPECT_TRUE(absl::IsOutOfRange(stream.Next(1000).status()));
}

// CLUS-042, as at a start and at the entry that sets the version.
TEST_F(FollowerTest, AnImageOfANewerClusterStopsTheMember) {
  SendState();
  auto batch = images_[last_]->NewBatch();
  membership::Cluster(1, id_).SetVersion("3.99.0", *batch);
  ASSERT_TRUE(images_[last_]->Write(*batch).ok());
  member_.Run();
  EXPECT_TRUE(absl::IsFailedPrecondition(member_.fatal)) << member_.fatal;
}

}  // namespace
}  // namespace etcdd::server
