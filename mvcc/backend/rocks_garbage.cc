#include "mvcc/backend/rocks_garbage.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "rocksdb/table.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// A table is recounted when this part of it has been deleted.
constexpr uint64_t kRecountParts = 32;
// Recounts take this part of the time. Time that they have not used lasts so long.
constexpr int kRecountTimeParts = 30;
constexpr absl::Duration kRecountTimeSaved = absl::Seconds(10);

// Joins the entries below `sequence` into one, so that the list does not grow with uptime.
void JoinBelow(uint64_t sequence, std::vector<DeletedRecords>* deleted) {
  DeletedRecords joined;
  const size_t count = std::erase_if(*deleted, [&](const DeletedRecords& some) {
    if (some.sequence >= sequence) return false;
    joined.table_bytes += some.table_bytes;
    joined.blob_bytes += some.blob_bytes;
    return true;
  });
  if (count > 0) deleted->push_back(joined);
}

}  // namespace

GarbageMeter::GarbageMeter(rocksdb::Env* env, const std::atomic<bool>* canceled)
    : canceled_(canceled) {
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  options_.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options_.env = env;
}

absl::Status GarbageMeter::Update(const rocksdb::ColumnFamilyMetaData& files) {
  ETCDD_RETURN_IF_ERROR(ListTables(files));
  ShareBlobFiles(files);
  std::vector<const Table*> with_deletions;
  for (const auto& [number, table] : tables_) {
    if (table.content.deletion_bytes > 0) with_deletions.push_back(&table);
  }
  for (auto& [number, table] : tables_) ETCDD_RETURN_IF_ERROR(Measure(with_deletions, &table));
  return absl::OkStatus();
}

absl::Status GarbageMeter::ListTables(const rocksdb::ColumnFamilyMetaData& files) {
  std::set<uint64_t> present;
  level0_since_ = UINT64_MAX;
  for (const rocksdb::LevelMetaData& level : files.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      if (*canceled_) return absl::CancelledError("the database is closed");
      if (!tables_.contains(file.file_number)) {
        ETCDD_ASSIGN_OR_RETURN(TableContent content, ReadTableContent(options_, file, *canceled_));
        tables_.emplace(file.file_number, Table{file, std::move(content)});
      }
      tables_.at(file.file_number).level = level.level;
      present.insert(file.file_number);
      if (level.level == 0) level0_since_ = std::min(level0_since_, file.smallest_seqno);
    }
  }
  std::erase_if(tables_, [&](const auto& table) { return !present.contains(table.first); });
  return absl::OkStatus();
}

// A blob file mostly belongs to one table. Otherwise the rewrite of one table turns its share into
// garbage of the others, and the rewrite of the last one frees the file.
void GarbageMeter::ShareBlobFiles(const rocksdb::ColumnFamilyMetaData& files) {
  std::map<uint64_t, uint64_t> total;
  std::map<uint64_t, uint64_t> referenced;
  for (const auto& file : files.blob_files) total[file.blob_file_number] = file.total_blob_bytes;
  for (const auto& [number, table] : tables_) {
    for (const auto& [file, bytes] : table.content.blob_bytes) referenced[file] += bytes;
  }
  for (auto& [number, table] : tables_) {
    table.blob_file_bytes = 0;
    for (const auto& [file, bytes] : table.content.blob_bytes) {
      table.blob_file_bytes += std::max(bytes, total[file] * bytes / referenced[file]);
    }
  }
}

absl::Status GarbageMeter::Measure(const std::vector<const Table*>& with_deletions,
                                   Table* table) const {
  if (!table->content.first_record) return absl::OkStatus();
  const std::string& first = *table->content.first_record;
  std::vector<DeletedRecords> found;
  uint64_t newest = table->measured_up_to;
  for (const Table* other : with_deletions) {
    const rocksdb::SstFileMetaData& file = other->file;
    if (file.largest_seqno <= table->measured_up_to) continue;
    newest = std::max(newest, file.largest_seqno);
    if (file.largestkey < first || file.smallestkey > table->file.largestkey) continue;
    if (other == table && !table->content.deletes_own_records) continue;
    if (*canceled_) return absl::CancelledError("the database is closed");
    ETCDD_ASSIGN_OR_RETURN(
        const DeletedRecords deleted,
        FindDeletedRecords(options_, table->file, table->content, file, table->measured_up_to));
    if (deleted.sequence > 0) found.push_back(deleted);
  }
  table->deleted.insert(table->deleted.end(), found.begin(), found.end());
  for (const DeletedRecords& some : found) {
    table->estimated_bytes += some.uncompressed_bytes;
    table->rewritten_bytes -= std::min(table->rewritten_bytes, some.rewritten_bytes);
  }
  table->measured_up_to = newest;
  return absl::OkStatus();
}

