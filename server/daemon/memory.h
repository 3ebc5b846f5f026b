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

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/base/client_memory.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/os/memory/memory_budget.h"
#include "server/os/memory/memory_governor.h"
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
  void LimitRequests(Config* config) const;
  // Sets what connections to the peer URLs may hold.
  void LimitPeers(base::ClientMemory* peers) const;
  // What is in force. From any thread.
  MemoryBudget budget() const;
  // Where the front door counts.
  base::ClientMemory& clients() { return clients_; }
  void AddMetrics(base::Metrics* metrics) const;

  // `loop` is the server's, and that of the front door.
  void Govern(LocalMember* server, base::Strand* loop);
  // Joins the governor's thread.
  void Stop();

 private:
  MemoryLimit Find() const;
  MemoryBudget Divide(uint64_t limit_bytes) const;
  static void LogDivision(const MemoryBudget& budget, const std::string& source);
  void LimitClients(const MemoryBudget& budget);
  // Reads the limit again. On the governor's strand.
  MemoryBudget Renew(LocalMember* server, base::Strand* loop);

  base::FileSystem& fs_;
  const uint64_t told_bytes_;  // by the operator; 0: nothing
  const MemoryLimit found_;    // at the start
  mutable absl::Mutex mu_;
  MemoryBudget budget_ ABSL_GUARDED_BY(mu_);
  base::ClientMemory clients_;
  std::optional<MemoryGovernor> governor_;
  std::unique_ptr<base::Strand> strand_;
};

// Memory of this process that no file backs, in bytes; 0 when it cannot be told.
uint64_t AnonymousBytes(base::FileSystem& fs);

}  // namespace etcdd::server
