#pragma once

// RocksDB calls its file system in a few places while it holds the DB mutex, which the event loop
// needs for writes, views and sizes. This file system answers those calls without a system call
// (ADR 0036):
//
//   * It syncs the directory for new files just before the manifest names them.
//   * It closes a blob file or a manifest when the next file is deleted, or opened for reading.
//   * It lists the tables and blob files from memory when RocksDB looks for obsolete ones.
//   * It does not measure new tables for the SstFileManager, nor the free space after ENOSPC.
//
// It relies on the order of RocksDB's calls. cmake/library_internals.cmake leaves it out of a build
// with an untested version.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"
#include "rocksdb/sst_file_manager.h"

namespace etcdd::mvcc {

// Serves the one database in `directory`. It must outlive the files that it opens.
class MutexSafeFiles final : public rocksdb::FileSystemWrapper {
 public:
  MutexSafeFiles(const std::shared_ptr<rocksdb::FileSystem>& below, std::string directory);
  const char* Name() const override { return "MutexSafeFiles"; }

  // For DBOptions::sst_file_manager. It counts each table as empty, so it can enforce no limit.
  static std::shared_ptr<rocksdb::SstFileManager> NewSstFileManager(rocksdb::Env* env);
  // Call it after DB::Open, which must see the real directory and its free space.
  rocksdb::IOStatus OnOpened();

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus NewDirectory(const std::string& path, const rocksdb::IOOptions& options,
                                 std::unique_ptr<rocksdb::FSDirectory>* directory,
                                 rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus GetChildren(const std::string& path, const rocksdb::IOOptions& options,
                                std::vector<std::string>* names,
                                rocksdb::IODebugContext* debug) override;
  rocksdb::IOStatus GetFreeSpace(const std::string& path, const rocksdb::IOOptions& options,
                                 uint64_t* bytes, rocksdb::IODebugContext* debug) override;

 private:
  class Manifest;
  class BlobFile;
  class DatabaseDirectory;

  rocksdb::IOStatus SyncNewNames();
  void CloseLater(std::shared_ptr<void> file);
  void CloseUnusedFiles();
  void Remember(const std::string& name);

  const std::string directory_;
  std::atomic<bool> has_unsynced_names_ = false;
  std::atomic<bool> is_open_ = false;

  absl::Mutex mu_;  // never held during a system call
  // Files that wait to be closed. Each open for reading closes them first, so they do not add to
  // RocksDB's limit of descriptors.
  std::vector<std::shared_ptr<void>> unused_files_ ABSL_GUARDED_BY(mu_);
  // Tables and blob files. Ingested tables are missing; RocksDB deletes them without a listing.
  std::set<std::string> names_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
