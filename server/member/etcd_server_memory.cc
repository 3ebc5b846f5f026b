// What the parts of the member take of its memory, and what they may take.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/etcd_server.h"

namespace etcdd::server {
namespace {

// Of a new watch's keys, with the one in its request.
constexpr uint64_t kWatchKeyCopies = 3;
// Some dozen TLS handshakes at a time.
constexpr int64_t kNewcomerBytesMin = 6 << 20;

// Clients get three quarters of what the keys leave free, so that there is room for new keys. A
// third of all that they get is for reserves and newcomers (net/connection_memory.h).
void ShareWithClients(uint64_t own_bytes, uint64_t left_by_keys, base::ClientMemory* clients) {
  const uint64_t all = own_bytes + left_by_keys / 4 * 3;
  clients->open_bytes_max =
      static_cast<int64_t>(std::min<uint64_t>(all / 3 * 2, base::ClientMemory::kPlentyBytes));
  clients->newcomer_bytes_max = std::max(clients->open_bytes_max / 4, kNewcomerBytesMin);
  clients->NoteRoom();
}

// A start is refused only if the end of a lease cannot fit. This tells that it may not.
void WarnOfLeaseEnd(const IndexGuard& guard, const lease::Lessor& lessor,
                    const MemoryBudget& memory) {
  const auto fits = [&](uint64_t limit) {
    return guard.bytes() + EmptyMemberBytes(DivideMemory(limit)) < limit;
  };
  uint64_t enough = std::max(memory.limit_bytes, kMemoryLimitBytesMin);
  if (memory.limit_bytes == 0 || lessor.LargeLeases().empty() || fits(enough)) return;
  while (!fits(enough)) enough += kMemoryLimitBytesMin;
  ETCDD_LOG(kWarn,
            "too little memory for a lease; when the largest one ends, the member may pass its "
            "limit",
            {{"limit-bytes", memory.limit_bytes}, {"needed-bytes", enough}});
}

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
  read_admission_->SetLimits({memory.replies_bytes_max, memory.reply_bytes_max});
  watch_hub_->SetRingBytesMax(memory.watch_ring_bytes_max);
  watch_hub_->SetResponseBytesMax(WatchResponseBytesMax(memory));
  raft_->SetLogLimits(
      consensus::LogLimitsWithin(memory.raft_entries_bytes_max, memory.apply_bytes_max));
  state_->backend()->SetMemory({memory.block_cache_bytes, memory.write_buffer_bytes});
  if (stopped_) return;
  const IndexGuard::State before = index_guard_.state();
  WatchIndex();
  // MeasureIndex has looked if the state has changed.
  if (index_guard_.state() == before) WarnOfLeaseEnd(index_guard_, state_->lessor(), memory_);
}

// Late replies that wait at the gate hold what they have read so far, and it is not counted.
uint64_t EtcdServer::RoomForResults() const {
  return read_admission_->has_waiting() ? 0 : read_admission_->RoomForEvents();
}

uint64_t EtcdServer::WatchBytes() const { return watch_hub_->stats().watcher_bytes; }

// Watches with long keys arrive faster than the guard is updated.
absl::Status EtcdServer::CheckRoomForWatch(size_t key_bytes) const {
  ETCDD_RETURN_IF_ERROR(index_guard_.CheckLease());
  base::ClientMemory* const clients = parts_.clients;
  clients->watches.Set(WatchBytes());
  if (clients->HasRoom(kWatchKeyCopies * key_bytes)) return absl::OkStatus();
  clients->Refuse().IgnoreError();  // watches have a text of their own
  return absl::ResourceExhaustedError(
      "etcdserver: no memory for new leases and watches on this member; cancel some watches, use "
      "another member, or raise this member's memory limit");
}

void EtcdServer::MeasureIndex() {
  const mvcc::StoreStats store = state_->store().stats();
  index_guard_.Settle([this](uint64_t id) { return waiter_.Contains(id); });
  base::ClientMemory* const clients = parts_.clients;
  clients->watches.Set(WatchBytes());
  const auto open = static_cast<uint64_t>(clients->watches.bytes() + clients->open.bytes() +
                                          clients->newcomers.bytes());
  const uint64_t own = std::min(open, memory_.open_bytes_min);
  const IndexGuard::State before = index_guard_.state();
  index_guard_.Update(store, state_->lessor(), watch_hub_->stats().watchers, open - own);
  if (index_guard_.state() != before) WarnOfLeaseEnd(index_guard_, state_->lessor(), memory_);
  bytes_unseen_by_guard_ = 0;
  bytes_beside_index_ = index_guard_.bytes() - store.key_bytes + own;
  ShareWithClients(memory_.open_bytes_min, index_guard_.bytes_left_by_keys(), clients);
  if (ready() || stopped_) return;
  // A lease may come with the log or an image, after the storage was opened.
  absl::Status fits = CheckLeaseEndFits(store, state_->lessor(), memory_);
  if (fits.ok()) return;
  parts_.strand->Post(lifetime_.Guard([this, fits = std::move(fits)] { Fail(fits); }));
}

// A member with less memory than others must not be sent what it cannot hold.
void EtcdServer::WatchIndex() {
  MeasureIndex();
  read_admission_->TakeAway(index_guard_.bytes_over());
  if (index_guard_.state() == IndexGuard::State::kFull) RaiseNoSpace([] {});
  parts_.clients->watches_wait = watch_hub_->stats().waits_for_memory;
}

std::vector<EtcdServer::MemoryPart> EtcdServer::MemoryParts() const {
  const mvcc::StoreStats store = state_->store().stats();
  const MemoryBudget& most = memory_;
  const base::ClientMemory& clients = *parts_.clients;
  const auto unsign = [](int64_t bytes) {
    return static_cast<uint64_t>(std::max<int64_t>(bytes, 0));
  };
  const uint64_t open_max = unsign(clients.open_bytes_max);
  return {{"values", ValueBytes(store), most.values_bytes_max},
          {"index", store.key_bytes, most.index_bytes_max},
          {"leases", state_->lessor().bytes(), most.index_bytes_max},
          {"watches", WatchBytes(), open_max},
          {"connections", unsign(clients.open.bytes() + clients.newcomers.bytes()), open_max},
          {"storage", state_->backend()->MemoryBytes(), StorageBytesMax(most)},
          {"raft_entries", raft_->MemoryBytes(), most.raft_entries_bytes_max},
          {"requests", unsign(clients.requests()), most.requests_bytes_max},
          {"replies", unsign(clients.unread_text.bytes()) + read_admission_->running_bytes(),
           most.replies_bytes_max},
          {"replied_values", unsign(clients.unread_records.bytes()),
           most.reply_bytes_max - most.replies_bytes_max},
          {"backups", read_admission_->backups().bytes(), read_admission_->backups_bytes_max()},
          {"watch_ring", watch_hub_->stats().ring_bytes, most.watch_ring_bytes_max}};
}

void EtcdServer::AddMemoryGauges() {
  const std::vector<MemoryPart> parts = MemoryParts();
  for (size_t i = 0; i < parts.size(); ++i) {
    const auto show = [&](std::string_view name, std::string_view help,
                          uint64_t MemoryPart::*field) {
      metrics_->registry.AddGaugeFunction(
          name, help, {{"part", std::string(parts[i].name)}},
          [alive = lifetime_.token(), this, i, field] {
            return alive ? static_cast<double>(MemoryParts()[i].*field) : 0.0;
          });
    };
    show("etcdd_memory_part_bytes", "Memory that a part of the member holds.", &MemoryPart::bytes);
    show("etcdd_memory_part_max_bytes", "Memory that a part of the member may hold.",
         &MemoryPart::bytes_max);
  }
}

}  // namespace etcdd::server
