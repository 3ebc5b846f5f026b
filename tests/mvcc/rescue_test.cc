// A damaged store is read around the damage, and what is lost is named.

#include "mvcc/backend/rocks_rescue.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/backend/rocks_manifest.h"
#include "tests/support/temp_dir.h"

namespace etcdd::mvcc {
namespace {

using Records = std::map<std::string, std::string>;

constexpr int kRecords = 3000;

std::string Key(int number) { return absl::StrCat(absl::Dec(number, absl::kZeroPad8)); }

std::string Name(Bucket bucket, std::string_view key) {
  return absl::StrCat(static_cast<int>(bucket), std::string(key));
}

std::string Value(int number) {
  std::mt19937 random(static_cast<uint32_t>(number));
  std::string value(number % 50 == 0 ? 5000 : 100, '\0');  // the long ones have files of their own
  for (char& c : value) c = static_cast<char>(random());
  return value;
}

class RescueTest : public ::testing::Test {
 protected:
  // Several tables, deletions and overwritten records among them. It takes no view: the end of one
  // lets RocksDB rewrite tables in the background, which changes their order.
  void SetUp() override {
    const auto backend = OpenRocksBackend(Path(), {});
    ASSERT_TRUE(backend.ok()) << backend.status();
    for (int i = 0; i < kRecords; ++i) {
      const auto batch = (*backend)->NewBatch();
      const auto put = [&](Bucket bucket, const std::string& key, const std::string& value) {
        batch->Put(bucket, key, value);
        whole_[Name(bucket, key)] = value;
      };
      put(Bucket::kKey, Key(i), Value(i));
      put(Bucket::kMeta, "last", Key(i));
      put(Bucket::kLease, Key(i % 10), Key(i));
      if (i > 2000 && i < 2100) {
        batch->Delete(Bucket::kKey, Key(i - 2000));
        whole_.erase(Name(Bucket::kKey, Key(i - 2000)));
      }
      ASSERT_TRUE((*backend)->Write(*batch).ok());
      if (i % 1000 != 999) continue;
      ASSERT_TRUE((*backend)->Flush().ok());
    }
    ASSERT_EQ(whole_.size(), kRecords - 99 + 11);
  }

  std::string Path() const { return dir_.Path("db"); }

  static Records Read(const View* view) {
    Records records;
    for (const Bucket bucket : {Bucket::kKey, Bucket::kMeta, Bucket::kLease}) {
      const absl::Status status =
          view->Scan(bucket, {}, {}, [&](std::string_view key, std::string_view value) {
            records[Name(bucket, key)] = value;
            return true;
          });
      EXPECT_TRUE(status.ok()) << status;
    }
    return records;
  }

  std::vector<std::filesystem::path> Files(const std::string& part) const {
    std::vector<std::filesystem::path> files;
    for (const auto& entry : std::filesystem::directory_iterator(Path())) {
      if (entry.path().filename().string().find(part) != std::string::npos) {
        files.push_back(entry.path());
      }
    }
    std::sort(files.begin(), files.end());
    return files;
  }
  // The table of the key family that was written at this place of three.
  std::filesystem::path KeyTable(size_t place) const {
    std::vector<std::filesystem::path> tables = Files(".sst");
    std::erase_if(tables,
                  [](const auto& path) { return std::filesystem::file_size(path) < 50000; });
    return tables.at(place);
  }
  static void Flip(const std::filesystem::path& path, int64_t offset) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(offset);
    const auto old = static_cast<char>(file.get());
    file.seekp(offset);
    file.put(static_cast<char>(old ^ 1));
  }

  // What can be read must be as it was; returns how many records are lost.
  size_t Lost(std::vector<Damage>* damages) {
    const auto rescue = Rescue::Open(Path());
    EXPECT_TRUE(rescue.ok()) << rescue.status();
    if (!rescue.ok()) return whole_.size();
    const Records found = Read(rescue->get());
    for (const auto& [key, value] : found) {
      const auto original = whole_.find(key);
      if (original == whole_.end()) {
        ADD_FAILURE() << key << " was not there";
      } else {
        EXPECT_EQ(value == original->second, true) << key;
      }
    }
    *damages = (*rescue)->damages();
    return whole_.size() - found.size();
  }

