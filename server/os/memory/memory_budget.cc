#include "server/os/memory/memory_budget.h"

#include <algorithm>

namespace etcdd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kGiB = uint64_t{1} << 30;

// kProgramBytes, with the buffers of a member at work and some connections.
constexpr uint64_t kBusyProgramBytes = 40 * kMiB;
constexpr uint64_t kWriteBuffers = 4;  // of RocksDB
// What is applied is in the batch for the backend and in new records.
constexpr uint64_t kApplyCopies = 2;

// What values leave free of the pool, so that usual requests and replies do not wait for eviction.
// Those that are being handled exist twice for a moment.
uint64_t HeadroomBytes(const MemoryBudget& budget) {
  constexpr uint64_t kHandledBytesMax = 128 * kMiB;
  const uint64_t held = budget.requests_bytes_max + budget.replies_bytes_max;
  return held + std::min(held, kHandledBytesMax);
}

}  // namespace

uint64_t UsableBytes(uint64_t limit_bytes) {
  return limit_bytes - std::clamp(limit_bytes / 8, std::min(limit_bytes / 2, 24 * kMiB), kGiB);
}

uint64_t StorageBytesMax(const MemoryBudget& budget) {
  return kWriteBuffers * budget.write_buffer_bytes + budget.block_cache_bytes;
}

uint64_t EmptyMemberBytes(const MemoryBudget& budget) {
  return kBusyProgramBytes + StorageBytesMax(budget);
}

uint64_t ValuesBytesMax(const MemoryBudget& budget, uint64_t other_bytes, uint64_t value_bytes,
                        uint64_t process_bytes) {
  const uint64_t bytes =
      std::min(Less(budget.pool_bytes, other_bytes + HeadroomBytes(budget)),
               Less(UsableBytes(budget.sized_for_bytes()) + value_bytes, process_bytes));
  return std::clamp(bytes, budget.values_bytes_min, budget.values_bytes_max);
}

MemoryBudget DivideMemory(uint64_t limit_bytes, uint64_t values_bytes_max) {
  const MemoryBudget plenty;
  const uint64_t limit = std::max(limit_bytes, kMemoryLimitBytesMin);
  const auto share = [limit](uint64_t part, uint64_t least, uint64_t most) {
    return std::clamp(limit / part, least, most);
  };
  MemoryBudget budget;
  budget.limit_bytes = limit_bytes;
  budget.write_buffer_bytes = share(64, 2 * kMiB, plenty.write_buffer_bytes);
  budget.block_cache_bytes = share(32, 4 * kMiB, plenty.block_cache_bytes);
  budget.raft_entries_bytes_max = share(24, 4 * kMiB, plenty.raft_entries_bytes_max);
  budget.apply_bytes_max = share(64, 2 * kMiB, plenty.apply_bytes_max);
  budget.requests_bytes_max = share(24, 4 * kMiB, plenty.requests_bytes_max);
  budget.request_bytes_max = limit / LimitForRequest(1);
  budget.replies_bytes_max = share(24, 4 * kMiB, plenty.replies_bytes_max);
  // A watch that drops out of the ring reads the storage, which a busy member can least afford.
  budget.watch_ring_bytes_max = share(256, share(64, 2 * kMiB, 8 * kMiB), 64 * kMiB);
  budget.newcomer_bytes = share(32, 6 * kMiB, plenty.newcomer_bytes);
  const uint64_t pool = UsableBytes(limit) - kProgramBytes - StorageBytesMax(budget) -
                        budget.raft_entries_bytes_max - kApplyCopies * budget.apply_bytes_max -
                        budget.newcomer_bytes;
  budget.pool_bytes = pool;
  budget.transient_bytes_min = std::min(pool / 8, kGiB);
  budget.reply_bytes_max = pool / 5 * 2;
  budget.values_bytes_max = std::min(pool - HeadroomBytes(budget), values_bytes_max);
  budget.values_bytes_min = std::min(pool / 32, budget.values_bytes_max);
  // Keys fill half of the limit before they are refused, and leave room for large writes.
  budget.index_bytes_max = pool - std::clamp(pool / 4, 24 * kMiB, 3 * kGiB);
  return budget;
}

}  // namespace etcdd::server
