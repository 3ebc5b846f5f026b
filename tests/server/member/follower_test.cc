// A member under a leader that the test plays: what it applies, takes in and answers.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/backend/image.h"
#include "proto/raft_internal.pb.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "tests/server/member/follower_fixture.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {
namespace {

// The seed's scenario of this name: entries and states come mixed and faster than they are taken
// in; every state counts, none is outdated when its turn comes, and what is applied only grows.
TEST_F(FollowerTest, ConcurrentApplyAndSnapshot) {
  constexpr int kStates = 50;
  constexpr int kEntries = 101;
  constexpr int kInFlightMax = 16;
  int states = 0;
  int entries = 0;
  uint64_t applied = member_.server->applied_index();
  while (states < kStates || entries < kEntries) {
    for (int i = 0; i < kInFlightMax && (states < kStates || entries < kEntries); ++i) {
      if (entries < kEntries) {
        Append();
        ++entries;
      }
      if (entries % 2 == 0 && states < kStates) {
        SendState();
        ++states;
      }
      // Some turns pass between messages, not enough to take in a state.
      if (i % 3 == 0) member_.Run();
      ASSERT_GE(member_.server->applied_index(), applied);
      applied = member_.server->applied_index();
    }
    member_.Run();
  }
  EXPECT_EQ(member_.server->applied_index(), last_);
  // A state that a newer one overtook in the queue need not be installed.
  EXPECT_GT(installed_.size(), static_cast<size_t>(kStates / 2));
  EXPECT_TRUE(std::is_sorted(installed_.begin(), installed_.end()));
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
  // The last answer to the leader tells that all of it is there.
  uint64_t acknowledged = 0;
  for (const raft::Message& message : transport_.sent) {
    if (message.type == raft::MessageType::kAppResp) {
      EXPECT_FALSE(message.reject);
      acknowledged = std::max(acknowledged, message.index);
    }
  }
  EXPECT_EQ(acknowledged, last_);
}

// What was committed before the state is applied before it, however long that takes.
TEST_F(FollowerTest, StateArrivesWhileATxnMakesUpItsMind) {
  etcdserverpb::TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_key("a");
  compare->set_range_end("b");
  compare->set_version(2);
  txn.add_success()->mutable_request_put()->set_key("k");
  Append(apply::EncodeInternalRequest({1}, apply::RequestKind::kPut, "\n\001a"));
  member_.Run();
  member_.reader.held = true;
  Append(apply::EncodeInternalRequest({2}, apply::RequestKind::kTxn, txn.SerializeAsString()));
  Append();
  member_.Run();
  EXPECT_EQ(member_.server->applied_index(), last_ - 2);
  SendState();
  member_.Run();
  EXPECT_TRUE(installed_.empty());
  EXPECT_EQ(member_.server->applied_index(), last_ - 3);

  member_.reader.Release();
  member_.Run();
  EXPECT_EQ(installed_, std::vector<uint64_t>{last_});
  EXPECT_EQ(member_.server->applied_index(), last_);
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
}

// Raft knows the members of the state already: an older change that is applied now is no news.
TEST_F(FollowerTest, AnOldChangeOfMembersBehindANewerState) {
  etcdserverpb::TxnRequest txn;
  txn.add_compare()->set_key("a");
  txn.mutable_compare(0)->set_range_end("b");
  txn.mutable_compare(0)->set_version(2);
  Append(apply::EncodeInternalRequest({1}, apply::RequestKind::kPut, "\n\001a"));
  member_.Run();
  member_.reader.held = true;
  Append(apply::EncodeInternalRequest({2}, apply::RequestKind::kTxn, txn.SerializeAsString()));
  membership::Member other;
  other.id = 77;
  other.peer_urls = {"http://other:2380"};
  raft::ConfChange change;
  change.node_id = other.id;
  change.context = base::Bytes::Copy(membership::MemberToJson(other));
  AppendEntry(raft::EntryType::kConfChange, raft::Encode(change));
  member_.Run();
  SendState();
  member_.Run();
  member_.reader.Release();
  member_.Run();
  ASSERT_EQ(installed_, std::vector<uint64_t>{last_});
  transport_.sent.clear();
  member_.clock.AdvanceBy(absl::Seconds(10));  // without a leader it asks for votes
  ASSERT_FALSE(transport_.sent.empty());
  for (const raft::Message& message : transport_.sent) EXPECT_EQ(message.to, leader_);
}

// It takes long when there is much of it, and the others may need this member's vote meanwhile.
TEST_F(FollowerTest, VotesWhileAStateIsInstalled) {
  const auto count = [this](raft::MessageType type) {
    return std::count_if(transport_.sent.begin(), transport_.sent.end(),
                         [type](const raft::Message& message) { return message.type == type; });
  };
  int64_t votes = 0;
  int64_t acknowledgements = 0;
  member_.Stop();
  member_.install_image = [&](uint64_t index) {
    transport_.sent.clear();
    Append();
    raft::Message request = FromLeader(raft::MessageType::kVote);
    request.term = kTerm + 1;
    request.index = last_;
    request.log_term = kTerm;
    request.context = base::Bytes::Copy("CampaignTransfer");  // not held back by a leader's lease
    member_.server->events().OnMessage(std::move(request));
    member_.Run();
    votes = count(raft::MessageType::kVoteResp);
    acknowledgements = count(raft::MessageType::kAppResp);
    return Install(index);
  };
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  SendState();
  member_.Run();
  EXPECT_EQ(votes, 1);
  EXPECT_EQ(acknowledgements, 0);
  EXPECT_GT(count(raft::MessageType::kAppResp), 0);
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
  // The entry that came meanwhile is applied behind the state.
  raft::Message heartbeat = FromLeader(raft::MessageType::kHeartbeat);
  heartbeat.term = kTerm + 1;
  heartbeat.commit = last_;
  member_.server->events().OnMessage(std::move(heartbeat));
  member_.Run();
  EXPECT_EQ(member_.server->applied_index(), last_);
}

// Another leader sends a state of its own while the first one is still being installed. What comes
// behind it must not wait for the first.
TEST_F(FollowerTest, VotesWhileASecondStateWaits) {
  std::vector<raft::Message> during;
  member_.Stop();
  member_.install_image = [&](uint64_t index) {
    if (installed_.empty()) {
      transport_.sent.clear();
      SendState();
      member_.Run();
      raft::Message request = FromLeader(raft::MessageType::kVote);
      request.term = kTerm + 1;
      request.index = last_;
      request.log_term = kTerm;
      request.context = base::Bytes::Copy("CampaignTransfer");
      member_.server->events().OnMessage(std::move(request));
      member_.Run();
      during = transport_.sent;
    }
    return Install(index);
  };
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  SendState();
  member_.Run();
  EXPECT_EQ(std::count_if(during.begin(), during.end(),
                          [](const raft::Message& message) {
                            return message.type == raft::MessageType::kVoteResp && !message.reject;
                          }),
            1);
  EXPECT_TRUE(std::none_of(during.begin(), during.end(), [](const raft::Message& message) {
    return message.type == raft::MessageType::kAppResp;
  }));
  EXPECT_EQ(installed_, (std::vector<uint64_t>{last_ - 1, last_}));
  EXPECT_EQ(member_.server->applied_index(), last_);
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
}

TEST_F(FollowerTest, AStateIsTheMemberAfterARestartToo) {
  SendState();
  member_.Run();
  ASSERT_EQ(member_.server->applied_index(), last_);
  member_.Stop();
  member_.backend = images_[last_];
  const absl::Status status = member_.Start(/*wait_until_ready=*/false);
  ASSERT_TRUE(status.ok()) << status;
  member_.Run();
  EXPECT_EQ(member_.server->applied_index(), last_);
  Append();
  member_.Run();
  EXPECT_EQ(member_.server->applied_index(), last_);
}

// Killed after raft took the state and before it became the backend: the old backend does not reach
// what the WAL says and is refused; the image, which is on disk, has to take its place first.
TEST_F(FollowerTest, KilledBeforeTheStateWasInstalled) {
  bool fails = true;
  member_.Stop();
  member_.install_image = [this, &fails](uint64_t index)
      -> absl::StatusOr<std::shared_ptr<mvcc::Backend>> {
    if (fails) return absl::CancelledError("killed");
    return Install(index);
  };
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  SendState();
  member_.Run();
  EXPECT_TRUE(absl::IsCancelled(member_.fatal));
  member_.Stop();
  const absl::Status behind = member_.Start(/*wait_until_ready=*/false);
  EXPECT_TRUE(absl::IsFailedPrecondition(behind)) << behind;
  member_.backend = images_[last_];
  EXPECT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  EXPECT_EQ(member_.server->applied_index(), last_);
}

TEST_F(FollowerTest, AnImageThatCannotBeReadStopsTheMember) {
  member_.install_image = [](uint64_t) -> absl::StatusOr<std::shared_ptr<mvcc::Backend>> {
    return absl::DataLossError("the image is damaged");
  };
  member_.Stop();
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  SendState();
  member_.Run();
  EXPECT_TRUE(absl::IsDataLoss(member_.fatal)) << member_.fatal;
  EXPECT_TRUE(member_.server->stopped());
}

TEST_F(FollowerTest, ItsOwnRemovalStopsItAfterAWhile) {
  raft::ConfChange change;
  change.type = raft::ConfChangeType::kRemoveNode;
  change.node_id = id_;
  raft::Message append = FromLeader(raft::MessageType::kApp);
  append.index = last_;
  append.log_term = 1;
  append.entries = {{raft::EntryType::kConfChange, kTerm, ++last_, raft::Encode(change)}};
  append.commit = last_;
  member_.server->events().OnMessage(std::move(append));
  member_.Run();
  EXPECT_FALSE(member_.removed);
  member_.clock.AdvanceBy(kRemovalGrace);
  EXPECT_TRUE(member_.removed);
  EXPECT_TRUE(member_.fatal.ok());
  member_.Stop();
  const absl::Status again = member_.Start(/*wait_until_ready=*/false);
  EXPECT_TRUE(absl::IsFailedPrecondition(again)) << again;
}

// SRV-023: what waits for a leader goes with its client.
TEST_F(FollowerTest, AWithdrawnWriteDoesNotReachTheLeader) {
  ASSERT_FALSE(member_.server->has_leader());
  const OutcomePointer kept = member_.PutLater("kept", "v");
  absl::Status answer;
  const uint64_t id = member_.server->leases().Revoke(
      7, [&answer](absl::Status status, std::string) { answer = std::move(status); });
  member_.clock.AdvanceBy(absl::Milliseconds(150));
  member_.server->proposals().Withdraw(id);
  EXPECT_TRUE(absl::IsCancelled(answer)) << answer;
  Append();
  member_.Run();
  ASSERT_TRUE(member_.server->has_leader());
  std::vector<std::string> proposed;
  for (const raft::Message& message : transport_.sent) {
    if (message.type != raft::MessageType::kProp) continue;
    for (const raft::Entry& entry : message.entries) proposed.emplace_back(entry.data.view());
  }
  // Besides the member's own attributes.
  const auto has = [&proposed](std::string_view text) {
    return std::any_of(proposed.begin(), proposed.end(), [text](const std::string& entry) {
      return entry.find(text) != std::string::npos;
    });
  };
  EXPECT_TRUE(has("kept"));
  EXPECT_EQ(proposed.size(), 2u);
  EXPECT_FALSE(kept->done);
}

// SRV-021.
TEST_F(FollowerTest, AWriteFromBeforeAnElectionThatIsNeverCommitted) {
  const OutcomePointer put = member_.PutLater("k", "v");
  member_.clock.AdvanceBy(absl::Milliseconds(100));
  for (int i = 0; i < 100 && !put->done; ++i) {
    member_.server->events().OnMessage(FromLeader(raft::MessageType::kHeartbeat));
    member_.clock.AdvanceBy(absl::Milliseconds(100));
  }
  EXPECT_TRUE(base::IsApiError(put->status, base::ErrorId::kTimeoutDueToLeaderFail)) << put->status;
}

// etcd's Go client repeats a write after DeadlineExceeded and after Canceled.
TEST_F(FollowerTest, OnlyAnUnsentWriteGetsAnErrorThatClientsRepeat) {
  Append();
  member_.clock.AdvanceBy(absl::Milliseconds(100));
  ASSERT_TRUE(member_.server->has_leader());
  const OutcomePointer sent = member_.PutLater("sent", "v");
  absl::Status withdrawn;
  const uint64_t id = member_.server->leases().Revoke(
      7, [&withdrawn](absl::Status status, std::string) { withdrawn = std::move(status); });
  member_.clock.AdvanceBy(absl::Seconds(3));
  ASSERT_FALSE(member_.server->has_leader());
  member_.server->proposals().Withdraw(id);
  const OutcomePointer unsent = member_.PutLater("unsent", "v");
  member_.clock.AdvanceBy(absl::Seconds(8));
  EXPECT_TRUE(base::IsApiError(withdrawn, base::ErrorId::kTimeout)) << withdrawn;
  EXPECT_TRUE(base::IsApiError(sent->status, base::ErrorId::kTimeout)) << sent->status;
  EXPECT_TRUE(absl::IsDeadlineExceeded(unsent->status)) << unsent->status;
}

// A process that is paused between a request and raft's next step finds the timeout due first.
TEST_F(FollowerTest, AWriteThatTimedOutAsUnsentIsNeverSent) {
  Append();
  TakeProposals();
  absl::Status answer;
  member_.server->leases().Revoke(
      7, [&answer](absl::Status status, std::string) { answer = std::move(status); });
  member_.server->proposals().FailExpired(member_.clock.Monotonic() + absl::Seconds(8));
  EXPECT_TRUE(absl::IsDeadlineExceeded(answer)) << answer;
  member_.Run();
  EXPECT_EQ(std::ranges::count(transport_.sent, raft::MessageType::kProp, &raft::Message::type), 0);
}

TEST_F(FollowerTest, LargeWaitingProposalsLeaveRoomForSmallOnes) {
  MemoryBudget budget = member_.server->memory().budget();
  budget.requests_bytes_max = 100'000;
  member_.server->memory().SetBudget(budget);
  const auto accepted = [this](size_t value_bytes) {
    for (int count = 0; count < 1000; ++count) {
      const OutcomePointer put = member_.PutLater("k", std::string(value_bytes, 'v'));
      if (!put->done) continue;
      EXPECT_TRUE(base::IsApiError(put->status, base::ErrorId::kTooManyRequests)) << put->status;
      return count;
    }
    return -1;
  };
  EXPECT_EQ(accepted(10'000), 20);
  EXPECT_NEAR(accepted(1000), 97, 3);
}

// SRV-022.
TEST_F(FollowerTest, WhoIsFarBehindTakesNoMore) {
  for (uint64_t i = 0; i < kUnappliedEntriesMax; ++i) Append();
  const OutcomePointer taken = member_.PutLater("k", "v");
  EXPECT_FALSE(taken->done);
  Append();  // allowed for the write that waits
  Append();
  const OutcomePointer refused = member_.PutLater("k", "v");
  ASSERT_TRUE(refused->done);
  EXPECT_TRUE(base::IsApiError(refused->status, base::ErrorId::kTooManyRequests))
      << refused->status;
  TakeProposals();
  EXPECT_TRUE(taken->ok()) << taken->status;
  const OutcomePointer later = member_.PutLater("k", "w");
  TakeProposals();
  EXPECT_TRUE(later->ok()) << later->status;
}

class SmallQuotaTest : public FollowerTest {
 protected:
  SmallQuotaTest() { member_.options.quota_bytes = 64 * 1024; }
};

// KV-082: the quota had room for each of them when it came.
TEST_F(SmallQuotaTest, WhatExceedsItOnItsWayIsAppliedAndRefused) {
  Append();
  TakeProposals();
  const std::string value(40 * 1024, 'v');
  const OutcomePointer first = member_.PutLater("first", value);
  const OutcomePointer second = member_.PutLater("second", value);
  TakeProposals();
  EXPECT_TRUE(first->ok()) << first->status;
  ASSERT_TRUE(second->done);
  EXPECT_TRUE(base::IsApiError(second->status, base::ErrorId::kNoSpace)) << second->status;
  EXPECT_EQ(member_.Get("second", /*serializable=*/true), value);
  EXPECT_TRUE(member_.server->alarms().Active(apply::kAlarmNoSpace));
}

TEST_F(FollowerTest, MembersAreTheTransportsPeers) {
  EXPECT_EQ(transport_.peers.size(), 1u);
  membership::Member third;
  third.id = 77;
  third.peer_urls = {"http://third:2380"};
  raft::ConfChange change;
  change.type = raft::ConfChangeType::kAddLearnerNode;
  change.node_id = third.id;
  change.context = base::Bytes::Copy(membership::MemberToJson(third));
  raft::Message append = FromLeader(raft::MessageType::kApp);
  append.index = last_;
  append.log_term = 1;
  append.entries = {{raft::EntryType::kConfChange, kTerm, ++last_, raft::Encode(change)}};
  append.commit = last_;
  member_.server->events().OnMessage(std::move(append));
  member_.Run();
  EXPECT_EQ(transport_.peers[77], third.peer_urls);
  EXPECT_TRUE(member_.server->cluster().member(77)->is_learner);
}

// --- Beside members of etcd 3.4 -----------------------------------------------------------------

TEST_F(FollowerTest, EntriesOfEtcd34) {
  Append(apply::EncodeV2Put(1, "/0/version", "3.4.0"));
  Append(apply::EncodeV2Put(2, membership::AttributesPath(leader_),
                            R"({"name":"m","clientURLs":["http://h:1"]})"));
  Append(apply::EncodeV2Put(3, "/1/of/somebody", "x"));
  etcdserverpb::AuthUserAddRequest user;
  user.set_name("u");
  user.set_password("secret");
  const auto kind = apply::ToRequestKind(apply::AuthRequestKind::kUserAdd);
  Append(apply::EncodeInternalRequest({4, "", 0}, kind, user.SerializeAsString()));
  member_.Run();
  EXPECT_TRUE(member_.fatal.ok()) << member_.fatal;
  const membership::Cluster& cluster = member_.server->cluster();
  EXPECT_EQ(cluster.version(), "3.4.0");
  EXPECT_EQ(cluster.member(leader_)->name, "m");
  EXPECT_EQ(cluster.member(leader_)->client_urls, std::vector<std::string>{"http://h:1"});
  EXPECT_EQ(member_.server->auth().UserList(), std::vector<std::string>{"u"});
  EXPECT_EQ(member_.server->auth().revision(), 2u);
}

// An entry that they do not know would end them for good.
TEST_F(FollowerTest, BesideEtcd34ItSaysOnlyWhatTheyKnowAndNeverStands) {
  member_.Stop();
  member_.options.joined_release = membership::NewestRelease(membership::kEtcd34);
  ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
  member_.clock.AdvanceBy(absl::Seconds(30));
  for (const raft::Message& message : transport_.sent) {
    EXPECT_NE(message.type, raft::MessageType::kPreVote);
    EXPECT_NE(message.type, raft::MessageType::kVote);
  }
  Append();
  member_.Run();
  member_.server->versions().CancelDowngrade([](absl::StatusOr<std::string>) {});
  member_.Run();
  int proposed = 0;
  for (const raft::Message& message : transport_.sent) {
    if (message.type != raft::MessageType::kProp) continue;
    for (const raft::Entry& entry : message.entries) {
      ++proposed;
      EXPECT_EQ(apply::ParseInternalRequest(entry.data.view())->kind, apply::RequestKind::kV2);
    }
  }
  EXPECT_EQ(proposed, 1);  // its own attributes
}

// Members of etcd 3.5.16 carry out what later ones refuse. Whoever does otherwise than the rest of
// its cluster gets other data.
class LenientTest : public FollowerTest {
 protected:
  void StartAmong(membership::Release release) {
    member_.Stop();
    member_.options.joined_release = release;
    ASSERT_TRUE(member_.Start(/*wait_until_ready=*/false).ok());
    Append(apply::EncodeV2Put(1, "/0/version", "3.5.0"));
    member_.Run();
  }
  template <typename Request>
  void Send(apply::RequestKind kind, const Request& request, const char* user = "") {
    const uint64_t auth_revision = member_.server->auth().revision();
    Append(apply::EncodeInternalRequest({++id_of_request_, user, auth_revision}, kind,
                                        request.SerializeAsString()));
    member_.Run();
  }
  // Whether a put in a Txn inside a Txn is carried out.
  bool PutsInside(const char* user) {
    const int64_t before = member_.server->store().revision();
    etcdserverpb::TxnRequest inner;
    inner.add_success()->mutable_request_put()->set_key("k");
    etcdserverpb::TxnRequest outer;
    *outer.add_success()->mutable_request_txn() = inner;
    Send(apply::RequestKind::kTxn, outer, user);
    return member_.server->store().revision() > before;
  }

  uint64_t id_of_request_ = 100;
  const membership::Release lenient_{membership::kEtcd35, 16};
  const membership::Release strict_ = membership::NewestRelease(membership::kEtcd35);
};

TEST_F(LenientTest, InnerPutsNeedNoRoom) {
  etcdserverpb::AlarmRequest alarm;
  alarm.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  alarm.set_alarm(etcdserverpb::NOSPACE);
  Send(apply::RequestKind::kAlarm, alarm);
  StartAmong(lenient_);
  EXPECT_TRUE(PutsInside(""));
  StartAmong(strict_);
  EXPECT_FALSE(PutsInside(""));
}

TEST_F(LenientTest, InnerPutsNeedNoPermission) {
  for (const char* const name : {"root", "alice"}) {
    etcdserverpb::AuthUserAddRequest user;
    user.set_name(name);
    user.mutable_options()->set_no_password(true);
    Send(apply::ToRequestKind(apply::AuthRequestKind::kUserAdd), user);
  }
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user("root");
  grant.set_role("root");
  Send(apply::ToRequestKind(apply::AuthRequestKind::kUserGrantRole), grant);
  Send(apply::ToRequestKind(apply::AuthRequestKind::kEnable), etcdserverpb::AuthEnableRequest());
  ASSERT_TRUE(member_.server->auth().enabled());
  StartAmong(lenient_);
  EXPECT_TRUE(PutsInside("alice"));
  StartAmong(strict_);
  EXPECT_FALSE(PutsInside("alice"));
  EXPECT_TRUE(PutsInside("root"));
}

TEST_F(LenientTest, ALearnerWithNewUrlsIsListedAsVoterAndHasNoVote) {
  const auto change = [this](raft::ConfChangeType type, uint64_t id, const char* url) {
    membership::Member member;
    member.id = id;
    member.peer_urls = {url};
    raft::ConfChange entry;
    entry.type = type;
    entry.node_id = id;
    entry.context = base::Bytes::Copy(membership::MemberToJson(member));
    AppendEntry(raft::EntryType::kConfChange, raft::Encode(entry));
    member_.Run();
  };
  StartAmong(lenient_);
  change(raft::ConfChangeType::kAddLearnerNode, 77, "http://third:1");
  EXPECT_TRUE(member_.server->cluster().member(77)->is_learner);
  change(raft::ConfChangeType::kUpdateNode, 77, "http://third:2");
  EXPECT_FALSE(member_.server->cluster().member(77)->is_learner);
  // Raft still knows after a restart, and writes it down at the next change.
  StartAmong(lenient_);
  EXPECT_FALSE(member_.server->cluster().member(77)->is_learner);
  change(raft::ConfChangeType::kAddLearnerNode, 78, "http://fourth:1");
  const auto record = member_.backend->Get(mvcc::Bucket::kMeta, kConfStateKey);
  ASSERT_TRUE(record.ok());
  EXPECT_EQ(membership::ConfStateFromJson(*record)->learners, (std::vector<uint64_t>{77, 78}));
}

}  // namespace
}  // namespace etcdd::server