  testing::TempDir dir_;
  Records whole_;
};

TEST_F(RescueTest, AWholeStoreIsReadAndNotChanged) {
  std::map<std::string, std::filesystem::file_time_type> before;
  for (const auto& path : Files("")) before[path] = std::filesystem::last_write_time(path);
  std::vector<Damage> damages;
  EXPECT_EQ(Lost(&damages), 0u);
  EXPECT_TRUE(damages.empty()) << damages.front().file << ": " << damages.front().what;
  std::map<std::string, std::filesystem::file_time_type> after;
  for (const auto& path : Files("")) after[path] = std::filesystem::last_write_time(path);
  EXPECT_EQ(before, after);
}

TEST_F(RescueTest, ADamagedBlockHidesItsRecordsAlone) {
  Flip(KeyTable(1), 40000);
  std::vector<Damage> damages;
  const size_t lost = Lost(&damages);
  EXPECT_GT(lost, 50u);
  EXPECT_LT(lost, 300u);
  const auto hole = std::find_if(damages.begin(), damages.end(), [](const Damage& damage) {
    return damage.hides == Damage::Hides::kKeys;
  });
  ASSERT_NE(hole, damages.end());
  EXPECT_EQ(std::stoul(hole->before) - std::stoul(hole->after) - 1, lost);
  EXPECT_EQ(damages.front().file, KeyTable(1).filename());
}

TEST_F(RescueTest, SeveralDamagedBlocksEachHideTheirOwn) {
  Flip(KeyTable(1), 100);
  Flip(KeyTable(1), 20000);
  Flip(KeyTable(1), 60000);
  std::vector<Damage> damages;
  const size_t lost = Lost(&damages);
  EXPECT_GT(lost, 150u);
  EXPECT_LT(lost, 700u);
}

TEST_F(RescueTest, WithoutManifestAllFilesAreRead) {
  for (const char* const name : {"MANIFEST", "CURRENT"}) {
    for (const auto& path : Files(name)) std::filesystem::remove(path);
    std::vector<Damage> damages;
    EXPECT_EQ(Lost(&damages), 0u) << name;
    EXPECT_EQ(damages.size(), 1u);
  }
}

TEST_F(RescueTest, ALostTableIsNamed) {
  const std::string name = KeyTable(1).filename();
  std::filesystem::remove(KeyTable(1));
  std::vector<Damage> damages;
  EXPECT_EQ(Lost(&damages), 1000u);
  ASSERT_FALSE(damages.empty());
  EXPECT_EQ(damages.front().file, name);
  EXPECT_EQ(damages.front().hides, Damage::Hides::kKeys);
  EXPECT_EQ(damages.front().after, Key(1000));
  EXPECT_EQ(damages.front().before, Key(1999));
}

TEST_F(RescueTest, ADamagedLargeValueIsLostAlone) {
  Flip(Files(".blob").at(1), 7000);
  std::vector<Damage> damages;
  EXPECT_EQ(Lost(&damages), 1u);
  ASSERT_EQ(damages.size(), 1u);
  EXPECT_NE(damages[0].what.find(Files(".blob").at(1).filename()), std::string::npos)
      << damages[0].what;
}

TEST_F(RescueTest, ADamagedTableOfOtherRecordsHidesNoOtherTables) {
  std::vector<std::filesystem::path> tables = Files(".sst");
  std::erase_if(tables, [](const auto& path) { return std::filesystem::file_size(path) > 50000; });
  Flip(tables.at(0), 20);
  std::vector<Damage> damages;
  EXPECT_EQ(Lost(&damages), 0u);  // all were written again later
  EXPECT_FALSE(damages.empty());
}

TEST(ManifestTest, DamageIsToldFromATornEnd) {
  std::vector<TableFile> tables;
  for (uint64_t i = 1; i < 1000; ++i) tables.push_back({.number = i, .bytes = 1});
  const std::string whole = MakeManifest(tables, {});
  ASSERT_GT(whole.size(), 70000u);  // several blocks
  EXPECT_FALSE(FindDamage(whole).has_value());
  for (size_t cut = whole.size() - 300; cut < whole.size(); ++cut) {
    const auto damage = FindDamage(whole.substr(0, cut));
    EXPECT_TRUE(!damage || damage->torn) << cut;
  }
  for (size_t at = whole.size() - 300; at < whole.size(); ++at) {
    std::string flipped = whole;
    flipped[at] = static_cast<char>(flipped[at] ^ 1);
    EXPECT_TRUE(FindDamage(flipped).has_value()) << at;
  }
}

}  // namespace
}  // namespace etcdd::mvcc
