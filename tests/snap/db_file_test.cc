// Database snapshots that etcd or an earlier release has left as files.

#include "snap/db_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "server/base/disk/files.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::snap {
namespace {

class DbFileTest : public ::testing::Test {
 protected:
  DbFileTest() { EXPECT_EQ(fs_.CreateDirs("/snap"), absl::OkStatus()); }

  testing::FaultFileSystem fs_;
  DbFiles files_{fs_, "/snap"};
};

TEST(DbFileName, IsTheIndex) {
  EXPECT_EQ(FormatDbName(0x1f), "000000000000001f.snap.db");
  EXPECT_EQ(ParseDbName("00000000000000ff.snap.db"), 255u);
  EXPECT_EQ(ParseDbName(FormatDbName(UINT64_MAX)), UINT64_MAX);
  for (const char* name : {"1f.snap.db", "000000000000001F.snap.db", "000000000000001f.snap",
                           "tmp-000000000000001f.snap.db.0", "000000000000001f.snap.db.broken"}) {
    EXPECT_FALSE(ParseDbName(name)) << name;
  }
}

TEST_F(DbFileTest, ALargeOneIsReadInPieces) {
  const std::string first(1 << 20, 'a');
  ASSERT_EQ(base::WriteWhole(fs_, files_.PathOf(1), first + "rest"), absl::OkStatus());
  DbFileReader reader = files_.Open(1).value();
  EXPECT_EQ(reader.bytes(), first.size() + 4);
  EXPECT_TRUE(reader.Next().value() == first);
  EXPECT_EQ(reader.Next().value(), "rest");
  EXPECT_EQ(reader.Next().value(), "");
  EXPECT_TRUE(absl::IsNotFound(files_.Open(2).status()));
}

TEST_F(DbFileTest, RemovalKeepsEverythingElse) {
  for (const std::string& path : {files_.PathOf(1), files_.PathOf(200), std::string("/snap/db")}) {
    ASSERT_EQ(base::WriteWhole(fs_, path, "x"), absl::OkStatus());
  }
  ASSERT_EQ(files_.RemoveAll(), absl::OkStatus());
  EXPECT_THAT(*fs_.List("/snap"), ::testing::ElementsAre("db"));
}

TEST_F(DbFileTest, AReadErrorIsReported) {
  ASSERT_EQ(base::WriteWhole(fs_, files_.PathOf(1), "x"), absl::OkStatus());
  fs_.Inject({.op = testing::FileOp::kRead});
  EXPECT_FALSE(files_.Open(1)->Next().ok());
}

}  // namespace
}  // namespace etcdd::snap
