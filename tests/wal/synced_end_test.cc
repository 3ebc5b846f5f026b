// Damage that looks like a torn write, in a log that has noted how far it is synced.

#include "wal/synced_end.h"

#include <cstdint>
#include <string>

#include "tests/wal/log_fixture.h"

namespace etcdd::wal {
namespace {

class SyncedEndTest : public LogTest {
 protected:
  static constexpr char kNote[] = "/member/wal-end";
  static constexpr size_t kSectorBytes = 512;

  Options options() override {
    Options options = LogTest::options();
    options.synced_end_path = kNote;
    return options;
  }
  void Write(uint64_t first, uint64_t last) {
    for (uint64_t index = first; index <= last; ++index) {
      SaveAndSync({1, 1, index - 1}, {MakeEntry(index, 1, 200)});
    }
  }
  // The log is refused, and the evidence stays.
  void ExpectRefusedWith(const std::string& content) {
    wal_.reset();
    WriteFile(kFirstSegment, content);
    const absl::Status status = Reopen();
    EXPECT_TRUE(absl::IsDataLoss(status)) << status;
    EXPECT_NE(status.message().find(kFirstSegment), std::string::npos) << status;
    EXPECT_EQ(base::ReadFile(fs_, kFirstSegment).value_or(""), content);
  }
};

TEST_F(SyncedEndTest, EveryZeroedSectorAndEveryCutIsRefused) {
  Create();
  const size_t header_bytes = ReadTail().size();  // without it, the error names the directory
  Write(1, 10);
  const std::string whole = ReadTail();
  for (size_t at = 0; at < whole.size(); at += kSectorBytes) {
    SCOPED_TRACE(at);
    ExpectRefusedWith(std::string(whole).replace(at, kSectorBytes, kSectorBytes, '\0'));
  }
  for (size_t size = header_bytes; size < whole.size(); ++size) {
    SCOPED_TRACE(size);
    ExpectRefusedWith(whole.substr(0, size));
  }
}

TEST_F(SyncedEndTest, AnOlderCopyIsRefusedAfterARestartToo) {
  Create();
  Write(1, 9);
  const std::string older = ReadTail();
  Write(10, 10);
  ASSERT_EQ(fs_.RemoveFile(kNote), absl::OkStatus());  // as earlier releases leave a log
  ASSERT_EQ(Reopen(), absl::OkStatus());
  ExpectRefusedWith(older);
}

TEST_F(SyncedEndTest, AMissingLastSegmentIsRefused) {
  segment_bytes_ = 1024;
  Create();
  Write(1, 10);
  wal_.reset();
  const std::string last = base::JoinPath(kDir, Segments().back());
  ASSERT_EQ(fs_.RemoveFile(last), absl::OkStatus());
  EXPECT_EQ(Reopen(), absl::DataLossError(last + ": the last segment of the log is missing"));
}

TEST_F(SyncedEndTest, ATornWriteBehindTheLastSyncIsCut) {
  Create();
  Write(1, 9);
  const size_t synced = ReadTail().size();
  ASSERT_EQ(Save({}, {MakeEntry(10, 1, 200)}).status(), absl::OkStatus());
  wal_.reset();
  WriteFile(kFirstSegment, ReadTail().substr(0, synced + 100));
  ASSERT_EQ(Reopen(), absl::OkStatus());
  EXPECT_EQ(contents_.entries.size(), 9U);
}

TEST_F(SyncedEndTest, ADamagedNoteIsWrittenAgain) {
  Create();
  Write(1, 3);
  const std::string note = base::ReadFile(fs_, kNote).value_or("");
  ASSERT_FALSE(note.empty());
  for (size_t at = 0; at < note.size(); ++at) {
    std::string flipped = note;
    flipped[at] ^= 0x40;
    WriteFile(kNote, flipped);
    ASSERT_EQ(Reopen(), absl::OkStatus()) << at;
    EXPECT_EQ(base::ReadFile(fs_, kNote).value_or(""), note);
  }
}

}  // namespace
}  // namespace etcdd::wal
