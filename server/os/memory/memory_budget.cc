#include "server/os/memory/memory_budget.h"

#include <algorithm>

namespace etcdd::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;
constexpr uint64_t kGiB = uint64_t{1} << 30;

// Code, stacks, threads' heaps, connections: what a member has before it holds anything.
constexpr uint64_t kProcessBytes = 40 * kMiB;
constexpr uint64_t kConnectionsBytes = 9 * kMiB;  // their part of it
constexpr uint64_t kWriteBuffers = 4;             // of RocksDB
// A request as it arrived, and as an entry of the log.
constexpr uint64_t kRequestCopies = 2;
// A reply grows as it is made, and grows by copying.
constexpr uint64_t kReplyCopies = 2;
// What is applied is in the batch for the backend and in new records.
constexpr uint64_t kApplyCopies = 2;

}  // namespace

uint64_t UsableBytes(uint64_t limit_bytes) {
  return limit_bytes - std::clamp(limit_bytes / 8, std::min(limit_bytes / 2, 24 * kMiB), kGiB);
}

uint64_t StorageBytesMax(const MemoryBudget& budget) {
  return kWriteBuffers * budget.write_buffer_bytes + budget.block_cache_bytes;
}

uint64_t EmptyMemberBytes(const MemoryBudget& budget) {
  return kProcessBytes + StorageBytesMax(budget);
}

uint64_t WorkingBytesMax(const MemoryBudget& budget) {
  return EmptyMemberBytes(budget) + budget.raft_entries_bytes_max +
         kApplyCopies * budget.apply_bytes_max + kRequestCopies * budget.requests_bytes_max +
         kReplyCopies * budget.replies_bytes_max + budget.watch_ring_bytes_max;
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
  budget.watch_ring_bytes_max = share(64, 2 * kMiB, plenty.watch_ring_bytes_max);
  const uint64_t left = UsableBytes(limit) - WorkingBytesMax(budget);
  // Values give way to it. Most of a long reply is records, which it refers to.
  budget.reply_bytes_max = budget.replies_bytes_max + left / 4;
  budget.values_bytes_max = std::min(left, values_bytes_max);
  budget.values_bytes_min = std::min(left / 16, budget.values_bytes_max);
  budget.open_bytes_min = kConnectionsBytes + left / 16;
  budget.index_bytes_max = left - left / 16 - budget.values_bytes_min;
  return budget;
}

}  // namespace etcdd::server
