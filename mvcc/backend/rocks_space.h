#pragma once

// Keeps RocksDB's compactions from filling the disk. Others can use up the space while one runs,
// so it fails when it has taken its share of the free space. That loses nothing: RocksDB deletes
// its output, and it is tried again later.
//
// A flush that fails stops the member. So one that may not fit waits, and its memtable stays. It
// also waits if the disk fills while it writes.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "rocksdb/file_system.h"
#include "rocksdb/listener.h"
#include "rocksdb/write_buffer_manager.h"
#include "server/base/clock.h"

namespace etcdd::mvcc {

class RocksSpace final : public rocksdb::EventListener,
                         public std::enable_shared_from_this<RocksSpace> {
 public:
  RocksSpace(std::shared_ptr<rocksdb::FileSystem> files, std::string directory,
             std::shared_ptr<const rocksdb::WriteBufferManager> memtables);

  // How much a compaction may write in all, if it has written so much. Blocks.
  uint64_t StepBytes(uint64_t written_bytes = 0) const;
  // Call it before each write to a table or blob file. A compaction can get an error, and so can a
  // flush after OnClose.
  static rocksdb::IOStatus BeforeWrite(uint64_t bytes);

  // Whether a compaction has failed for lack of space in the last seconds.
  bool IsShort() const;
  // After a compaction ran out of space, those of the same table fail at once for a minute, or
  // until more space is free. This call ends that backoff.
  void TryAgain();

  // Makes a call that creates a file or appends to it. On a flush's thread, the call is repeated
  // when a full disk has space again.
  static rocksdb::IOStatus WithSpace(absl::FunctionRef<rocksdb::IOStatus()> call);

  // A flush waits for space only while `may_wait` is true. It is called on the flush's thread.
  void LetFlushesWait(std::function<bool(bool has_begun)> may_wait);
  // Afterwards a flush that may not fit fails before it writes a byte.
  void OnClose();
  bool has_waiting_flush() const { return has_waiting_flush_; }
  // Whether that flush has begun, and has met the full disk.
  bool has_interrupted_flush() const { return has_interrupted_flush_; }
  void OnFlushBegin(rocksdb::DB* db, const rocksdb::FlushJobInfo& info) override;

  // Call both on the compacting thread. `table` is the number of an input table, and identifies the
  // compaction across retries.
  void BeginCompaction(uint64_t table);
  void EndCompaction(const rocksdb::Status& status);
  // RocksDB calls these for the compactions on its own threads.
  void OnCompactionBegin(rocksdb::DB* db, const rocksdb::CompactionJobInfo& info) override;
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& info) override;

 private:
  struct Pause {
    absl::Duration until;
    uint64_t too_few_bytes = 0;  // as StepBytes
  };

  bool Allows(uint64_t oldest_table, uint64_t written_bytes);
  uint64_t FreeBytes() const;
  bool FlushFits() const;
  bool MayFlushWait(bool has_begun);

  const std::shared_ptr<rocksdb::FileSystem> files_;
  const std::string directory_;
  const std::shared_ptr<const rocksdb::WriteBufferManager> memtables_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();

  std::atomic<bool> has_waiting_flush_ = false;
  std::atomic<bool> has_interrupted_flush_ = false;
  std::atomic<bool> is_closing_ = false;
  absl::Mutex flush_mu_;
  std::function<bool(bool)> may_wait_ ABSL_GUARDED_BY(flush_mu_);

  mutable absl::Mutex mu_;
  absl::Duration short_until_ ABSL_GUARDED_BY(mu_);
  std::map<uint64_t, Pause> pauses_ ABSL_GUARDED_BY(mu_);  // by the oldest table of the input
};

}  // namespace etcdd::mvcc
