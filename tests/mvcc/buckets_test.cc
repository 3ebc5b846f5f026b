// The table of buckets, and that storage, images, backups and hashes follow it.

#include "mvcc/backend/buckets.h"

#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/backend/image.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/store/hash_kv.h"
#include "tests/mvcc/bolt_fixture.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/support/temp_dir.h"

namespace etcdd::mvcc {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

void Put(Backend& backend, Bucket bucket, std::string_view key) {
  const auto batch = backend.NewBatch();
  batch->Put(bucket, key, "value");
  ASSERT_TRUE(backend.Write(*batch).ok());
}

void SetLevel(Backend& backend, FeatureLevel level) {
  const auto batch = backend.NewBatch();
  PutFeatureLevel(level, *batch);
  ASSERT_TRUE(backend.Write(*batch).ok());
}

std::string ImageOf(const Backend& backend) {
  ImageReader reader(backend.NewView());
  std::string image;
  for (std::string piece; !(piece = reader.Next().value()).empty();) image += piece;
  return image;
}

absl::Status Load(std::string image, Backend& into) {
  return LoadImage([&]() -> absl::StatusOr<std::string> { return std::exchange(image, {}); }, into);
}

absl::Status Restore(const std::string& file, bolt::OwnBuckets own, Backend& into) {
  return bolt::CopyView(bolt::FileView(bolt::OpenBytes(file).value(), own), into,
                        [] { return absl::OkStatus(); });
}

// Released storage and images have these ids and names. A new bucket adds a line; none changes.
TEST(BucketsTest, IdsNamesAndLevelsStay) {
  using Row = std::tuple<int, std::string_view, FeatureLevel>;
  std::vector<Row> rows;
  for (const Bucket bucket : ReplicatedBuckets()) {
    FeatureLevel from = 0;
    while (!IsReplicated(bucket, from)) ++from;
    rows.emplace_back(static_cast<int>(bucket), BucketName(bucket), from);
  }
  EXPECT_THAT(rows,
              ElementsAre(Row(0, "alarm", 0), Row(1, "auth", 0), Row(2, "authRoles", 0),
                          Row(3, "authUsers", 0), Row(4, "cluster", 0), Row(5, "key", 0),
                          Row(6, "lease", 0), Row(7, "members", 0), Row(8, "members_removed", 0),
                          Row(9, "meta", 0), Row(16, "etcdd", 1)));
  EXPECT_EQ(static_cast<int>(Bucket::kIndex), 10);
}

TEST(BucketsTest, ImageBackupAndHashCoverEachReplicatedBucket) {
  MemBackend origin;
  SetLevel(origin, kFeatureLevelMax);
  for (const Bucket bucket : ReplicatedBuckets()) {
    SCOPED_TRACE(BucketName(bucket));
    const uint32_t before = HashBackend(*origin.NewView()).value();
    Put(origin, bucket, "record");
    EXPECT_NE(HashBackend(*origin.NewView()).value(), before);
    MemBackend loaded;
    ASSERT_TRUE(Load(ImageOf(origin), loaded).ok());
    EXPECT_TRUE(loaded.Get(bucket, "record").ok());
    MemBackend restored;
    ASSERT_TRUE(Restore(bolt::FileOf(origin), bolt::OwnBuckets::kShown, restored).ok());
    EXPECT_TRUE(restored.Get(bucket, "record").ok());
  }
}

TEST(BucketsTest, AtLevelZeroImagesAndBackupsShowNothingOfEtcdds) {
  MemBackend origin;
  Put(origin, Bucket::kMeta, "record");
  EXPECT_EQ(ImageOf(origin).substr(0, 12), std::string("etcddimg\0\0\0\1", 12));
  EXPECT_EQ(bolt::OpenBytes(bolt::FileOf(origin)).value()->Buckets().size(), 10U);
  SetLevel(origin, 1);
  EXPECT_EQ(ImageOf(origin).substr(0, 12), std::string("etcddimg\0\0\0\2", 12));
  EXPECT_EQ(bolt::OpenBytes(bolt::FileOf(origin)).value()->Buckets().size(), 11U);
}

TEST(BucketsTest, OwnBucketsThatEtcdCarriedAlongAreLeftOut) {
  MemBackend origin;
  SetLevel(origin, 1);
  Put(origin, Bucket::kEtcdd, "record");
  Put(origin, Bucket::kMeta, "record");
  MemBackend copy;
  ASSERT_TRUE(Restore(bolt::FileOf(origin), bolt::OwnBuckets::kHidden, copy).ok());
  EXPECT_EQ(ReadFeatureLevel(*copy.NewView()).value(), 0U);
  EXPECT_FALSE(copy.Get(Bucket::kEtcdd, "record").ok());
  EXPECT_TRUE(copy.Get(Bucket::kMeta, "record").ok());
}

TEST(BucketsTest, AStateOfAHigherLevelIsNotCopiedInPart) {
  MemBackend origin;
  SetLevel(origin, kFeatureLevelMax + 1);
  MemBackend copy;
  const absl::Status copied =
      bolt::CopyView(*origin.NewView(), copy, [] { return absl::OkStatus(); });
  EXPECT_THAT(std::string(copied.message()), HasSubstr("run a newer etcdd"));
  EXPECT_EQ(ImageReader(origin.NewView()).Next().status(), copied);
  EXPECT_EQ(bolt::FileStream(origin.NewView()).Measure().status(), copied);
}

TEST(BucketsTest, AStorageOpensUpToTheHighestLevel) {
  for (const bool by_loader : {false, true}) {
    for (const FeatureLevel level : {kFeatureLevelMax, kFeatureLevelMax + 1}) {
      const testing::TempDir dir;
      const std::string path = absl::StrCat(dir.path(), "/db");
      {
        const std::unique_ptr<Backend> backend = OpenRocksBackend(path, {}).value();
        if (by_loader) {
          const auto loader = backend->NewLoader();
          ASSERT_TRUE(loader->Add(Bucket::kEtcdd, "featureLevel", absl::StrCat(level)).ok());
          ASSERT_TRUE(loader->Finish().ok());
        } else {
          SetLevel(*backend, level);
        }
        ASSERT_TRUE(backend->Flush().ok());
      }
      const auto again = OpenRocksBackend(path, {});
      if (level == kFeatureLevelMax) {
        ASSERT_TRUE(again.ok()) << again.status();
        EXPECT_EQ(ReadFeatureLevel(*(*again)->NewView()).value(), level);
      } else {
        EXPECT_THAT(std::string(again.status().message()),
                    HasSubstr(absl::StrCat("has the format \"etcdd-backend-", level + 1)));
      }
    }
  }
}

}  // namespace
}  // namespace etcdd::mvcc
