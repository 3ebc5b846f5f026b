#include "mvcc/backend/rocks_table_scan.h"

#include <lz4.h>

#include <algorithm>
#include <list>
#include <memory>
#include <string_view>

#include "mvcc/backend/rocks_options.h"
#include "mvcc/backend/rocks_read_places.h"
#include "rocksdb/sst_file_reader.h"
#include "rocksdb/utilities/types_util.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// From RocksDB's formats: what a blob file adds to each key and value, and a table to each block.
constexpr uint64_t kBlobHeaderBytes = 32;
constexpr uint64_t kBlockTrailerBytes = 5;
// A block repeats the whole key, and notes its offset, once for so many entries.
constexpr uint64_t kEntriesPerRestart = 16;
constexpr uint64_t kRestartBytes = 4;
// Only the tables of SstFileWriter have it.
constexpr char kLoadedTableProperty[] = "rocksdb.external_sst_file.version";

struct BlobReference {
  uint64_t file = 0;
  uint64_t bytes = 0;
};

// Visits all entries of a table: also deletions, and the records that those hide. After an error
// it has no more entries.
class TableCursor {
 public:
  TableCursor(const rocksdb::Options& options, const rocksdb::SstFileMetaData& table)
      : reader_(options), status_(reader_.Open(table.directory + "/" + table.relative_filename)) {
    if (status_.ok()) entries_ = reader_.NewTableIterator();
  }

  // Both return whether there is an entry.
  bool Seek(const rocksdb::Slice& key) {
    if (status_.ok()) status_ = rocksdb::GetInternalKeyForSeek(key, order_, &sought_);
    if (status_.ok()) entries_->Seek(sought_);
    return Parse();
  }
  bool Next() {
    entries_->Next();
    return Parse();
  }
  // Finds the record that `deletion` deletes.
  bool SeekRecord(const rocksdb::ParsedEntryInfo& deletion) {
    for (bool valid = Seek(deletion.user_key); valid && key() == deletion.user_key.ToStringView();
         valid = Next()) {
      if (entry_.sequence < deletion.sequence) return !is_deletion();
    }
    return false;
  }
  // Moves forward to the key of `record`, and returns whether this table deletes it.
  bool Deletes(const rocksdb::ParsedEntryInfo& record) {
    while (valid_ && key() < record.user_key.ToStringView()) Next();
    return valid_ && is_deletion() && entry_.user_key == record.user_key &&
           entry_.sequence > record.sequence;
  }

  const rocksdb::ParsedEntryInfo& entry() const { return entry_; }
  std::string_view key() const { return entry_.user_key.ToStringView(); }
  std::string_view stored_key() const { return entries_->key().ToStringView(); }
  std::string_view stored_value() const { return entries_->value().ToStringView(); }
  bool is_deletion() const { return entry_.type == rocksdb::kEntryDelete; }
  bool has_large_value() const { return stored_value().size() >= kBlobBytesMin; }
  // A reference is a type, then the file's number, the offset and the size, all as varints.
  std::optional<BlobReference> blob() const {
    if (entry_.type != rocksdb::kEntryBlobIndex) return std::nullopt;
    std::string_view rest = stored_value();
    uint64_t fields[4];
    for (uint64_t& field : fields) field = base::TakeVarint(&rest).value_or(0);
    return BlobReference{fields[1], kBlobHeaderBytes + key().size() + fields[3]};
  }

  absl::Status status() const { return ReadStatus("cannot measure the garbage", status_); }
  // Requires: status() is OK.
  const rocksdb::TableProperties& properties() const { return *reader_.GetTableProperties(); }

 private:
  bool Parse() {
    if (status_.ok()) {
      status_ = entries_->Valid() ? rocksdb::ParseEntry(entries_->key(), order_, &entry_)
                                  : entries_->status();
    }
    valid_ = status_.ok() && entries_->Valid();
    return valid_;
  }

  const rocksdb::Comparator* const order_ = rocksdb::BytewiseComparator();
  rocksdb::SstFileReader reader_;
  rocksdb::Status status_;
  std::unique_ptr<rocksdb::Iterator> entries_;
  rocksdb::ParsedEntryInfo entry_{};
  bool valid_ = false;
  std::string sought_;
};

