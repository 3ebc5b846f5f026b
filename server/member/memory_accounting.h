#pragma once

// How much memory the components of a member take, and how much they may take.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <string_view>
#include <vector>

#include "server/base/lifetime.h"
#include "server/member/admission/index_guard.h"
#include "server/member/local_member.h"

namespace etcdd::server {

struct MemoryPart {
  std::string_view name;
  uint64_t bytes = 0;
  uint64_t bytes_max = 0;  // UINT64_MAX: no bound
};

class MemoryAccounting {
 public:
  MemoryAccounting(LocalMember* member, Components* own) : member_(*member), own_(*own) {}

  // Replaces EtcdServerOptions::memory. The store limits its values itself (memory_governor.h).
  void SetBudget(const MemoryBudget& memory);
  const MemoryBudget& budget() const { return own_.budget; }
  std::vector<MemoryPart> Parts() const;
  // What leases and watches take, or keep free. Values must give way to it. From any thread.
  uint64_t bytes_beside_index() const { return bytes_beside_index_; }
  // OK unless there is no memory for another watch, whose key and range end are so long.
  absl::Status CheckRoomForWatch(size_t key_bytes = 0) const;
  IndexGuard& index_guard() { return index_guard_; }

  void AddGauges();
  void OnWritten(uint64_t bytes);
  void MeasureIndex();
  // Measures the index, and raises NOSPACE if it is full.
  void WatchIndex();

 private:
  uint64_t WatchBytes() const;

  LocalMember& member_;
  Components& own_;
  IndexGuard index_guard_{own_.budget.index_bytes_max};
  uint64_t bytes_unseen_by_guard_ = 0;  // of batches
  std::atomic<uint64_t> bytes_beside_index_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
