#include "mvcc/backend/rocks_loader.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_directory.h"
#include "mvcc/backend/rocks_options.h"
#include "mvcc/backend/rocks_status.h"
#include "rocksdb/options.h"
#include "rocksdb/sst_file_writer.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// The files of one column family.
class FamilyFiles {
 public:
  FamilyFiles(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family, std::string path_prefix)
      : db_(db), family_(family), path_prefix_(std::move(path_prefix)) {}

  absl::Status Add(std::string_view key, std::string_view value) {
    if (writer_ == nullptr) ETCDD_RETURN_IF_ERROR(Begin());
    ETCDD_RETURN_IF_ERROR(
        ToStatus("backend load failed",
                 writer_->Put({key.data(), key.size()}, {value.data(), value.size()})));
    return writer_->FileSize() < kFileBytes ? absl::OkStatus() : End();
  }
  // Makes the last file durable.
  absl::Status End() {
    if (writer_ == nullptr) return absl::OkStatus();
    const rocksdb::Status status = writer_->Finish();
    writer_.reset();
    return ToStatus("backend load failed", status);
  }
  rocksdb::IngestExternalFileArg ToIngest() const {
    rocksdb::IngestExternalFileArg arg;
    arg.column_family = family_;
    arg.external_files = paths_;
    arg.options.move_files = true;
    return arg;
  }
  bool empty() const { return paths_.empty(); }

 private:
  absl::Status Begin() {
    const rocksdb::Options options = db_->GetOptions(family_);
    // The pages are wanted soon: the store is read when it takes the place of the old one.
    writer_ = std::make_unique<rocksdb::SstFileWriter>(rocksdb::EnvOptions(options), options,
                                                       family_, /*invalidate_page_cache=*/false);
    paths_.push_back(absl::StrCat(path_prefix_, paths_.size(), ".sst"));
    return ToStatus("backend load failed", writer_->Open(paths_.back()));
  }

  rocksdb::DB* const db_;
  rocksdb::ColumnFamilyHandle* const family_;
  const std::string path_prefix_;
  std::unique_ptr<rocksdb::SstFileWriter> writer_;
  std::vector<std::string> paths_;
};

class RocksLoader final : public Loader {
 public:
  RocksLoader(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* other, rocksdb::ColumnFamilyHandle* key,
              absl::AnyInvocable<void()> finished)
      : db_(db),
        other_(db, other, absl::StrCat(db->GetName(), "/load-other-")),
        key_(db, key, absl::StrCat(db->GetName(), "/load-key-")),
        finished_(std::move(finished)) {}

  absl::Status Add(Bucket bucket, std::string_view key, std::string_view value) override {
    if (bucket == Bucket::kKey) return key_.Add(key, value);
    level_ = FeatureLevelIn(bucket, key, value).value_or(level_);
    prefixed_.assign(1, static_cast<char>(bucket));
    prefixed_.append(key);
    return other_.Add(prefixed_, value);
  }

  absl::Status Finish() override {
    if (level_ > 0) ETCDD_RETURN_IF_ERROR(other_.Add(kFormatKey, FormatValue(level_)));
    std::vector<rocksdb::IngestExternalFileArg> files;
    for (FamilyFiles* const family : {&other_, &key_}) {
      ETCDD_RETURN_IF_ERROR(family->End());
      if (!family->empty()) files.push_back(family->ToIngest());
    }
    if (files.empty()) return absl::OkStatus();
    ETCDD_RETURN_IF_ERROR(ToStatus("backend load failed", db_->IngestExternalFiles(files)));
    finished_();
    return absl::OkStatus();
  }

 private:
  rocksdb::DB* const db_;
  FamilyFiles other_;
  FamilyFiles key_;
  absl::AnyInvocable<void()> finished_;
  std::string prefixed_;
  FeatureLevel level_ = 0;
};

}  // namespace

std::unique_ptr<Loader> NewRocksLoader(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* other,
                                       rocksdb::ColumnFamilyHandle* key,
                                       absl::AnyInvocable<void()> finished) {
  return std::make_unique<RocksLoader>(db, other, key, std::move(finished));
}

}  // namespace etcdd::mvcc