// RocksDB uses lz4's calls for streams, which find other matches than the simple call.
uint64_t Lz4Bytes(std::string_view text, std::string* buffer) {
  const auto size = static_cast<int>(text.size());
  const int bound = LZ4_compressBound(size);
  buffer->resize(std::max(buffer->size(), static_cast<size_t>(bound)));
  LZ4_stream_t stream;
  LZ4_initStream(&stream, sizeof(stream));
  const int bytes =
      LZ4_compress_fast_continue(&stream, text.data(), buffer->data(), size, bound, 1);
  return base::VarintSize(text.size()) + static_cast<uint64_t>(bytes);
}

// Compresses some entries as a table does. Neither their number nor their length would tell what
// they take: the deleted records may be just those that do not compress.
class CompressedSize {
 public:
  void Add(const TableCursor& cursor) { Add(cursor.stored_key(), cursor.stored_value()); }
  void Add(std::string_view key, std::string_view value) {
    const bool fits = block_.size() + key.size() + value.size() <= kTableBlockBytes;
    if (!fits && block_.size() > kTableBlockBytes * 9 / 10) EndBlock();
    if (entries_++ % kEntriesPerRestart == 0) {
      last_key_.clear();
      bytes_ += kRestartBytes;
    }
    const auto shared =
        static_cast<size_t>(std::ranges::mismatch(key, last_key_).in1 - key.begin());
    for (const size_t size : {shared, key.size() - shared, value.size()}) {
      base::AppendVarint(size, &block_);
    }
    block_.append(key.substr(shared)).append(value);
    last_key_ = key;
  }

  uint64_t Finish() {
    if (!block_.empty()) EndBlock();
    return bytes_;
  }
  // Their share of a table, with its index. All of its blocks take `blocks_bytes`.
  uint64_t ShareOf(uint64_t file_bytes, uint64_t blocks_bytes) {
    return std::min(file_bytes, Finish() * file_bytes / std::max<uint64_t>(blocks_bytes, 1));
  }

 private:
  void EndBlock() {
    // RocksDB stores a block as it is unless compression saves an eighth.
    const uint64_t size = Lz4Bytes(block_, &compressed_);
    bytes_ += kBlockTrailerBytes + (size <= block_.size() / 8 * 7 ? size : block_.size());
    block_.clear();
    entries_ = 0;
  }

  std::string block_;
  std::string compressed_;
  std::string last_key_;
  uint64_t entries_ = 0;  // in block_
  uint64_t bytes_ = 0;
};

// Compresses some entries as a flush or a rewrite does: each large value alone, for a blob file.
class RewrittenSize {
 public:
  void Add(const TableCursor& cursor) {
    if (!cursor.has_large_value()) return table_.Add(cursor);
    const uint64_t size = Lz4Bytes(cursor.stored_value(), &compressed_);
    std::string reference;
    base::AppendVarint(blob_bytes_, &reference);
    base::AppendVarint(size, &reference);
    table_.Add(cursor.stored_key(), reference);
    blob_bytes_ += kBlobHeaderBytes + cursor.key().size() + size;
  }
  uint64_t Finish() { return table_.Finish() + blob_bytes_; }

 private:
  CompressedSize table_;
  std::string compressed_;
  uint64_t blob_bytes_ = 0;
};

// As TableContent::rewritten_bytes. The caller checks the cursor's status.
std::optional<uint64_t> MeasureLoadedTable(TableCursor& cursor, const std::atomic<bool>& canceled) {
  const rocksdb::TableProperties& properties = cursor.properties();
  if (!properties.user_collected_properties.contains(kLoadedTableProperty)) return std::nullopt;
  bool valid = cursor.Seek({});
  while (valid && !canceled && !cursor.has_large_value()) valid = cursor.Next();
  if (!valid) return std::nullopt;
  RewrittenSize size;
  for (valid = cursor.Seek({}); valid && !canceled; valid = cursor.Next()) size.Add(cursor);
  return size.Finish();
}

}  // namespace

