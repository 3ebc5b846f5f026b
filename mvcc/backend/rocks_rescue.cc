#include "mvcc/backend/rocks_rescue.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "mvcc/backend/rocks_directory.h"
#include "mvcc/backend/rocks_manifest.h"
#include "mvcc/backend/rocks_options.h"
#include "mvcc/backend/rocks_part.h"
#include "mvcc/backend/rocks_read_places.h"
#include "mvcc/backend/rocks_sealed_files.h"
#include "mvcc/backend/rocks_status.h"
#include "rocksdb/sst_file_reader.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

using Hides = Damage::Hides;

constexpr char kIngestedProperty[] = "rocksdb.external_sst_file.version";

std::string TableName(uint64_t number) { return absl::StrFormat("%06u.sst", number); }
std::string BlobName(uint64_t number) { return absl::StrFormat("%06u.blob", number); }

// The number of a file whose name ends so.
std::optional<uint64_t> NumberIn(std::string_view name, std::string_view suffix) {
  absl::string_view digits(name.data(), name.size());
  uint64_t number;
  if (!absl::ConsumeSuffix(&digits, absl::string_view(suffix.data(), suffix.size())) ||
      !absl::SimpleAtoi(digits, &number)) {
    return std::nullopt;
  }
  return number;
}

class RescuedTables final : public Rescue {
 public:
  explicit RescuedTables(std::string directory)
      : directory_(std::move(directory)), env_(SealedEnv(directory_, {})) {}

  absl::Status Read() {
    ETCDD_RETURN_IF_ERROR(ListFiles());
    // The files that belong to the store are those that the manifest names, or all.
    if (!UseManifest().empty()) {
      for (const auto& [number, bytes] : found_tables_) wanted_tables_[number] = {.bytes = bytes};
      for (const auto& [number, bytes] : found_blobs_) wanted_blobs_[number] = {.bytes = bytes};
    }
    for (const auto& [number, wanted] : wanted_blobs_) CheckBlob(number, wanted);
    for (const auto& [number, wanted] : wanted_tables_) CheckTable(number, wanted);
    // Whole tables are read together, a damaged one alone, so that it hides no other's entries.
    for (const uint32_t family : {kOtherFamilyId, kKeyFamilyId}) {
      std::vector<TableFile> whole;
      for (const auto& [table, damaged] : tables_) {
        if (table.family != family) continue;
        if (damaged) {
          ETCDD_RETURN_IF_ERROR(AddPart({table}));
        } else {
          whole.push_back(table);
        }
      }
      if (!whole.empty()) ETCDD_RETURN_IF_ERROR(AddPart(whole));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    absl::StatusOr<std::string> found = absl::NotFoundError("no such record");
    ETCDD_RETURN_IF_ERROR(
        Scan(bucket, key, {}, [&](std::string_view first, std::string_view value) {
          if (first == key) found = std::string(value);
          return false;
        }));
    return found;
  }

  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    const bool keys = bucket == Bucket::kKey;
    const std::string prefix = keys ? std::string() : std::string(1, static_cast<char>(bucket));
    std::string to = absl::StrCat(prefix, std::string(end));
    if (!keys && end.empty()) ++to[0];
    const OnHole on_hole = [&](const Hole& hole) { AddHole(keys, hole); };
    std::vector<Part*> parts;
    for (const auto& [family, part] : parts_) {
      if ((family == kKeyFamilyId) != keys) continue;
      part->Seek(absl::StrCat(prefix, std::string(begin)), to, &on_hole);
      parts.push_back(part.get());
    }
    while (true) {
      std::erase_if(parts, [](const Part* part) { return !part->valid(); });
      if (parts.empty()) return absl::OkStatus();
      const Part* newest = *std::min_element(parts.begin(), parts.end(), IsBefore);
      const std::string key = newest->key();
      if (!newest->deleted()) {
        const absl::StatusOr<std::string> value = newest->Value();
        if (!value.ok()) {
          AddHole(keys, {std::string(value.status().message()), key, key});
        } else if (!visit(std::string_view(key).substr(prefix.size()), *value)) {
          return absl::OkStatus();
        }
      }
      for (Part* part : parts) {
        if (part->key() == key) part->Next();
      }
    }
  }

