// What the parts of the member take of its memory, and what they may take.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/member/etcd_server.h"

namespace etcdd::server {
namespace {

// Of a new watch's keys, with the one in its request.
constexpr uint64_t kWatchKeyCopies = 3;

// Without the keys, which are part of the records as well as of the index.
uint64_t ValueBytes(const mvcc::StoreStats& store) {
  const uint64_t resident = store.keys - std::min(store.keys, store.evicted_values);
  const uint64_t key_bytes =
      store.index_keys == 0 ? 0 : (store.key_bytes - store.index_bytes) / store.index_keys;
  return store.resident_bytes - std::min(store.resident_bytes, key_bytes * resident);
}

}  // namespace

void EtcdServer::SetMemory(const MemoryBudget& memory) {
  memory_ = memory;
  index_guard_.set_bytes_max(memory.index_bytes_max);
  read_gate_->SetLimits({memory.replies_bytes_max, memory.reply_bytes_max});
  watch_hub_->SetRingBytesMax(memory.watch_ring_bytes_max);
  watch_hub_->SetResponseBytesMax(WatchResponseBytesMax(memory));
  raft_->SetLogLimits(
      consensus::LogLimitsWithin(memory.raft_entries_bytes_max, memory.apply_bytes_max));
  state_->backend()->SetMemory({memory.block_cache_bytes, memory.write_buffer_bytes});
  if (!stopped_) WatchIndex();
}

uint64_t EtcdServer::RoomForUnread() const {
  const uint64_t most =
      std::min(memory_.reply_bytes_max, kUnreadEventShares * memory_.replies_bytes_max);
  if (parts_.clients == nullptr) return most;
  // Other values give way to shared records, as at the read gate: lists that the gate lets in must
  // leave room for events.
  const uint64_t given_way = std::min<uint64_t>(
      parts_.clients->unread_records.bytes(), memory_.reply_bytes_max - memory_.replies_bytes_max);
  const auto unread = static_cast<uint64_t>(std::max<int64_t>(parts_.clients->unread(), 0));
  return most - std::min(most, unread - std::min(unread, given_way));
}

// Late replies that wait at the gate hold what they have read so far, and it is not counted.
uint64_t EtcdServer::RoomForResults() const {
  return read_gate_->waiting() > 0 ? 0 : RoomForUnread();
}

uint64_t EtcdServer::WatchBytes() const { return watch_hub_->stats().watcher_bytes; }

// Watches with long keys arrive faster than the guard is updated.
absl::Status EtcdServer::CheckRoomForWatch(size_t key_bytes) const {
  return index_guard_.CheckWatch(WatchBytes() + kWatchKeyCopies * key_bytes);
}

void EtcdServer::MeasureIndex() {
  const mvcc::StoreStats store = state_->store().stats();
  index_guard_.Settle([this](uint64_t id) { return waiter_.Contains(id); });
  index_guard_.Update(store, state_->lessor(), watch_hub_->stats().watchers, WatchBytes());
  bytes_unseen_by_guard_ = 0;
  bytes_beside_index_ = index_guard_.bytes() - store.key_bytes;
}

// A member with less memory than others must not be sent what it cannot hold.
void EtcdServer::WatchIndex() {
  MeasureIndex();
  read_gate_->TakeAway(index_guard_.bytes_over());
  if (index_guard_.state() == IndexGuard::State::kFull) RaiseNoSpace([] {});
  if (parts_.clients != nullptr) {
    parts_.clients->watches_wait = watch_hub_->stats().waits_for_memory;
  }
}

std::vector<EtcdServer::MemoryPart> EtcdServer::MemoryParts() const {
  const mvcc::StoreStats store = state_->store().stats();
  const MemoryBudget& most = memory_;
  const base::ClientMemory nobody;
  const base::ClientMemory& clients = parts_.clients != nullptr ? *parts_.clients : nobody;
  const auto unsign = [](int64_t bytes) {
    return static_cast<uint64_t>(std::max<int64_t>(bytes, 0));
  };
  return {{"values", ValueBytes(store), most.values_bytes_max},
          {"index", store.key_bytes, most.index_bytes_max},
          {"leases", state_->lessor().bytes(), most.index_bytes_max},
          {"watches", WatchBytes(), most.index_bytes_max},
          {"storage", state_->backend()->MemoryBytes(), StorageBytesMax(most)},
          {"raft_entries", raft_->MemoryBytes(), most.raft_entries_bytes_max},
          {"requests", unsign(clients.arriving_bytes + clients.unanswered_bytes),
           most.requests_bytes_max},
          {"replies", unsign(clients.unread_bytes) + read_gate_->running().bytes,
           most.replies_bytes_max},
          {"replied_values", clients.unread_records.bytes(),
           most.reply_bytes_max - most.replies_bytes_max},
          {"backups", backups_->bytes(), backups_->bytes_max()},
          {"watch_ring", watch_hub_->stats().ring_bytes, most.watch_ring_bytes_max}};
}

void EtcdServer::AddMemoryGauges() {
  const std::vector<MemoryPart> parts = MemoryParts();
  for (size_t i = 0; i < parts.size(); ++i) {
    const auto show = [&](std::string_view name, std::string_view help,
                          uint64_t MemoryPart::*field) {
      metrics_->registry.AddGaugeFunction(
          name, help, {{"part", std::string(parts[i].name)}}, [alive = alive_, this, i, field] {
            return *alive ? static_cast<double>(MemoryParts()[i].*field) : 0.0;
          });
    };
    show("etcdd_memory_part_bytes", "Memory that a part of the member holds.", &MemoryPart::bytes);
    show("etcdd_memory_part_max_bytes", "Memory that a part of the member may hold.",
         &MemoryPart::bytes_max);
  }
}

}  // namespace etcdd::server
