#include "server/lifecycle/interrupted_install.h"

#include <string>

#include "gtest/gtest.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

TEST(InterruptedInstallTest, AFailedSyncDoesNotLeaveTheWalBehindTheNewBackend) {
  testing::FakeClock clock;
  testing::FaultFileSystem fs;
  const DataDir dir("/data");
  ASSERT_TRUE(InitDataDir(fs, dir).ok());
  const std::string incoming = UnusedIncomingPath(fs, dir.SnapDir(), 9);
  ASSERT_TRUE(fs.CreateDirs(incoming).ok());
  ASSERT_TRUE(MarkAsReceived(fs, incoming).ok());
  wal::Options options;
  options.clock = &clock;
  auto log = wal::Wal::Create(fs, options, dir.WalDir(), "\x08\x07\x10\x2a").value();
  ASSERT_TRUE(log->SaveSnapshot({9, 1, "conf"}).ok());
  ASSERT_TRUE(log->Save({1, 0, 9}, {}).ok());
  fs.Inject({.op = testing::FileOp::kSync});
  ASSERT_FALSE(log->Sync().ok());
  log.reset();

  ASSERT_TRUE(FinishInterruptedInstall(fs, clock, dir).ok());
  fs.Crash();
  EXPECT_EQ(CurrentBackendDir(fs, dir.SnapDir()).value().index, 9U);
  EXPECT_EQ(wal::NewestSnapshotRecord(fs, dir.WalDir()).value().index, 9U);
}

}  // namespace
}  // namespace etcdd::server
