// etcd's database files: those of a real etcd are read, ours are sound, damage is found.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/bolt/page_builder.h"
#include "mvcc/store/hash_kv.h"
#include "server/base/crc32c.h"
#include "server/base/random.h"
#include "tests/mvcc/bolt_fixture.h"
#include "tests/mvcc/mem_backend.h"

namespace etcdd::bolt {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using mvcc::Bucket;
using mvcc::MemBackend;
using Record = std::tuple<Bucket, std::string, std::string>;

constexpr char kEtcdBackup[] = "tests/mvcc/testdata/etcd-3.4.23.backup";

std::vector<Record> Records(const mvcc::View& view) {
  std::vector<Record> records;
  for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
    const absl::Status status =
        view.Scan(bucket, "", "", [&](std::string_view key, std::string_view value) {
          records.emplace_back(bucket, key, value);
          return true;
        });
    EXPECT_TRUE(status.ok()) << status;
  }
  return records;
}

void Fill(const std::vector<Record>& records, mvcc::Backend& backend) {
  const auto batch = backend.NewBatch();
  for (const auto& [bucket, key, value] : records) batch->Put(bucket, key, value);
  ASSERT_TRUE(backend.Write(*batch).ok());
}

// Branches have the two children that bbolt needs; all pages but the metas are read by one Check.
void ExpectSound(const std::string& file) {
  auto reader = OpenBytes(file);
  ASSERT_TRUE(reader.ok()) << reader.status();
  const uint64_t before = (*reader)->bytes_read();
  ASSERT_TRUE((*reader)->Check().ok()) << (*reader)->Check();
  EXPECT_EQ((*reader)->bytes_read() - before, file.size() - kMetaPages * kWrittenPageBytes);
  for (size_t at = kMetaPages * kWrittenPageBytes; at < file.size();) {
    const PageHeader header = ReadPageHeader(std::string_view(file).substr(at));
    EXPECT_EQ(header.id, at / kWrittenPageBytes);
    if (header.kind == kBranch) {
      EXPECT_GE(header.elements, 2);
    }
    at += (uint64_t{header.overflow} + 1) * kWrittenPageBytes;
  }
}

void ExpectRoundTrip(const std::vector<Record>& records) {
  MemBackend backend;
  Fill(records, backend);
  const std::string file = FileOf(backend);
  ExpectSound(file);
  auto reader = OpenBytes(file);
  ASSERT_TRUE(reader.ok()) << reader.status();
  EXPECT_EQ((*reader)->Buckets().size(), 10u);
  const FileView view(*std::move(reader));
  EXPECT_EQ(Records(view), Records(*backend.NewView()));
  MemBackend copy;
  ASSERT_TRUE(CopyView(view, copy, [] { return absl::OkStatus(); }).ok());
  EXPECT_EQ(FileOf(copy), file);
}

std::string RevisionKey(int i) { return absl::StrFormat("%016d_", i); }

TEST(BoltFile, ABackupOfEtcdIsRead) {
  const auto fs = base::NewPosixFileSystem();
  auto reader = FileReader::Open(*fs, kEtcdBackup);
  ASSERT_TRUE(reader.ok()) << reader.status();
  EXPECT_TRUE((*reader)->Check().ok());
  EXPECT_EQ((*reader)->data_bytes() + 32, (*reader)->file_bytes());
  EXPECT_THAT((*reader)->Buckets(),
              ElementsAre("alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease",
                          "members", "members_removed", "meta"));
  // As `etcdctl snapshot status` hashes and counts.
  uint32_t hash = 0;
  int keys = 0;
  for (const std::string& bucket : (*reader)->Buckets()) {
    hash = base::Crc32c(hash, bucket);
    ASSERT_TRUE((*reader)->Scan(bucket, "", [&](std::string_view key, std::string_view value) {
                             hash = base::Crc32c(base::Crc32c(hash, key), value);
                             ++keys;
                             return true;
                           }).ok());
  }
  EXPECT_EQ(hash, 1900910759u);
  EXPECT_EQ(keys, 17);
  // HashKV of vector A (backend-schema.md).
  const FileView view(*std::move(reader));
  mvcc::RevisionHasher hasher(11, -1);
  ASSERT_TRUE(view.Scan(Bucket::kKey, "", "", [&](std::string_view key, std::string_view value) {
                    hasher.Add(*mvcc::DecodeRevision(key), true, key, value);
                    return true;
                  }).ok());
  EXPECT_EQ(hasher.hash(), 2345647509u);
}

