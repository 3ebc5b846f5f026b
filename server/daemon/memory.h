#pragma once

// The memory of the process: what it may use, how that is divided, and who keeps it so.
//
//   DaemonMemory memory(fs, config);       // at the start
//   memory.Govern(server, &loop);          // once there is one
//   memory.Stop();                         // before it goes
//
// The limit may change while the process runs; then it is divided anew.
//
// Not thread-safe, but for budget().

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/base/client_memory.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/os/memory/memory_budget.h"
#include "server/os/memory/memory_limit.h"

namespace etcdd::server {

class LocalMember;

class DaemonMemory {
 public:
  // Finds out what there is. `fs` outlives it.
  DaemonMemory(base::FileSystem& fs, const Config& config);
  ~DaemonMemory() { Stop(); }

  // Writes what was found into the log.
  void Log() const;
  // Lowers the longest request to what this member can hold, and says so.
  Config WithRequestLimit(Config config) const;
  void WarnOfRequestLimit(const Config& config) const;
  // Sets what connections to the peer URLs may hold.
  void LimitPeers(base::ClientMemory* peers) const;
  // What is in force. From any thread.
  MemoryBudget budget() const;
  // The accounts of memory that client connections hold. The server sets their limits.
  base::ClientMemory& clients() { return clients_; }
  void AddMetrics(const LocalMember* server, base::Metrics* metrics) const;

  // Starts the thread that shrinks the caches. `loop` runs the server and the client connections.
  void Govern(LocalMember* server, base::Strand* loop);
  // Joins that thread.
  void Stop();

 private:
  MemoryLimit Find() const;
  // The limit in $RUNTIME_DIRECTORY/memory-limit, if any. With that file, an operator lets the
  // member shrink first. The kernel kills or stalls a process that is above its cgroup's new limit.
  MemoryLimit ReadAnnouncedLimit();
  MemoryBudget Divide(uint64_t limit_bytes) const;
  static void LogDivision(const MemoryBudget& budget, const std::string& source);
  // These two run on `strand_`, which a busy loop does not hold up. Renew reads the limit again.
  void Renew(LocalMember* server, base::Strand* loop);
  void ShrinkCaches(LocalMember* server, base::Strand* loop, base::Strand* strand, uint64_t round);

  base::FileSystem& fs_;
  const uint64_t told_bytes_;  // by the operator; 0: nothing
  const MemoryLimit found_;    // at the start
  mutable absl::Mutex mu_;
  MemoryBudget budget_ ABSL_GUARDED_BY(mu_);
  base::ClientMemory clients_;
  uint64_t other_bytes_ = 0;       // of the pool, beside values, in the last round
  uint64_t other_bytes_peak_ = 0;  // since freed memory was given back
  int low_rounds_ = 0;             // in a row, far below that peak
  int invalid_announcements_ = 0;  // readings in a row
  std::atomic<bool> stopped_ = false;
  std::unique_ptr<base::Strand> strand_;
};

// Memory of this process that no file backs, in bytes; 0 when it cannot be told.
uint64_t AnonymousBytes(base::FileSystem& fs);

}  // namespace etcdd::server