absl::Status GarbageMeter::Recount() {
  std::vector<Table*> due;
  for (auto& [number, table] : tables_) {
    const uint64_t uncompressed = table.content.uncompressed_bytes;
    const bool is_compressed = table.file.size < uncompressed - uncompressed / kRecountParts;
    if (is_compressed && table.estimated_bytes > uncompressed / kRecountParts)
      due.push_back(&table);
  }
  std::ranges::sort(due, std::greater(), &Table::estimated_bytes);
  const auto now = [this] { return absl::Nanoseconds(options_.env->NowNanos()); };
  next_recount_ = std::max(next_recount_, now() - kRecountTimeSaved);
  for (Table* table : due) {
    const absl::Duration began = now();
    if (began < next_recount_ || *canceled_) break;
    ETCDD_RETURN_IF_ERROR(RecountTable(table));
    next_recount_ += kRecountTimeParts * (now() - began);
  }
  return absl::OkStatus();
}

absl::Status GarbageMeter::RecountTable(Table* table) const {
  std::vector<rocksdb::SstFileMetaData> deleting;
  for (const auto& [number, other] : tables_) {
    if (other.content.deletion_bytes > 0 && other.file.smallestkey <= table->file.largestkey &&
        other.file.largestkey >= table->content.first_record) {
      deleting.push_back(other.file);
    }
  }
  ETCDD_ASSIGN_OR_RETURN(const LiveBytes live,
                         CountLiveBytes(options_, table->file, table->content, deleting));
  table->rewritten_bytes = live.rewritten_bytes;
  const uint64_t counted =
      table->file.size -
      std::min(table->file.size, live.table_bytes + table->content.deletion_bytes);
  uint64_t estimated = 1;
  for (const DeletedRecords& some : table->deleted) estimated += some.table_bytes;
  // Never 0, or a defragmentation would leave the records.
  for (auto& some : table->deleted) some.table_bytes = 1 + some.table_bytes * counted / estimated;
  table->estimated_bytes = 0;
  return absl::OkStatus();
}

std::vector<TableState> GarbageMeter::States(const std::multiset<uint64_t>& views) {
  std::vector<TableState> states;
  for (auto& [number, table] : tables_) {
    JoinBelow(std::min(level0_since_, views.empty() ? UINT64_MAX : *views.begin()), &table.deleted);
    states.push_back(StateOf(table, views));
  }
  std::ranges::sort(states, {}, &TableState::last_key);
  return states;
}

uint64_t GarbageMeter::NewestFile() const {
  uint64_t newest = 0;
  for (const auto& [number, table] : tables_) {
    const auto& blobs = table.content.blob_bytes;
    newest = std::max({newest, number, blobs.empty() ? 0 : blobs.rbegin()->first});
  }
  return newest;
}

TableState GarbageMeter::StateOf(const Table& table, const std::multiset<uint64_t>& views) const {
  const TableContent& content = table.content;
  TableState state{
      .level = table.level,
      .oldest_file = table.file.file_number,
      .files = 1 + content.blob_bytes.size(),
      .first_record = table.level == kRecordsLevel ? table.file.smallestkey : content.first_record,
      .last_key = table.file.largestkey,
      .split_keys = content.split_keys,
      .has_deletions = content.deletion_bytes > 0,
      .bytes = table.file.size + table.blob_file_bytes,
      .merge_bytes = table.file.size,
      .garbage_bytes = table.blob_file_bytes};
  for (const auto& [file, bytes] : content.blob_bytes) {
    state.oldest_file = std::min(state.oldest_file, file);
    state.garbage_bytes -= bytes;
  }
  // A view keeps what was written before it and deleted after it.
  const auto count = [&](uint64_t bytes, uint64_t written, uint64_t deleted) {
    const auto view = views.lower_bound(written);
    bytes = std::min(bytes, state.live_bytes());
    if (view != views.end() && *view < deleted) {
      state.pinned_garbage_bytes += bytes;
    } else if (deleted >= level0_since_) {
      state.unmerged_garbage_bytes += bytes;
    } else {
      state.garbage_bytes += bytes;
    }
  };
  // RocksDB keeps a deletion for any older view.
  count(content.deletion_bytes, 0, table.file.largest_seqno);
  for (const DeletedRecords& some : table.deleted) {
    count(some.table_bytes + some.blob_bytes, table.file.smallest_seqno, some.sequence);
    state.merge_bytes -= std::min(state.merge_bytes, some.table_bytes);
  }
  if (content.rewritten_bytes) {
    const uint64_t common = std::min(state.live_bytes(), table.rewritten_bytes);
    state.growth_bytes = table.rewritten_bytes - common;
    // Small values may compress better without large ones between them.
    state.garbage_bytes += state.live_bytes() - common;
  }
  return state;
}

}  // namespace etcdd::mvcc
