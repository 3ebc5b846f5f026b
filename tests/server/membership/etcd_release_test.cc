// By whose rules a member applies and writes the log.

#include "server/membership/etcd_release.h"

#include <memory>

#include "gtest/gtest.h"
#include "server/membership/replaced_etcd.h"
#include "tests/mvcc/mem_backend.h"

namespace etcdd::membership {
namespace {

class EtcdReleaseTest : public ::testing::Test {
 protected:
  // The same in a member that has restarted.
  Release Rules(std::optional<Release> joined) {
    EXPECT_TRUE(backend_.Write(*batch_).ok());
    batch_ = backend_.NewBatch();
    Cluster restored(7, 1);
    EXPECT_TRUE(restored.Restore(*backend_.NewView()).ok());
    EXPECT_EQ(ReleaseOf(restored, joined), ReleaseOf(cluster_, joined));
    return ReleaseOf(cluster_, joined);
  }
  void Lower(const char* version) {
    cluster_.SetDowngrade({true, version}, *batch_);
    cluster_.SetVersion(version, *batch_);
  }

  const Release own_ = NewestRelease(kOwnLevel);
  const Release lenient_{kEtcd36, 4};
  mvcc::MemBackend backend_;
  std::unique_ptr<mvcc::Batch> batch_ = backend_.NewBatch();
  Cluster cluster_{7, 1};
};

TEST_F(EtcdReleaseTest, RefusesThePatchThatAppliesNestedPutsWithoutSpace) {
  EXPECT_TRUE(absl::IsFailedPrecondition(ParseRelease("3.7.0").status()));
  EXPECT_TRUE(ParseRelease("3.7.1").ok());
}

TEST_F(EtcdReleaseTest, AnExactReleaseNeedsItsPatch) {
  EXPECT_EQ(ParseExactRelease("3.5.9"), (Release{kEtcd35, 9}));
  for (const char* text : {"", "3.5", "v3.5.9", "3.5.9-rc.1", "3.3.27"}) {
    EXPECT_EQ(ParseExactRelease(text), std::nullopt) << text;
  }
}

TEST_F(EtcdReleaseTest, PatchedReleasesExemptNoMethod) {
  for (const char* text : {"3.4.41", "3.5.27", "3.6.8"}) {
    EXPECT_FALSE(MethodsWithoutLogin(*ParseExactRelease(text)).empty()) << text;
  }
  for (const char* text : {"3.4.42", "3.5.28", "3.6.9", "3.7.0"}) {
    EXPECT_TRUE(MethodsWithoutLogin(*ParseExactRelease(text)).empty()) << text;
  }
}

TEST_F(EtcdReleaseTest, TheBestSourceOfTheReplacedEtcdCountsAndThenTheLastFinding) {
  const auto overrules = [this](const char* text, bool is_copy = false) {
    const ReplacedEtcdClaim claim = {ParseRecord(text).value(), is_copy};
    EXPECT_EQ(ReplacedEtcdIn(ReplacedEtcdField(claim)), claim);
    return Overrules(claim, cluster_);
  };
  EXPECT_TRUE(overrules("3.5.0 assumed", /*is_copy=*/true));
  cluster_.SetReplacedEtcd("3.5.33 assumed", *batch_);
  EXPECT_TRUE(overrules("3.5.0 assumed", /*is_copy=*/true));
  cluster_.SetReplacedEtcd("3.5.0 assumed", *batch_);
  EXPECT_FALSE(overrules("3.5.33 assumed"));
  cluster_.SetReplacedEtcd("3.5.16 stated", *batch_);
  EXPECT_FALSE(overrules("3.5.0 assumed"));
  EXPECT_FALSE(overrules("3.5.16 stated"));
  EXPECT_TRUE(overrules("3.5.33 stated"));
  EXPECT_FALSE(overrules("3.5.33 stated", /*is_copy=*/true));
  EXPECT_TRUE(overrules("3.5.33 seen", /*is_copy=*/true));
}

TEST_F(EtcdReleaseTest, AMemberClaimsWhatItHasFoundOrElseCopiesTheRecord) {
  const ReplacedEtcd stated = ParseRecord("3.5.16 stated").value();
  const ReplacedEtcd seen = ParseRecord("3.5.33 seen").value();
  EXPECT_EQ(ClaimOf(cluster_, std::nullopt), std::nullopt);
  EXPECT_EQ(ClaimOf(cluster_, stated), ReplacedEtcdClaim{stated});
  EXPECT_EQ(KnownReplacedEtcd(cluster_, stated), stated);
  cluster_.SetReplacedEtcd(RecordText(seen), *batch_);
  EXPECT_EQ(ClaimOf(cluster_, stated), (ReplacedEtcdClaim{seen, /*is_copy=*/true}));
  EXPECT_EQ(KnownReplacedEtcd(cluster_, stated), seen);
}

TEST_F(EtcdReleaseTest, TheOldPartOfALogHasOldRules) {
  cluster_.SetVersion("3.6.0", *batch_);
  EXPECT_EQ(Rules(std::nullopt), NewestRelease(kEtcd36));
  EXPECT_EQ(Rules(lenient_), lenient_);
}

TEST_F(EtcdReleaseTest, ADowngradeLimitsWhatIsWrittenAndNotHowItIsApplied) {
  Lower("3.6.0");
  EXPECT_EQ(Rules(std::nullopt), own_);
  EXPECT_EQ(WrittenLevel(cluster_, std::nullopt), kEtcd36);
  cluster_.SetDowngrade({}, *batch_);
  EXPECT_EQ(Rules(std::nullopt), own_) << "cancelled, and the version has not risen yet";
  EXPECT_EQ(Rules(lenient_), lenient_) << "completed, and this member has joined afterwards";
}

TEST_F(EtcdReleaseTest, AFinishedMigrationStaysFinished) {
  cluster_.SetVersion("3.7.0", *batch_);
  cluster_.FinishMigration(*batch_);
  Lower("3.6.0");
  EXPECT_EQ(Rules(lenient_), own_);
  cluster_.SetDowngrade({}, *batch_);
  EXPECT_EQ(Rules(lenient_), own_);
}

}  // namespace
}  // namespace etcdd::membership
