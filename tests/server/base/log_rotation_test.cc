// Log files that grow, on a disk in memory.

#include "server/base/log/log_rotation.h"

#include <zlib.h>

#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/check.h"
#include "tests/support/fake_clock.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::base {
namespace {

using ::testing::ElementsAre;

std::string Unzipped(std::string bytes) {
  std::string text(1 << 20, '\0');
  z_stream stream{};
  ETCDD_CHECK(inflateInit2(&stream, 15 + 16) == Z_OK);
  stream.next_in = reinterpret_cast<Bytef*>(bytes.data());
  stream.avail_in = static_cast<uInt>(bytes.size());
  stream.next_out = reinterpret_cast<Bytef*>(text.data());
  stream.avail_out = static_cast<uInt>(text.size());
  ETCDD_CHECK(inflate(&stream, Z_FINISH) == Z_STREAM_END);
  text.resize(stream.total_out);
  inflateEnd(&stream);
  return text;
}

class LogRotationTest : public ::testing::Test {
 protected:
  LogRotationTest() { ETCDD_CHECK(fs_.CreateDirs("/log").ok()); }

  void Open(LogRotation rotation) {
    auto opened = RotatingLogFile::Open({&fs_, &clock_, &strand_}, "/log/etcd.log", rotation);
    ETCDD_CHECK(opened.ok());
    log_ = *std::move(opened);
    clock_.RunReady();
  }
  // Ten bytes with the new line; a day passes.
  void WriteDay(char letter) {
    log_->Write(std::string(9, letter));
    clock_.AdvanceBy(absl::Hours(24));
  }
  std::vector<std::string> Names() { return *fs_.List("/log"); }
  std::string Content(const std::string& name) { return *ReadFile(fs_, "/log/" + name); }

  testing::FaultFileSystem fs_;
  testing::FakeClock clock_;  // begins at 2026-01-01
  testing::FakeStrand strand_{&clock_};
  std::unique_ptr<RotatingLogFile> log_;
};

TEST_F(LogRotationTest, AFullFileIsPutAsideUnderItsTime) {
  Open({.file_bytes_max = 20});
  for (const char letter : {'a', 'b', 'c'}) WriteDay(letter);
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-03T00-00-00.000.log", "etcd.log"));
  EXPECT_EQ(Content("etcd-2026-01-03T00-00-00.000.log"), "aaaaaaaaa\nbbbbbbbbb\n");
  EXPECT_EQ(Content("etcd.log"), "ccccccccc\n");
}

TEST_F(LogRotationTest, AnExistingFileIsContinued) {
  Open({.file_bytes_max = 20});
  WriteDay('a');
  Open({.file_bytes_max = 20});
  WriteDay('b');
  EXPECT_EQ(Content("etcd.log"), "aaaaaaaaa\nbbbbbbbbb\n");
}

TEST_F(LogRotationTest, AnEmptiedFileGetsNoHole) {
  Open({.file_bytes_max = 20});
  WriteDay('a');
  ASSERT_TRUE(fs_.Open("/log/etcd.log", OpenMode::kTruncate).ok());
  WriteDay('b');
  EXPECT_EQ(Content("etcd.log"), "bbbbbbbbb\n");
}

TEST_F(LogRotationTest, ARotationCreatesADeletedDirectory) {
  Open({.file_bytes_max = 10});
  WriteDay('a');
  ASSERT_TRUE(fs_.RemoveTree("/log").ok());
  WriteDay('b');
  EXPECT_EQ(Content("etcd.log"), "bbbbbbbbb\n");
}

TEST_F(LogRotationTest, ALineLongerThanAFileGetsItsOwn) {
  Open({.file_bytes_max = 5});
  WriteDay('a');
  WriteDay('b');
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-02T00-00-00.000.log", "etcd.log"));
}

TEST_F(LogRotationTest, SeveralInOneMillisecondAreAllKept) {
  Open({.file_bytes_max = 10});
  for (const char* line : {"111111111", "222222222", "333333333"}) log_->Write(line);
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-01T00-00-00.000.log",
                                   "etcd-2026-01-01T00-00-00.001.log", "etcd.log"));
}

TEST_F(LogRotationTest, OldFilesGoByCountAndByAge) {
  Open({.file_bytes_max = 10, .files_max = 2});
  for (const char letter : {'a', 'b', 'c', 'd', 'e'}) WriteDay(letter);
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-04T00-00-00.000.log",
                                   "etcd-2026-01-05T00-00-00.000.log", "etcd.log"));
  clock_.AdvanceBy(absl::Hours(24));
  Open({.file_bytes_max = 10, .age_days_max = 2});  // looked at when the log is opened, too
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-05T00-00-00.000.log", "etcd.log"));
}

TEST_F(LogRotationTest, OldFilesAreCompressed) {
  Open({.file_bytes_max = 10, .files_max = 2, .compress = true});
  for (const char letter : {'a', 'b', 'c', 'd'}) WriteDay(letter);
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-03T00-00-00.000.log.gz",
                                   "etcd-2026-01-04T00-00-00.000.log.gz", "etcd.log"));
  EXPECT_EQ(Unzipped(Content("etcd-2026-01-04T00-00-00.000.log.gz")), "ccccccccc\n");
}

TEST_F(LogRotationTest, LargeFilesAreCompressedWhole) {
  std::string text;
  for (int i = 0; text.size() < 700'000; ++i) text += std::to_string(i * 7919);
  Open({.file_bytes_max = 10, .compress = true});
  log_->Write(text);
  WriteDay('b');
  EXPECT_EQ(Unzipped(Content("etcd-2026-01-01T00-00-00.000.log.gz")), text + "\n");
}

TEST_F(LogRotationTest, OtherFilesAreLeftAlone) {
  for (const char* name : {"/log/etcd-old.log", "/log/other-2026-01-01T00-00-00.000.log"}) {
    ASSERT_TRUE(fs_.Open(name, OpenMode::kCreate).ok());
  }
  Open({.file_bytes_max = 10, .files_max = 1});
  for (const char letter : {'a', 'b', 'c'}) WriteDay(letter);
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-03T00-00-00.000.log", "etcd-old.log", "etcd.log",
                                   "other-2026-01-01T00-00-00.000.log"));
}

// Losing a line must not lose the others.
TEST_F(LogRotationTest, AFailingDiskCostsOnlyTheLinesOfThatTime) {
  Open({.file_bytes_max = 20});
  WriteDay('a');
  fs_.Inject({.op = testing::FileOp::kWrite});
  WriteDay('b');
  WriteDay('c');
  fs_.Inject({.op = testing::FileOp::kRename});
  WriteDay('d');
  WriteDay('e');
  EXPECT_THAT(Names(), ElementsAre("etcd-2026-01-05T00-00-00.000.log", "etcd.log"));
  EXPECT_EQ(Content("etcd-2026-01-05T00-00-00.000.log"), "aaaaaaaaa\nccccccccc\nddddddddd\n");
  EXPECT_EQ(Content("etcd.log"), "eeeeeeeee\n");
}

}  // namespace
}  // namespace etcdd::base
