#pragma once

// The one budget for the memory that this process may use.
//
//   const MemoryBudget budget = DivideMemory(uint64_t{512} << 20);
//
// The program, the storage, raft, deletions and new connections have small reserves, because they
// cannot wait. All the rest is one pool. Keys take from it first, then clients
// (base/client_memory.h), and cached values get what is left (daemon/memory.h).
//
// A default MemoryBudget is that of a member with plenty.

#include <algorithm>
#include <cstdint>

namespace etcdd::server {

// A member with less works as if it had this, and may be killed.
inline constexpr uint64_t kMemoryLimitBytesMin = uint64_t{128} << 20;
// The reserve for what no account counts in an idle member: stacks, tables, the allocator.
inline constexpr uint64_t kProgramBytes = uint64_t{12} << 20;

inline uint64_t Less(uint64_t bytes, uint64_t taken) { return bytes - std::min(bytes, taken); }
inline uint64_t Positive(int64_t bytes) { return bytes > 0 ? static_cast<uint64_t>(bytes) : 0; }

struct MemoryBudget {
  // What the process may use in all. 0: it is not known, and nothing is adapted to it.
  uint64_t limit_bytes = 0;
  uint64_t sized_for_bytes() const { return std::max(limit_bytes, kMemoryLimitBytesMin); }

  // --- reserves
  // One of the four memtables of RocksDB, and its cache of blocks.
  uint64_t write_buffer_bytes = uint64_t{32} << 20;
  uint64_t block_cache_bytes = uint64_t{32} << 20;
  // Entries of the log held in memory; older ones are read from the WAL.
  uint64_t raft_entries_bytes_max = uint64_t{64} << 20;
  // Committed entries that are applied together. A deletion of this size always fits.
  uint64_t apply_bytes_max = uint64_t{64} << 20;
  // Handshakes and probes on connections that have no place in the pool.
  uint64_t newcomer_bytes = uint64_t{32} << 20;

  // --- the pool
  uint64_t pool_bytes = UINT64_MAX;
  // The part of it that only requests and replies may take.
  uint64_t transient_bytes_min = uint64_t{512} << 20;
  // Keys with their revisions, without values. Near it new keys are refused.
  uint64_t index_bytes_max = UINT64_MAX;
  // Values held in memory. ValuesBytesMax is between the least and the most.
  uint64_t values_bytes_min = uint64_t{4} << 30;
  uint64_t values_bytes_max = uint64_t{4} << 30;
  // Recent revisions, ready for watches.
  uint64_t watch_ring_bytes_max = uint64_t{8} << 20;
  // As in base::ClientLimits: clients wait above them.
  uint64_t requests_bytes_max = uint64_t{512} << 20;
  uint64_t replies_bytes_max = uint64_t{512} << 20;
  // One request, and one reply.
  uint64_t request_bytes_max = UINT64_MAX;
  uint64_t reply_bytes_max = UINT64_MAX;
};

// The memory limit that a request of size `bytes` needs. The request exists up to six times at
// once: as received, in the log, in the store, in the batch for the storage, in a memtable, and on
// its way to a file. The rest is for the member itself and for others.
constexpr uint64_t LimitForRequest(uint64_t bytes) {
  return bytes > UINT64_MAX / 16 ? UINT64_MAX : 16 * bytes;
}

// Requires: limit_bytes > 0. `values_bytes_max`: more is not taken for values however much there
// is.
MemoryBudget DivideMemory(uint64_t limit_bytes,
                          uint64_t values_bytes_max = MemoryBudget().values_bytes_max);

// The part of a limit that the process is to keep below. The rest is for what the kernel holds on
// its behalf: buffers of sockets, page tables, and the files that are read and written.
uint64_t UsableBytes(uint64_t limit_bytes);

// The events of one revision in one response. They exist twice while it is made from history, and
// do not wait for a permit.
inline uint64_t WatchResponseBytesMax(const MemoryBudget& budget) {
  return budget.reply_bytes_max / 3;
}

// Of RocksDB.
uint64_t StorageBytesMax(const MemoryBudget& budget);

// What a busy member takes before it holds keys.
uint64_t EmptyMemberBytes(const MemoryBudget& budget);

// Cached values get what all others leave of the pool, less some headroom. They get less if the
// kernel counts more than the accounts do. `process_bytes` includes `value_bytes`.
uint64_t ValuesBytesMax(const MemoryBudget& budget, uint64_t other_bytes, uint64_t value_bytes,
                        uint64_t process_bytes);

}  // namespace etcdd::server