  const std::vector<Damage>& damages() const override { return damages_; }
  uint64_t bytes() const override { return bytes_; }

 private:
  // A file that belongs to the store.
  struct Wanted {
    uint64_t bytes = 0;
    Hides hides = Hides::kNothing;
    std::string first = {};
    std::string last = {};
  };

  // By key, and the newest entry of a key first.
  static bool IsBefore(const Part* a, const Part* b) {
    const int keys = a->key().compare(b->key());
    return keys != 0 ? keys < 0 : a->sequence() > b->sequence();
  }

  std::string PathOf(const std::string& name) const { return absl::StrCat(directory_, "/", name); }

  absl::Status ListFiles() {
    std::vector<std::string> names;
    ETCDD_RETURN_IF_ERROR(ToStatus(absl::StrCat("cannot list ", directory_),
                                   rocksdb::Env::Default()->GetChildren(directory_, &names)));
    for (const std::string& name : names) {
      uint64_t bytes = 0;
      if (!env_->GetFileSize(PathOf(name), &bytes).ok()) continue;
      if (const auto table = NumberIn(name, ".sst")) found_tables_[*table] = bytes;
      if (const auto blob = NumberIn(name, ".blob")) found_blobs_[*blob] = bytes;
      if (absl::StartsWith(name, "MANIFEST-")) newest_manifest_ = std::max(newest_manifest_, name);
    }
    if (!found_tables_.empty() || !newest_manifest_.empty()) return absl::OkStatus();
    return absl::NotFoundError(absl::StrCat(directory_, " holds no storage"));
  }

  // What is wrong, in words; empty: it could be used.
  std::string UseManifest() {
    const auto fail = [this](const std::string& file, const std::string& what) {
      damages_.push_back({.file = file, .what = what});
      return what;
    };
    std::string current;
    const rocksdb::Status status =
        rocksdb::ReadFileToString(env_.get(), PathOf("CURRENT"), &current);
    if (!status.ok()) return fail("CURRENT", status.ToString());
    std::string manifest_name(absl::StripSuffix(current, "\n"));
    uint64_t bytes = 0;
    if (!absl::StartsWith(manifest_name, "MANIFEST-") || manifest_name.size() == current.size()) {
      return fail("CURRENT", "it names no manifest");
    }
    std::string manifest;
    if (!env_->GetFileSize(PathOf(manifest_name), &bytes).ok()) {
      return fail(newest_manifest_.empty() ? manifest_name : "CURRENT",
                  absl::StrCat("there is no ", manifest_name));
    }
    const rocksdb::Status read =
        rocksdb::ReadFileToString(env_.get(), PathOf(manifest_name), &manifest);
    if (!read.ok()) return fail(manifest_name, read.ToString());
    if (const auto damage = FindDamage(manifest)) {
      return fail(manifest_name,
                  absl::StrCat("cut or damaged from offset ", damage->offset, " on"));
    }
    const std::string what = ListWanted();
    return what.empty() ? what : fail(manifest_name, what);
  }

  std::string ListWanted() {
    const BackendMemory ours{.block_cache_bytes = 1 << 20};
    rocksdb::DBOptions options = MakeDbOptions(ours, nullptr);
    options.listeners.clear();
    options.env = env_.get();
    options.info_log = SilentLog();
    options.paranoid_checks = false;
    const FamilyOptions families = MakeFamilyOptions(ours);
    std::vector<rocksdb::ColumnFamilyHandle*> handles;
    rocksdb::DB* opened = nullptr;
    const rocksdb::Status status = rocksdb::DB::OpenForReadOnly(
        options, directory_,
        {{rocksdb::kDefaultColumnFamilyName, families.other}, {kKeyFamily, families.key}}, &handles,
        &opened);
    if (!status.ok()) return status.ToString();
    const std::unique_ptr<rocksdb::DB> db(opened);
    for (rocksdb::ColumnFamilyHandle* const handle : handles) {
      const Hides hides = handle->GetID() == kKeyFamilyId ? Hides::kKeys : Hides::kOthers;
      rocksdb::ColumnFamilyMetaData family;
      db->GetColumnFamilyMetaData(handle, &family);
      for (const rocksdb::LevelMetaData& level : family.levels) {
        for (const rocksdb::SstFileMetaData& file : level.files) {
          wanted_tables_[file.file_number] = {file.size, hides, file.smallestkey, file.largestkey};
        }
      }
      for (const rocksdb::BlobMetaData& file : family.blob_files) {
        wanted_blobs_[file.blob_file_number] = {.bytes = file.blob_file_size};
      }
      (void)db->DestroyColumnFamilyHandle(handle);
    }
    return {};
  }

