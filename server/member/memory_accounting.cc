#include "server/member/memory_accounting.h"

#include <algorithm>
#include <string>
#include <utility>

#include "mvcc/watch/watch_hub.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/admission/read_admission.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/proposals.h"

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

void MemoryAccounting::SetBudget(const MemoryBudget& memory) {
  own_.budget = memory;
  index_guard_.set_bytes_max(memory.index_bytes_max);
  own_.read_admission->SetLimits({memory.replies_bytes_max, memory.reply_bytes_max});
  own_.watch_hub->SetRingBytesMax(memory.watch_ring_bytes_max);
  own_.watch_hub->SetResponseBytesMax(WatchResponseBytesMax(memory));
  own_.raft->SetLogLimits(
      consensus::LogLimitsWithin(memory.raft_entries_bytes_max, memory.apply_bytes_max));
  own_.state->backend()->SetMemory({memory.block_cache_bytes, memory.write_buffer_bytes});
  if (own_.stopped) return;
  const IndexGuard::State before = index_guard_.state();
  WatchIndex();
  // MeasureIndex has looked if the state has changed.
  if (index_guard_.state() == before)
    WarnOfLeaseEnd(index_guard_, own_.state->lessor(), own_.budget);
}

uint64_t MemoryAccounting::WatchBytes() const { return own_.watch_hub->stats().watcher_bytes; }

// Watches with long keys arrive faster than the guard is updated.
absl::Status MemoryAccounting::CheckRoomForWatch(size_t key_bytes) const {
  ETCDD_RETURN_IF_ERROR(index_guard_.CheckLease());
  base::ClientMemory* const clients = own_.host.clients;
  clients->watches.Set(WatchBytes());
  if (clients->HasRoom(kWatchKeyCopies * key_bytes)) return absl::OkStatus();
  clients->Refuse().IgnoreError();  // watches have a text of their own
  return absl::ResourceExhaustedError(
      "etcdserver: no memory for new leases and watches on this member; cancel some watches, use "
      "another member, or raise this member's memory limit");
}

void MemoryAccounting::MeasureIndex() {
  const mvcc::StoreStats store = own_.state->store().stats();
  index_guard_.Settle([this](uint64_t id) { return own_.proposals->waiter().Contains(id); });
  base::ClientMemory* const clients = own_.host.clients;
  clients->watches.Set(WatchBytes());
  const auto open = static_cast<uint64_t>(clients->watches.bytes() + clients->open.bytes() +
                                          clients->newcomers.bytes());
  const uint64_t own = std::min(open, own_.budget.open_bytes_min);
  const IndexGuard::State before = index_guard_.state();
  index_guard_.Update(store, own_.state->lessor(), own_.watch_hub->stats().watchers, open - own);
  if (index_guard_.state() != before)
    WarnOfLeaseEnd(index_guard_, own_.state->lessor(), own_.budget);
  bytes_unseen_by_guard_ = 0;
  bytes_beside_index_ = index_guard_.bytes() - store.key_bytes + own;
  ShareWithClients(own_.budget.open_bytes_min, index_guard_.bytes_left_by_keys(), clients);
  if (member_.ready() || own_.stopped) return;
  // A lease may come with the log or an image, after the storage was opened.
  absl::Status fits = CheckLeaseEndFits(store, own_.state->lessor(), own_.budget);
  if (fits.ok()) return;
  own_.host.strand->Post(lifetime_.Guard([this, fits = std::move(fits)] { member_.Fail(fits); }));
}

void MemoryAccounting::OnWritten(uint64_t bytes) {
  bytes_unseen_by_guard_ += bytes;
  if (bytes_unseen_by_guard_ > own_.budget.index_bytes_max / kIndexPartUnseenMax) MeasureIndex();
}

// A member with less memory than others must not be sent what it cannot hold.
void MemoryAccounting::WatchIndex() {
  MeasureIndex();
  own_.read_admission->TakeAway(index_guard_.bytes_over());
  if (index_guard_.state() == IndexGuard::State::kFull) own_.no_space->Raise(/*cost=*/0, [] {});
  own_.host.clients->watches_wait = own_.watch_hub->stats().waits_for_memory;
}

std::vector<MemoryPart> MemoryAccounting::Parts() const {
  const mvcc::StoreStats store = own_.state->store().stats();
  const MemoryBudget& most = own_.budget;
  const base::ClientMemory& clients = *own_.host.clients;
  const auto unsign = [](int64_t bytes) {
    return static_cast<uint64_t>(std::max<int64_t>(bytes, 0));
  };
  const uint64_t open_max = unsign(clients.open_bytes_max);
  return {
      {"values", ValueBytes(store), most.values_bytes_max},
      {"index", store.key_bytes, most.index_bytes_max},
      {"leases", own_.state->lessor().bytes(), most.index_bytes_max},
      {"watches", WatchBytes(), open_max},
      {"connections", unsign(clients.open.bytes() + clients.newcomers.bytes()), open_max},
      {"storage", own_.state->backend()->MemoryBytes(), StorageBytesMax(most)},
      {"raft_entries", own_.raft->MemoryBytes(), most.raft_entries_bytes_max},
      {"requests", unsign(clients.requests()), most.requests_bytes_max},
      {"replies", unsign(clients.unread_text.bytes()) + own_.read_admission->running_bytes(),
       most.replies_bytes_max},
      {"replied_values", unsign(clients.unread_records.bytes()),
       most.reply_bytes_max - most.replies_bytes_max},
      {"backups", own_.read_admission->backups().bytes(), own_.read_admission->backups_bytes_max()},
      {"watch_ring", own_.watch_hub->stats().ring_bytes, most.watch_ring_bytes_max}};
}

void MemoryAccounting::AddGauges() {
  const std::vector<MemoryPart> parts = Parts();
  for (size_t i = 0; i < parts.size(); ++i) {
    const auto show = [&](std::string_view name, std::string_view help,
                          uint64_t MemoryPart::*field) {
      own_.metrics->registry.AddGaugeFunction(
          name, help, {{"part", std::string(parts[i].name)}},
          [alive = lifetime_.token(), this, i, field] {
            return alive ? static_cast<double>(Parts()[i].*field) : 0.0;
          });
    };
    show("etcdd_memory_part_bytes", "Memory that a part of the member holds.", &MemoryPart::bytes);
    show("etcdd_memory_part_max_bytes", "Memory that a part of the member may hold.",
         &MemoryPart::bytes_max);
  }
}

}  // namespace etcdd::server
