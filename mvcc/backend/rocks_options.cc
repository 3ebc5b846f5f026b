#include "mvcc/backend/rocks_options.h"

#include <cstdarg>
#include <cstdio>
#include <string_view>
#include <utility>

#include "rocksdb/env.h"
#include "rocksdb/table.h"
#include "rocksdb/write_buffer_manager.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"
#include "server/base/threads/low_priority.h"

// Replaces RocksDB's CRC-32C. On amd64 RocksDB decides at compile time whether it may use the
// processor's instruction, and distributions build it without. Its table takes 7 us per 10 KB, and
// the instruction 1 us, in each write and each read of a value in a blob file. On arm64 RocksDB
// detects the instruction by itself.
// The shared library calls this function through the dynamic linker, which prefers the program's
// definition. In the static archive, cmake/static.cmake hides RocksDB's definition.
#if defined(__x86_64__)
namespace rocksdb::crc32c {

uint32_t Extend(uint32_t seed, const char* data, size_t size);
uint32_t Extend(uint32_t seed, const char* data, size_t size) {
  return etcdd::base::Crc32c(seed, {data, size});
}

}  // namespace rocksdb::crc32c
#endif

namespace etcdd::mvcc {
namespace {

// One flushes, and one compacts each family.
constexpr int kBackgroundThreads = 3;
constexpr int kOpenFilesMax = 512;
constexpr int kMemtablesMax = kWaitingMemtablesMax + 1;
constexpr int kUnlimitedFiles = 1 << 24;
// Memory grows in steps of this, so that a nearly empty store is small.
constexpr uint64_t kArenaBlockBytes = 64ull << 10;
// Each new file gets a buffer of this size. A larger one grows by copies, into fresh pages.
constexpr size_t kFileBufferBytes = 64 << 10;
// RocksDB then begins a new manifest, which lists only the present files.
constexpr uint64_t kManifestBytesMax = 1 << 20;
constexpr size_t kLogLineBytesMax = 1024;
// A part of the cache must have room for the index of a large file.
constexpr int kCachePartsLog2 = 3;

// RocksDB's warnings go to the member's log. With its own file LOG, the line after a failed write
// ends the process by an assertion. Most are harmless; failures reach us as statuses.
class MembersLog final : public rocksdb::Logger {
 public:
  MembersLog() : Logger(rocksdb::WARN_LEVEL) {}
  using Logger::Logv;
  void Logv(const char* format, va_list arguments) override {
    char text[kLogLineBytesMax];
    std::vsnprintf(text, sizeof(text), format, arguments);
    ETCDD_LOG(kDebug, "warning from RocksDB", {{"text", std::string_view(text)}});
  }
};

// RocksDB itself offers only nice 19 and the idle class of I/O. Both starve compactions on a busy
// machine, and then writes stall.
class LowPriorityListener final : public rocksdb::EventListener {
 public:
  // Called on the thread that does the work.
  void OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& /*job*/) override {
    base::LowerThreadPriority(kCompactionNice);
  }
};

}  // namespace

uint64_t MemtablesBytesMax(const BackendMemory& ours) {
  return kMemtablesMax * ours.write_buffer_bytes;
}

rocksdb::DBOptions MakeDbOptions(const BackendMemory& ours,
                                 std::shared_ptr<rocksdb::EventListener> listener) {
  rocksdb::DBOptions options;
  options.create_missing_column_families = true;
  options.atomic_flush = true;
  options.paranoid_checks = true;
  options.allow_concurrent_memtable_write = false;
  options.enable_write_thread_adaptive_yield = false;
  options.write_buffer_manager =
      std::make_shared<rocksdb::WriteBufferManager>(MemtablesBytesMax(ours));
  options.max_background_jobs = kBackgroundThreads;
  options.max_bgerror_resume_count = 0;  // a fault stops the member; no healing behind its back
  options.max_manifest_file_size = kManifestBytesMax;
  options.max_open_files = kOpenFilesMax;
  // The kernel sees by itself whether a file is read in order; told that it is not, it would fetch
  // each value of a scan alone.
  options.advise_random_on_open = false;
  // Requests for 2 MiB at once, the default, would queue ahead of the WAL's syncs on a slow disk.
  options.compaction_readahead_size = 0;
  options.writable_file_max_buffer_size = kFileBufferBytes;
  options.avoid_unnecessary_blocking_io = true;  // no reader or writer deletes files
  options.info_log = std::make_shared<MembersLog>();
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.skip_stats_update_on_db_open = true;
  options.listeners.push_back(std::move(listener));
  options.listeners.push_back(std::make_shared<LowPriorityListener>());
  return options;
}

FamilyOptions MakeFamilyOptions(const BackendMemory& ours) {
  rocksdb::BlockBasedTableOptions table;
  table.block_size = kTableBlockBytes;
  table.format_version = 5;  // fixed, so that a newer RocksDB cannot prevent a rollback
  table.block_cache = rocksdb::NewLRUCache(ours.block_cache_bytes, kCachePartsLog2);
  table.cache_index_and_filter_blocks = true;
  rocksdb::ColumnFamilyOptions options;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.compression = rocksdb::kLZ4Compression;
  options.write_buffer_size = ours.write_buffer_bytes;
  // RocksDB delays writes when one less than this many wait.
  options.max_write_buffer_number = kWaitingMemtablesMax + 2;
  options.arena_block_size = kArenaBlockBytes;
  // Backend::HasRoom limits level 0. It lets writes go on while compactions wait for disk space.
  options.level0_slowdown_writes_trigger = kUnlimitedFiles;
  options.level0_stop_writes_trigger = kUnlimitedFiles;
  // These bound the disk space that one compaction needs. A file of level 0 can overlap the whole
  // next level, so that one is small.
  options.target_file_size_base = kFileBytes;
  options.max_bytes_for_level_base = kFileBytes;
  options.max_compaction_bytes = 2 * kFileBytes;
  // The other family is mostly small, so its levels fill from the top.
  options.level_compaction_dynamic_level_bytes = false;
  rocksdb::ColumnFamilyOptions key = options;
  key.disable_auto_compactions = true;  // cleanup_plan.h decides
  // With these three, RocksDB merges level 0 into the level above the last, at any size.
  key.level_compaction_dynamic_level_bytes = true;
  key.max_bytes_for_level_base = 1;
  key.max_bytes_for_level_multiplier = 1e15;
  // The table of a flush stays in one piece, so that it shares its blob files with no other.
  key.target_file_size_base = 4 * kFileBytes;
  // A table of deletions ends when it overlaps so much. Each costs a sync in every merge.
  key.max_compaction_bytes = 16 * kFileBytes;
  key.enable_blob_garbage_collection = true;
  key.blob_garbage_collection_age_cutoff = 1;
  key.blob_file_size = kFileBytes;
  key.enable_blob_files = true;
  key.min_blob_size = kBlobBytesMin;
  key.blob_compression_type = rocksdb::kLZ4Compression;
  // Only a start reads much of the other family.
  options.level0_file_num_compaction_trigger = 24;
  return {options, key, table.block_cache};
}

}  // namespace etcdd::mvcc
