#pragma once

// The member's memory budget (os/memory/memory_budget.h) at work: it adds up what the components
// hold, compares that with the process, and lends the rest of the pool to clients.
//
// Confined to the loop unless said otherwise.

#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/base/lifetime.h"
#include "server/member/admission/index_guard.h"
#include "server/member/admission/parse_admission.h"
#include "server/member/local_member.h"

namespace etcdd::server {

class ReadAdmission;

struct MemoryPart {
  std::string_view name;
  uint64_t bytes = 0;
  uint64_t bytes_max = 0;  // UINT64_MAX: no bound
};

class MemoryAccounting {
 public:
  // Borrowed, outliving this.
  struct Dependencies {
    LocalMember* member = nullptr;
    MemoryBudget* budget = nullptr;  // other components read it
    ReplicatedState* state = nullptr;
    mvcc::WatchHub* watch_hub = nullptr;
    consensus::RaftLoop* raft = nullptr;
    ReadAdmission* read_admission = nullptr;
    std::function<uint64_t()> process_bytes;  // as in EtcdServerParts
    std::function<bool(ProposalId)> is_awaited;
    std::function<void()> raise_no_space;
  };
  explicit MemoryAccounting(Dependencies parts) : parts_(std::move(parts)) {
    LimitClients(/*taken_bytes=*/0);
  }

  // Replaces EtcdServerOptions::memory. Another thread limits the values (daemon/memory.h).
  void SetBudget(const MemoryBudget& memory);
  const MemoryBudget& budget() const { return budget_; }
  std::vector<MemoryPart> Parts() const;
  // What one request could take in all, once other requests have ended and cached values are gone.
  uint64_t SpareBytes() const;
  IndexGuard& index_guard() { return index_guard_; }
  ParseAdmission& parse_admission() { return parse_admission_; }
  // Set aside for deletions that are not answered yet.
  base::MemoryAccount& deletions() { return deletions_; }

  // The following three may be called from any thread.
  // What the accounts hold in the process, without the storage: RocksDB tells that under a lock.
  uint64_t BookedBytes() const;
  // Compares the accounts with the process. `heap` leaves out freed memory, and costs more.
  // Returns what all but the values take of the pool, or wait for.
  uint64_t Reconcile(uint64_t process_bytes, absl::FunctionRef<uint64_t()> heap);
  // Whether a request waits for the process to shrink.
  bool is_awaited() const { return wanted_ > 0; }

  void AddGauges();
  void OnWritten(uint64_t bytes);
  // Measures the components, and sets the limits of the clients.
  void Measure();
  // The same. It also disconnects clients if keys need their memory, and raises NOSPACE if keys
  // have filled theirs.
  void OnTick();

 private:
  // `taken_bytes`: of the pool, by the member itself.
  uint64_t OpenBytesMax(uint64_t taken_bytes) const;
  void LimitClients(uint64_t taken_bytes);
  void LimitResidentBytes();
  bool IsApplying() const;

  const Dependencies parts_;
  LocalMember& member_ = *parts_.member;
  MemoryBudget& budget_ = *parts_.budget;
  base::ClientMemory& clients_ = *member_.client_memory();
  IndexGuard index_guard_{&budget_};
  ParseAdmission parse_admission_{&member_.strand(), &member_.clock(), &clients_,
                                  member_.options().RequestTimeout(),
                                  [this] { return IsApplying(); }};
  base::MemoryAccount deletions_;
  // While a request waits for the caches: their least size, and the ticks since they have shrunk.
  uint64_t least_value_bytes_ = UINT64_MAX;
  int ticks_without_eviction_ = 0;
  uint64_t bytes_unseen_by_guard_ = 0;  // of batches
  uint64_t member_bytes_ = 0;           // of the pool: keys, leases, recent revisions
  // For other threads, as of the last Measure.
  std::atomic<uint64_t> booked_beside_store_ = 0;
  std::atomic<uint64_t> taken_beside_keys_ = 0;
  std::atomic<uint64_t> wanted_ = 0;           // by requests that wait for the caches
  std::atomic<uint64_t> outside_reserve_ = 0;  // for the program and the storage
  std::atomic<uint64_t> unaccounted_ = 0;      // beyond that reserve, as of the last Reconcile
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
