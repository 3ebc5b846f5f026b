#pragma once

// Stands between one database and its files, for disks that are slow or stall:
//
//   * It knows how long the oldest read, write or sync has lasted.
//   * It hands new files to the disk in small steps, as fast as RocksPace allows.
//   * It syncs the directory for new files just before the manifest names them. RocksDB would do so
//     while it holds the mutex that writes, views and sizes need.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <memory>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "mvcc/backend/rocks_pace.h"
#include "rocksdb/env.h"
#include "rocksdb/io_status.h"
#include "server/base/clock.h"

namespace etcdd::mvcc {

class RocksDisk {
 public:
  RocksDisk(std::shared_ptr<rocksdb::FileSystem> below, std::string directory);

  // For the database, which must not outlive this object.
  rocksdb::Env* env() const { return env_.get(); }
  // As Backend::DiskWait.
  absl::Duration Wait() const;
  RocksPace& pace() { return pace_; }
  absl::Duration Now() const { return clock_->Monotonic(); }

 private:
  class Files;
  class File;
  class ReadFile;
  class Directory;

  rocksdb::IOStatus Timed(absl::FunctionRef<rocksdb::IOStatus()> call);
  rocksdb::IOStatus BeforeManifestWrite();

  const std::shared_ptr<rocksdb::FileSystem> below_;
  const std::string directory_;
  const std::unique_ptr<rocksdb::Env> env_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  RocksPace pace_;
  std::atomic<bool> has_unsynced_names_ = false;

  mutable absl::Mutex mu_;
  std::multiset<absl::Duration> calls_began_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