  // All values that are wanted are read in a Scan; here only whether the file is there.
  void CheckBlob(uint64_t number, const Wanted& wanted) {
    const auto found = found_blobs_.find(number);
    if (found == found_blobs_.end()) {
      damages_.push_back({.file = BlobName(number), .what = "the file is missing"});
    } else if (found->second != wanted.bytes) {
      damages_.push_back(
          {.file = BlobName(number),
           .what = absl::StrCat("it has ", found->second, " bytes, and had ", wanted.bytes)});
    }
    // The values in it are named when they are read.
    blobs_.push_back({number, wanted.bytes});
    bytes_ += wanted.bytes;
  }

  void CheckTable(uint64_t number, const Wanted& wanted) {
    const auto lose = [&](std::string what) {
      damages_.push_back(
          {TableName(number), std::move(what), wanted.hides, wanted.first, wanted.last});
    };
    const auto found = found_tables_.find(number);
    if (found == found_tables_.end()) return lose("the file is missing");
    rocksdb::Options options;
    options.env = env_.get();
    options.info_log = SilentLog();
    rocksdb::SstFileReader reader(options);
    const rocksdb::Status opened = reader.Open(PathOf(TableName(number)));
    if (!opened.ok()) return lose(DescribeError(opened));
    const std::shared_ptr<const rocksdb::TableProperties> properties = reader.GetTableProperties();
    TableFile table;
    table.number = number;
    table.bytes = found->second;
    table.family = static_cast<uint32_t>(properties->column_family_id);
    table.ingested = properties->user_collected_properties.contains(kIngestedProperty);
    const rocksdb::Status whole = reader.VerifyChecksum();
    tables_.emplace_back(table, !whole.ok());
    bytes_ += table.bytes;
    // What it hides is found when it is read.
    if (!whole.ok()) damages_.push_back({.file = TableName(number), .what = DescribeError(whole)});
  }

  absl::Status AddPart(const std::vector<TableFile>& tables) {
    ETCDD_ASSIGN_OR_RETURN(auto part, Part::Open(directory_, tables, blobs_));
    parts_.emplace_back(tables.front().family, std::move(part));
    return absl::OkStatus();
  }

  void AddHole(bool keys, const Hole& hole) const {
    if (!seen_.emplace(keys, hole.after, hole.what).second) return;
    damages_.push_back({.what = hole.what,
                        .hides = keys ? Hides::kKeys : Hides::kOthers,
                        .after = hole.after,
                        .before = hole.before});
  }

  const std::string directory_;
  const std::unique_ptr<rocksdb::Env> env_;
  std::map<uint64_t, uint64_t> found_tables_;  // number and size
  std::map<uint64_t, uint64_t> found_blobs_;
  std::string newest_manifest_;
  std::map<uint64_t, Wanted> wanted_tables_;
  std::map<uint64_t, Wanted> wanted_blobs_;
  std::vector<std::pair<TableFile, bool>> tables_;  // and whether damaged
  std::vector<BlobFile> blobs_;
  std::vector<std::pair<uint32_t, std::unique_ptr<Part>>> parts_;  // by family
  mutable std::vector<Damage> damages_;
  mutable std::set<std::tuple<bool, std::string, std::string>> seen_;
  uint64_t bytes_ = 0;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Rescue>> Rescue::Open(const std::string& directory) {
  auto tables = std::make_unique<RescuedTables>(directory);
  ETCDD_RETURN_IF_ERROR(tables->Read());
  return tables;
}

}  // namespace etcdd::mvcc