absl::StatusOr<TableContent> ReadTableContent(const rocksdb::Options& options,
                                              const rocksdb::SstFileMetaData& table,
                                              const std::atomic<bool>& canceled) {
  TableCursor cursor(options, table);
  ETCDD_RETURN_IF_ERROR(cursor.status());
  const rocksdb::TableProperties& properties = cursor.properties();
  TableContent content;
  content.uncompressed_bytes = properties.raw_key_size + properties.raw_value_size;
  if (properties.num_deletions == properties.num_entries) {
    content.deletion_bytes = table.size;
    return content;
  }
  if (properties.num_deletions == 0 && table.oldest_blob_file_number == 0) {
    content.first_record = table.smallestkey;
    content.rewritten_bytes = MeasureLoadedTable(cursor, canceled);
    if (canceled) return absl::CancelledError("the database is closed");
    ETCDD_RETURN_IF_ERROR(cursor.status());
    return content;
  }
  CompressedSize deletions;
  std::string deleted_key;
  BlobReference part;  // the last blob file, and the bytes since the last split key
  for (bool valid = cursor.Seek({}); valid; valid = cursor.Next()) {
    if (cursor.is_deletion()) {
      deletions.Add(cursor);
      deleted_key = cursor.key();
      continue;
    }
    if (!content.first_record) content.first_record = cursor.key();
    if (cursor.key() == deleted_key) content.deletes_own_records = true;
    const std::optional<BlobReference> blob = cursor.blob();
    if (!blob) continue;
    content.blob_bytes[blob->file] += blob->bytes;
    if (blob->file != part.file && part.bytes >= kFileBytes / 2) {
      content.split_keys.emplace_back(cursor.key());
      part.bytes = 0;
    }
    part = {blob->file, part.bytes + blob->bytes};
  }
  ETCDD_RETURN_IF_ERROR(cursor.status());
  content.deletion_bytes = deletions.ShareOf(table.size, properties.data_size);
  return content;
}

absl::StatusOr<DeletedRecords> FindDeletedRecords(const rocksdb::Options& options,
                                                  const rocksdb::SstFileMetaData& table,
                                                  const TableContent& content,
                                                  const rocksdb::SstFileMetaData& deleting,
                                                  uint64_t after) {
  TableCursor deletions(options, deleting);
  std::optional<TableCursor> records;
  CompressedSize size;
  RewrittenSize rewritten;
  DeletedRecords found;
  for (bool valid = deletions.Seek(*content.first_record);
       valid && deletions.key() <= table.largestkey; valid = deletions.Next()) {
    if (!deletions.is_deletion() || deletions.entry().sequence <= after) continue;
    if (!records) records.emplace(options, table);
    if (!records->SeekRecord(deletions.entry())) {
      ETCDD_RETURN_IF_ERROR(records->status());
      continue;
    }
    found.sequence = std::max(found.sequence, deletions.entry().sequence);
    found.blob_bytes += records->blob().value_or(BlobReference()).bytes;
    found.uncompressed_bytes += records->stored_key().size() + records->stored_value().size();
    size.Add(*records);
    if (content.rewritten_bytes) rewritten.Add(*records);
  }
  ETCDD_RETURN_IF_ERROR(deletions.status());
  if (records) found.table_bytes = size.ShareOf(table.size, records->properties().data_size);
  found.rewritten_bytes = rewritten.Finish();
  return found;
}

absl::StatusOr<LiveBytes> CountLiveBytes(const rocksdb::Options& options,
                                         const rocksdb::SstFileMetaData& table,
                                         const TableContent& content,
                                         const std::vector<rocksdb::SstFileMetaData>& deleting) {
  std::list<TableCursor> deletions;
  for (const auto& other : deleting) deletions.emplace_back(options, other).Seek(table.smallestkey);
  TableCursor cursor(options, table);
  // In the ratio of these two, it does not matter that RocksDB's blocks differ a little from ours.
  CompressedSize all;
  CompressedSize live;
  RewrittenSize rewritten;
  const auto deletes = [&cursor](TableCursor& other) { return other.Deletes(cursor.entry()); };
  for (bool valid = cursor.Seek({}); valid; valid = cursor.Next()) {
    all.Add(cursor);
    if (cursor.is_deletion() || std::ranges::any_of(deletions, deletes)) continue;
    live.Add(cursor);
    if (content.rewritten_bytes) rewritten.Add(cursor);
  }
  ETCDD_RETURN_IF_ERROR(cursor.status());
  for (const TableCursor& other : deletions) ETCDD_RETURN_IF_ERROR(other.status());
  return LiveBytes{live.ShareOf(table.size, all.Finish()), rewritten.Finish()};
}

}  // namespace etcdd::mvcc