TEST(BoltFile, ReadsFromAKeyOn) {
  std::vector<Record> records;
  for (int i = 0; i < 3000; ++i) records.emplace_back(Bucket::kKey, RevisionKey(i * 2), "v");
  MemBackend backend;
  Fill(records, backend);
  const FileView view(*OpenBytes(FileOf(backend)));
  for (const int i : {0, 1, 239, 240, 241, 2998, 2999}) {
    std::vector<std::string> seen;
    ASSERT_TRUE(view.Scan(Bucket::kKey, RevisionKey(i * 2 - 1), RevisionKey(i * 2 + 1),
                          [&](std::string_view key, std::string_view) {
                            seen.emplace_back(key);
                            return true;
                          }).ok());
    EXPECT_THAT(seen, ElementsAre(RevisionKey(i * 2)));
    EXPECT_EQ(*view.Get(Bucket::kKey, RevisionKey(i * 2)), "v");
    EXPECT_TRUE(absl::IsNotFound(view.Get(Bucket::kKey, RevisionKey(i * 2 + 1)).status()));
  }
  EXPECT_TRUE(absl::IsNotFound(view.Get(Bucket::kAuth, "none").status()));
}

TEST(BoltFile, AnyNumberOfRecordsRoundTrips) {
  ExpectRoundTrip({});
  // 120 records of this size fill a leaf, 123 leaves a branch: every remainder at both borders.
  for (const int count : {1, 2, 119, 120, 121, 240, 241, 14'700, 14'760, 14'761, 14'880, 14'881,
                          15'000, 29'640, 30'000}) {
    SCOPED_TRACE(count);
    std::vector<Record> records;
    for (int i = 0; i < count; ++i) {
      records.emplace_back(Bucket::kKey, RevisionKey(i), std::string(1, 'v'));
    }
    ExpectRoundTrip(records);
  }
}

TEST(BoltFile, AnySizesRoundTrip) {
  const auto random = base::NewSeededRandom(7);
  for (int round = 0; round < 20; ++round) {
    SCOPED_TRACE(round);
    std::vector<Record> records;
    const auto count = static_cast<int>(random->Uniform(400));
    const uint64_t key_bytes_max = round % 3 == 0 ? kKeyBytesMax - 20 : 30;
    const uint64_t value_bytes_max = round % 5 == 0 ? 100'000 : 600;
    for (int i = 0; i < count; ++i) {
      const auto bucket = random->Uniform(3) == 0 ? Bucket::kAuthUsers : Bucket::kKey;
      records.emplace_back(bucket,
                           RevisionKey(i) + std::string(random->Uniform(key_bytes_max), 'k'),
                           std::string(random->Uniform(value_bytes_max), 'v'));
    }
    ExpectRoundTrip(records);
  }
}

TEST(BoltFile, ACutOrAForeignFileIsRefused) {
  MemBackend backend;
  Fill({{Bucket::kKey, RevisionKey(1), std::string(10'000, 'v')}}, backend);
  const std::string file = FileOf(backend);
  for (const size_t size : {size_t{0}, size_t{100}, size_t{4096}, file.size() - 1}) {
    EXPECT_TRUE(absl::IsDataLoss(OpenBytes(file.substr(0, size)).status())) << size;
  }
  EXPECT_THAT(std::string(OpenBytes(std::string(20'000, 'x')).status().message()),
              HasSubstr("not an etcd database"));
  EXPECT_TRUE(OpenBytes(file + "more").ok());
}

TEST(BoltFile, OneGoodMetaIsEnough) {
  MemBackend backend;
  Fill({{Bucket::kKey, RevisionKey(1), "v"}}, backend);
  for (const size_t meta : {0, 1}) {
    std::string file = FileOf(backend);
    file[meta * kWrittenPageBytes + 40] ^= 1;
    const auto reader = OpenBytes(file);
    ASSERT_TRUE(reader.ok()) << reader.status();
    EXPECT_TRUE((*reader)->Check().ok());
  }
}

// A page that names itself, an ancestor or another's child as its child.
TEST(BoltFile, CyclesAreRefused) {
  std::vector<Record> records;
  for (int i = 0; i < 30'000; ++i) records.emplace_back(Bucket::kKey, RevisionKey(i), "v");
  MemBackend backend;
  Fill(records, backend);
  const std::string good = FileOf(backend);
  int branches = 0;
  for (size_t at = 2 * kWrittenPageBytes; at < good.size(); at += kWrittenPageBytes) {
    if (ReadPageHeader(std::string_view(good).substr(at)).kind != kBranch) continue;
    ++branches;
    for (const uint64_t child : {uint64_t{at / kWrittenPageBytes}, uint64_t{2}, uint64_t{1},
                                 uint64_t{good.size() / kWrittenPageBytes}, UINT64_MAX}) {
      std::string file = good;
      // The second child: the first one of the first branch is page 2 itself.
      std::memcpy(file.data() + at + kPageHeaderBytes + kElementBytes + 8, &child, sizeof child);
      const auto reader = OpenBytes(file);
      ASSERT_TRUE(reader.ok());
      const absl::Status status = (*reader)->Scan(
          "key", "", [](std::string_view, std::string_view) { return true; });
      EXPECT_TRUE(absl::IsDataLoss(status)) << status;
      EXPECT_TRUE(absl::IsDataLoss((*reader)->Check()));
    }
  }
  EXPECT_GE(branches, 3);
}

}  // namespace
}  // namespace etcdd::bolt
