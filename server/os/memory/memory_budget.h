#pragma once

// How the memory that this process may use is divided among everything that grows.
//
//   const MemoryBudget budget = DivideMemory(uint64_t{512} << 20);
//
// Each part keeps to its own share at all times, so that no load can outgrow the whole faster than
// it is noticed. What is left after all shares goes to the index and to values in memory: keys and
// their revisions must fit, values can be given back at any moment and are read from disk then
// (memory_governor.h).
//
// A default MemoryBudget is that of a member with plenty. Sizes are bytes of content; what is
// copied while it is worked on counts in WorkingBytesMax as often as it exists.

#include <cstdint>

namespace etcdd::server {

struct MemoryBudget {
  // What the process may use in all. 0: it is not known, and nothing is adapted to it.
  uint64_t limit_bytes = 0;

  // --- the store
  // Values held in memory. The governor moves the bound between the least and the most.
  uint64_t values_bytes_min = uint64_t{4} << 30;
  uint64_t values_bytes_max = uint64_t{4} << 30;
  // Keys with their revisions, without values. Near it new keys are refused.
  uint64_t index_bytes_max = UINT64_MAX;
  // One of the four memtables of RocksDB, and its cache of blocks.
  uint64_t write_buffer_bytes = uint64_t{32} << 20;
  uint64_t block_cache_bytes = uint64_t{32} << 20;

  // --- consensus
  // Entries of the log held in memory; older ones are read from the WAL.
  uint64_t raft_entries_bytes_max = uint64_t{64} << 20;
  // Committed entries that are applied together.
  uint64_t apply_bytes_max = uint64_t{64} << 20;

  // --- clients, all of them together
  // Requests that are arriving or not answered yet.
  uint64_t requests_bytes_max = uint64_t{512} << 20;
  // One request. More than all together may be: it comes when there are no others.
  uint64_t request_bytes_max = UINT64_MAX;
  // Replies that are being made or wait to be read.
  uint64_t replies_bytes_max = uint64_t{512} << 20;
  // One reply. More than all together may be: it is made when there are no others.
  uint64_t reply_bytes_max = UINT64_MAX;
  // Recent revisions, ready for watches.
  uint64_t watch_ring_bytes_max = uint64_t{8} << 20;
  // Connections, open requests and watches have this whatever the keys take, and beyond it a part
  // of what the keys leave free.
  uint64_t open_bytes_min = uint64_t{1} << 30;
};

// A member with less works as if it had this, and may be killed.
inline constexpr uint64_t kMemoryLimitBytesMin = uint64_t{128} << 20;

// What a process needs to carry out a request of so many bytes. It exists up to six times at once:
// as it came, in the log, in the store, in the batch for the storage, in a memtable, and on its way
// to a file. The rest is for the member itself and for others.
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

// The events of one revision in one response. They exist twice while it is made from history.
inline uint64_t WatchResponseBytesMax(const MemoryBudget& budget) {
  return budget.reply_bytes_max / 2;
}

// Of RocksDB.
uint64_t StorageBytesMax(const MemoryBudget& budget);

// What a member takes before it holds keys.
uint64_t EmptyMemberBytes(const MemoryBudget& budget);

// What everything but index and values may hold at one time, with copies and the program itself.
uint64_t WorkingBytesMax(const MemoryBudget& budget);

}  // namespace etcdd::server
