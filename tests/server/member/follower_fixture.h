#pragma once

// A member under a leader that the test plays.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "mvcc/backend/image.h"
#include "server/base/coding.h"
#include "tests/server/member/member_fixture.h"
#include "tests/server/member/recording_transport.h"

namespace etcdd::server {

class FollowerTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kTerm = 2;

  void SetUp() override {
    membership::Member leader;
    leader.name = "leader";
    leader.peer_urls = {"http://leader:2380"};
    member_.bootstrap.others = {leader};
    member_.transport = &transport_;
    member_.install_image = [this](uint64_t index) { return Install(index); };
    member_.options.short_range_keys_max = 0;
    const absl::Status status = member_.Start(/*wait_until_ready=*/false);
    ASSERT_TRUE(status.ok()) << status;
    member_.Run();
    id_ = member_.server->identity().member_id;
    for (const auto& [peer, urls] : transport_.peers) leader_ = peer;
    ASSERT_NE(leader_, 0u);
    last_ = 2;  // one entry for each first member
  }

  absl::StatusOr<std::shared_ptr<mvcc::Backend>> Install(uint64_t index) {
    auto found = images_.find(index);
    if (found == images_.end()) return absl::NotFoundError("no such image");
    installed_.push_back(index);
    return found->second;
  }

  // The member's state with everything up to `index` in it.
  std::shared_ptr<mvcc::MemBackend> ImageAt(uint64_t index) {
    auto copy = std::make_shared<mvcc::MemBackend>();
    mvcc::ImageReader reader(member_.backend->NewView());
    EXPECT_TRUE(mvcc::LoadImage([&reader] { return reader.Next(); }, *copy).ok());
    auto batch = copy->NewBatch();
    std::string bytes;
    base::AppendBigEndian64(index, &bytes);
    batch->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, bytes);
    EXPECT_TRUE(copy->Write(*batch).ok());
    return copy;
  }

  raft::Message FromLeader(raft::MessageType type) {
    raft::Message message;
    message.type = type;
    message.from = leader_;
    message.to = id_;
    message.term = kTerm;
    return message;
  }
  // One more entry, committed at once.
  void Append(base::Bytes data = {}) { AppendEntry(raft::EntryType::kNormal, std::move(data)); }
  void AppendEntry(raft::EntryType type, base::Bytes data) {
    raft::Message append = FromLeader(raft::MessageType::kApp);
    append.index = last_;
    append.log_term = last_ <= 2 ? 1 : kTerm;
    append.entries = {{type, kTerm, ++last_, std::move(data)}};
    append.commit = last_;
    member_.server->events().OnMessage(std::move(append));
  }
  // The leader takes what the member passes on to it, and commits each entry by itself.
  void TakeProposals() {
    for (member_.Run(); !transport_.sent.empty(); member_.Run()) {
      const std::vector<raft::Message> sent = std::exchange(transport_.sent, {});
      for (const raft::Message& message : sent) {
        if (message.type != raft::MessageType::kProp) continue;
        for (const raft::Entry& entry : message.entries) {
          Append(entry.data);
          member_.Run();
        }
      }
    }
  }
  // The member gets the state with one entry more instead of that entry.
  void SendState() {
    raft::Message message = FromLeader(raft::MessageType::kSnap);
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->index = ++last_;
    snapshot->term = kTerm;
    snapshot->conf_state.voters = {std::min(id_, leader_), std::max(id_, leader_)};
    message.snapshot = std::move(snapshot);
    images_[last_] = ImageAt(last_);
    member_.server->events().OnMessage(std::move(message));
  }

  RecordingTransport transport_;
  std::map<uint64_t, std::shared_ptr<mvcc::MemBackend>> images_;
  std::vector<uint64_t> installed_;
  MemberFixture member_;
  uint64_t id_ = 0;
  uint64_t leader_ = 0;
  uint64_t last_ = 0;
};

}  // namespace etcdd::server
