// When a new history may repeat revisions, and for how long a member says so.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>

#include "server/backup/replay/next_revision.h"
#include "server/datadir/reuse_note.h"
#include "server/lifecycle/failover/sources.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::server {
namespace {

using enum membership::RevisionReuse;

constexpr int64_t kBillion = 1'000'000'000;

// A member whose only peer answers with the same log.
class FailoverReuseTest : public ::testing::Test {
 protected:
  FailoverReuseTest() {
    own_.others = {peer_.urls = {"http://peer:2380"}};
    own_.cluster_id = peer_.identity.cluster_id = 7;
    own_.bootstrap_id = peer_.bootstrap_id = 100;
    own_.log_term = peer_.identity.log_term = 2;
    own_.log_index = peer_.identity.log_index = 50;
    peer_.identity.revision = 40;
    peer_.kind = SurveyedPeer::Kind::kOwnCluster;
  }
  membership::RevisionReuse With(uint64_t bump) const {
    FailoverRecord record = own_;
    record.bump_step = bump;
    NoteSources({peer_}, archive_, &record);
    record.has_heard_all = HasHeardAll(record, {peer_});
    return ReuseAfter(*ParseFailoverRecord(EncodeFailoverRecord(record)));
  }

  FailoverRecord own_;
  SurveyedPeer peer_;
  ArchivedHistory archive_;
};

TEST_F(FailoverReuseTest, AMemberThatHasHeardAllOthersNeedsABumpOnlyIfItIsBehind) {
  EXPECT_EQ(With(0), kNone);
  ++peer_.identity.log_index;
  EXPECT_EQ(With(0), kNotBumped);
  EXPECT_EQ(With(kBillion), kNone);
}

TEST_F(FailoverReuseTest, ASilentOrEmptyPeerMayHaveFailedOverBefore) {
  for (const auto kind : {SurveyedPeer::Kind::kSilent, SurveyedPeer::Kind::kWithoutLog,
                          SurveyedPeer::Kind::kOtherCluster}) {
    peer_.kind = kind;
    EXPECT_EQ(With(0), kNotBumped);
    EXPECT_EQ(With(kBillion), kUnseenBump);
  }
}

TEST_F(FailoverReuseTest, APeerOnNewFilesCannotTellWhatItHasServedBefore) {
  peer_.bootstrap_id = 0;
  peer_.identity.bootstrap = {.state = membership::BootstrapId::State::kFounding, .value = 200};
  EXPECT_EQ(With(kBillion), kUnseenBump);
}

TEST_F(FailoverReuseTest, AnArchiveShowsEarlierFailoversButNotTheLastWrites) {
  peer_.kind = SurveyedPeer::Kind::kSilent;
  archive_.own = {"own", 50, 40, 2};
  EXPECT_EQ(With(kBillion), kNone);
  EXPECT_EQ(With(10), kNotBumped);
  EXPECT_EQ(With(0), kNotBumped);
}

TEST_F(FailoverReuseTest, TheOnlyMemberLacksNothingUnlessTheArchiveIsAhead) {
  own_.others.clear();
  peer_.kind = SurveyedPeer::Kind::kSilent;
  EXPECT_EQ(With(0), kNone);
  archive_.own = {"own", 49, 39, 2};
  EXPECT_EQ(With(0), kNone);
  archive_.own = {"own", 51, 41, 2};
  EXPECT_EQ(With(0), kNotBumped);
}

TEST(RestoreReuseTest, ARestoreNeedsHeadroomAndASourceThatShowsTheLastCluster) {
  using replay::ReuseAfterRestore;
  const replay::DiskRevisions data{.current = 50, .has_files = true};
  const replay::DiskRevisions older_data{.set_aside = 50, .has_files = true};
  EXPECT_EQ(ReuseAfterRestore({.disk = data}, 2 * kBillion, false), kNone);
  EXPECT_EQ(ReuseAfterRestore({.archived = 50}, 2 * kBillion, false), kNone);
  EXPECT_EQ(ReuseAfterRestore({.restored = 40}, 2 * kBillion, true), kNone);
  EXPECT_EQ(ReuseAfterRestore({.restored = 40}, 2 * kBillion, false), kUnseenBump);
  EXPECT_EQ(ReuseAfterRestore({.disk = older_data, .archived = 50}, 2 * kBillion, false),
            kUnseenBump);
  EXPECT_EQ(ReuseAfterRestore({.disk = data}, 0, false), kNotBumped);
  EXPECT_EQ(ReuseAfterRestore({.disk = data}, 51, true), kNotBumped);
  EXPECT_EQ(ReuseAfterRestore({.archived = 3 * kBillion}, 2 * kBillion, true), kNotBumped);
}

TEST(ReuseNoteTest, ItLastsADayFromTheFirstStart) {
  testing::FaultFileSystem fs;
  const DataDir dir("/data");
  ASSERT_TRUE(fs.CreateDirs(dir.SnapDir()).ok());
  const auto start_at = [&](int hours) {
    const absl::Time now = absl::FromUnixSeconds(kBillion) + absl::Hours(hours);
    return AnnounceRevisionReuse(fs, dir, now).TextAt(now).value_or("");
  };
  EXPECT_EQ(start_at(0), "");
  ASSERT_TRUE(NoteRevisionReuse(fs, dir, kNotBumped).ok());
  const std::string first = start_at(100);
  EXPECT_THAT(first, ::testing::HasSubstr("restart all clients"));
  ASSERT_TRUE(NoteRevisionReuse(fs, dir, kNone).ok());
  EXPECT_EQ(start_at(123), first);
  EXPECT_EQ(start_at(125), "");
  ASSERT_TRUE(NoteRevisionReuse(fs, dir, kUnseenBump).ok());
  EXPECT_NE(start_at(126), "");
}

}  // namespace
}  // namespace etcdd::server
