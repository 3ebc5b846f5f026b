// Names, log files and bases: what is written is read back, and nothing else is.

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zstd.h>

#include "absl/strings/str_replace.h"
#include "server/backup/archive/base_file.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/state_hash.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/base/crc32c.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"
#include "tests/server/backup/archive/history.h"

namespace etcdd::archive {
namespace {

constexpr auto kLoss = absl::StatusCode::kDataLoss;

class Format : public ::testing::Test {
 protected:
  absl::StatusOr<std::string> ReadBase(const File& file, size_t piece_bytes = 100) {
    const auto store = bucket_.Open(piece_bytes);
    std::string all;
    ETCDD_RETURN_IF_ERROR(ReadBasePieces(*store, file, [&](std::string_view piece) {
      all += piece;
      return absl::OkStatus();
    }));
    return all;
  }
  File WriteBase(const std::string& content) {
    File file = history_.Base(5);
    file.bytes = content.size();
    std::string bytes = EncodeHeader(file, {});
    Compressor compressor;
    compressor.Add(content, &bytes);
    compressor.Finish(&bytes);
    bucket_.Set(file.Name(), bytes);
    return file;
  }

  objects::MemoryBucket bucket_;
  History history_{&bucket_};
};

// Archives outlive programs.
TEST_F(Format, NamesAndDigestsNeverChange) {
  EXPECT_EQ(history_.Log(2, 3).Name(),
            "20260101T000001.000000Z-00000000000000c1-00000001/00000000000000000001-first/log/"
            "00000000000000000003-feb5bac1cc8bac0e-3-1767225603000000-1-bdec24614692c5ea-52-0-"
            "00000001.log.zst");
}

TEST_F(Format, EveryKindOfNameIsReadBack) {
  history_.Log(1, 3);
  history_.Base(3, /*proved=*/true);
  for (const auto& [name, bytes] : bucket_.Objects()) {
    const std::optional<File> file = ParseName(name);
    ASSERT_TRUE(file.has_value()) << name;
    EXPECT_EQ(file->end, history_.At(3));
    for (const std::string& other :
         {name + ".tmp", "copy/" + name, absl::StrReplaceAll(name, {{"first", "other"}}),
          absl::StrReplaceAll(name, {{"/00", "/0"}}), absl::StrReplaceAll(name, {{"c1", "C1"}})}) {
      EXPECT_FALSE(ParseName(other).has_value()) << other;
    }
  }
}

TEST_F(Format, LogKeepsTypesTermsRulesAndTimesThatDoNotGoBack) {
  std::vector<ArchivedEntry> entries = history_.Entries(1, 5);
  entries[1].entry.data = base::Bytes::Copy(objects::Pattern(100'000));
  entries[1].rules = {membership::Release{{3, 5}, 21}, 3};
  entries[2].time = Second(0);
  entries[2].time_is_late = true;
  entries[3].entry = {raft::EntryType::kConfChange, 2, 4, {}};
  entries[4].entry = {raft::EntryType::kNormal, 3, 5, {}};
  const auto store = bucket_.Open(7);
  for (const uint32_t level : {0u, 1u}) {
    const LogLabel label{.revision = 7, .level = level};
    const Tail start = StartOf(history_.Base(1).generation);
    const WrittenLog log = WriteLog(*store, start, absl::MakeSpan(entries), label).value();
    EXPECT_EQ(entries[2].time, Second(2));
    EXPECT_EQ(log.tail.unique_entry, (UniqueEntry{3, entries[1].digest}));
    EXPECT_EQ(log.file.stored_bytes, bucket_.Objects().at(log.file.Name()).size());
    EXPECT_EQ(ReadLog(*store, log.file).value(), entries);
    EXPECT_EQ(ReadTail(*store, log.file).value(), log.tail);
  }
}

TEST_F(Format, OnlyAMergeSpendsTimeOnRandomText) {
  const auto random = base::NewSeededRandom(1);
  std::string text(100'000, '\0');
  for (char& letter : text) letter = static_cast<char>('0' + random->Next() % 64);
  const auto stored_bytes = [&](const std::string& data, uint32_t level) {
    std::vector<ArchivedEntry> entries = history_.Entries(1, 1);
    entries[0].entry.data = base::Bytes::Copy(data);
    const Tail start = StartOf(history_.Base(1).generation);
    return WriteLog(*bucket_.Open(), start, absl::MakeSpan(entries), {.level = level})
        .value()
        .file.stored_bytes;
  };
  EXPECT_GT(stored_bytes(text, 0), 100'000u);
  EXPECT_LT(stored_bytes(text, 1), 80'000u);
  EXPECT_LT(stored_bytes(text + text, 0), 110'000u);
}

TEST_F(Format, LogThatIsCutChangedOrLongerIsNamed) {
  const File file = history_.Log(1, 4);
  const std::string bytes = bucket_.Objects()[file.Name()];
  const auto whole = UnpackLog(file, bytes).value();
  EXPECT_THAT(UnpackLog(file, bytes + "x"), FailsWith(kLoss, file.Name()));
  for (size_t i = 0; i < bytes.size(); ++i) {
    EXPECT_THAT(UnpackLog(file, bytes.substr(0, i)), FailsWith(kLoss, file.Name())) << i;
    std::string changed = bytes;
    changed[i] ^= 4;
    // A few bits of a zstd frame mean nothing.
    const auto read = UnpackLog(file, changed);
    EXPECT_TRUE(read.ok() ? *read == whole : absl::IsDataLoss(read.status())) << i;
  }
}

TEST_F(Format, SwappedFileSaysWhichOneItIs) {
  const File first = history_.Log(1, 4);
  const File second = history_.Log(5, 8);
  EXPECT_THAT(UnpackLog(first, bucket_.Objects()[second.Name()]),
              FailsWith(kLoss, "written as " + second.Name()));
}

TEST_F(Format, NewerVersionIsNotTakenForDamage) {
  const File file = history_.Log(1, 4);
  std::string header = EncodeHeader(file, {0, 0});
  header[8 + std::string_view("etcdd-archive").size()] = 2;
  const uint32_t crc = base::Crc32c(0, header.substr(8, header.size() - 12));
  for (size_t i = 0; i < 4; ++i) header[header.size() - 4 + i] = static_cast<char>(crc >> (8 * i));
  EXPECT_THAT(UnpackLog(file, header),
              FailsWith(absl::StatusCode::kFailedPrecondition, "version 2"));
}

TEST_F(Format, BaseIsPlainZstd) {
  const std::string content = objects::Pattern(1'500'000);
  const File file = WriteBase(content);
  const std::string bytes = bucket_.Objects()[file.Name()];
  std::string plain(content.size(), '\0');
  EXPECT_EQ(ZSTD_decompress(plain.data(), plain.size(), bytes.data(), bytes.size()), plain.size());
  EXPECT_TRUE(plain == content);
  EXPECT_TRUE(ReadBase(file).value() == content);
  EXPECT_TRUE(ReadBase(file, 1 << 20).value() == content);
}

TEST_F(Format, BaseThatIsCutOrLongerIsNamed) {
  const File file = WriteBase(objects::Pattern(2000));
  const std::string bytes = bucket_.Objects()[file.Name()];
  for (size_t i = 0; i <= bytes.size(); ++i) {
    bucket_.Set(file.Name(), i < bytes.size() ? bytes.substr(0, i) : bytes + "x");
    EXPECT_THAT(ReadBase(file), FailsWith(kLoss, file.Name())) << i;
  }
}

TEST_F(Format, HashIsReadBack) {
  File file = history_.Base(5);
  file.kind = FileKind::kHash;
  const StateHash hash{5, -1, 0xffffffff, 17};
  bucket_.Set(file.Name(), EncodeHashFile(file, hash));
  EXPECT_EQ(ReadHashFile(*bucket_.Open(), file).value(), hash);
}

}  // namespace
}  // namespace etcdd::archive
