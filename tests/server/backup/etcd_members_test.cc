// Who is in a cluster of etcd, where its database has older facts.

#include "server/backup/interop/etcd_members.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/backup/interop/receive_database.h"
#include "server/base/coding.h"
#include "server/membership/cluster.h"
#include "server/start/bootstrap.h"
#include "snap/membership_json.h"
#include "tests/mvcc/bolt_fixture.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/server/images/backend_disks.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

using membership::Member;
using mvcc::Bucket;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr uint64_t kNormal = static_cast<uint64_t>(raft::EntryType::kNormal);
constexpr uint64_t kConfChange = static_cast<uint64_t>(raft::EntryType::kConfChange);

std::string Text(const std::vector<Member>& members) { return membership::MembersToJson(members); }

class EtcdMembersTest : public ::testing::Test {
 protected:
  EtcdMembersTest() {
    EXPECT_TRUE(fs_.CreateDirs(dir_.SnapDir()).ok());
    wal::Options options;
    options.clock = &clock_;
    options.segment_bytes = 4096;
    auto created = wal::Wal::Create(fs_, options, dir_.WalDir(), "metadata");
    EXPECT_TRUE(created.ok()) << created.status();
    wal_ = *std::move(created);
  }

  void Change(raft::ConfChangeType type, const Member& member, const std::string& context) {
    raft::ConfChange change;
    change.type = type;
    change.node_id = member.id;
    change.context = base::Bytes::Copy(context);
    Append(kConfChange, raft::Encode(change).view());
  }
  void Add(raft::ConfChangeType type, const Member& member) {
    Change(type, member, membership::MemberToJson(member));
  }
  void Append(uint64_t type, std::string_view data) {
    ++last_;
    const wal::EntryView entry{static_cast<int32_t>(type), 1, last_, data};
    ASSERT_TRUE(wal_->Save({1, 0, last_}, {&entry, 1}).ok());
    ASSERT_TRUE(wal_->Sync().ok());
  }
  std::string At(uint64_t applied) {
    const auto members = MembersAt(fs_, dir_, applied);
    return members.ok() ? Text(*members) : members.status().ToString();
  }

  testing::FakeClock clock_;
  testing::FaultFileSystem fs_;
  const server::DataDir dir_{"/data"};
  std::unique_ptr<wal::Wal> wal_;
  uint64_t last_ = 0;
};

TEST_F(EtcdMembersTest, TheLogTellsWhatHasChanged) {
  Member one{1, "one", {"http://a:1"}, {}, false};
  Member two{2, "", {"http://b:1"}, {}, false};
  Add(raft::ConfChangeType::kAddNode, one);
  Add(raft::ConfChangeType::kAddLearnerNode, two);
  two.is_learner = true;
  EXPECT_EQ(At(last_), Text({one, two}));
  Change(raft::ConfChangeType::kAddNode, two, membership::PromotionToJson(2));
  two.is_learner = false;
  const uint64_t promoted = last_;
  EXPECT_EQ(At(promoted), Text({one, two}));

  two.name = "two";
  two.client_urls = {"http://b:2"};
  Append(kNormal,
         apply::EncodeV2Put(7, membership::AttributesPath(2), membership::AttributesToJson(two))
             .view());
  two.peer_urls = {"http://c:1"};
  Add(raft::ConfChangeType::kUpdateNode, two);
  EXPECT_EQ(At(last_), Text({one, two}));
  Change(raft::ConfChangeType::kRemoveNode, one, "");
  EXPECT_EQ(At(last_), Text({two}));
  const Member as_it_was{2, "", {"http://b:1"}, {}, false};
  EXPECT_EQ(At(promoted), Text({one, as_it_was})) << "the rest is to be applied yet";
}

TEST_F(EtcdMembersTest, AReceivedStateHasTheMembersOfItsSnapshot) {
  testing::BackendDisks disks(fs_);
  server::InstallOptions options;
  options.fs = &fs_;
  options.clock = &clock_;
  options.open_backend = [&disks](const std::string& path) { return disks.Open(path); };
  snap::Membership document;
  document.members = {{2, {"http://b:1"}, false, "two", {"http://b:2"}}};
  raft::Snapshot snapshot;
  snapshot.index = 1;
  snapshot.data = base::Bytes::Copy(snap::MembershipJson(document));
  std::string index;
  base::AppendBigEndian64(1, &index);
  for (const char* const version : {"3.5.0", "3.6.0"}) {
    mvcc::MemBackend origin;
    const auto batch = origin.NewBatch();
    batch->Put(Bucket::kMeta, server::kConsistentIndexKey, index);
    batch->Put(Bucket::kCluster, "clusterVersion", version);
    batch->Put(Bucket::kMembers, "2", R"({"id":2,"peerURLs":["http://b:1"],"isLearner":true})");
    ASSERT_TRUE(origin.Write(*batch).ok());
    options.snap_dir = base::JoinPath("/snap", version);
    ASSERT_TRUE(fs_.CreateDirs(options.snap_dir).ok());
    const auto sink = ReceiveState(options, snapshot);
    ASSERT_TRUE(sink->Append(bolt::FileOf(origin)).ok());
    ASSERT_EQ(sink->Commit(), absl::OkStatus());

    const auto copy = server::InstallImage(options, 1).value();
    membership::Cluster cluster(0, 0);
    ASSERT_TRUE(cluster.Restore(*copy->NewView()).ok());
    // From 3.6 on the database is right.
    const bool is_old = std::string_view(version) == "3.5.0";
    EXPECT_EQ(cluster.Voters().size(), is_old ? 1u : 0u) << version;
    EXPECT_EQ(cluster.members().at(0).name, is_old ? "two" : "");
  }
}

}  // namespace
}  // namespace etcdd::backup
