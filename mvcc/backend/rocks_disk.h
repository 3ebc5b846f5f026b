#pragma once

// Wraps the file system of one database, to cope with disks that are slow or stall:
//
//   * It knows how long the oldest read, write or sync has lasted.
//   * It hands new files to the disk in small steps, and paces flushes and compactions.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <functional>
#include <memory>
#include <set>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "rocksdb/env.h"
#include "rocksdb/io_status.h"
#include "server/base/clock.h"

namespace etcdd::mvcc {

class RocksDisk {
 public:
  // Returns the share of a flush's or compaction's bytes that base::WritePacer throttles; 0: none.
  using PacedShare = std::function<double(bool is_flush)>;
  RocksDisk(std::shared_ptr<rocksdb::FileSystem> below, PacedShare paced_share);

  // For the database, which must not outlive this object.
  rocksdb::Env* env() const { return env_.get(); }
  // As Backend::DiskWait.
  absl::Duration Wait() const;
  // Whether a write to the manifest has failed. It is then unknown which files the next start will
  // need.
  bool has_manifest_failed() const { return has_manifest_failed_; }

 private:
  class Files;
  class File;
  class ReadFile;

  rocksdb::IOStatus Timed(absl::FunctionRef<rocksdb::IOStatus()> call);

  const std::shared_ptr<rocksdb::FileSystem> below_;
  const std::unique_ptr<rocksdb::Env> env_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  const PacedShare paced_share_;
  std::atomic<bool> has_manifest_failed_ = false;

  mutable absl::Mutex mu_;
  std::multiset<absl::Duration> calls_began_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
