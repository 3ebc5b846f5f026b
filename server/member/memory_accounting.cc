#include "server/member/memory_accounting.h"

#include <algorithm>
#include <string>
#include <utility>

#include "mvcc/backend/backend.h"
#include "mvcc/watch/watch_hub.h"
#include "server/consensus/throttle.h"
#include "server/member/admission/read_admission.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/state/apply_loop.h"

namespace etcdd::server {
namespace {

// Fewer bytes of values are not worth a wait.
constexpr uint64_t kWorthEvictingBytes = 1 << 20;
// The thread that evicts values and returns freed memory has had several rounds by then.
constexpr int kTicksWithoutEvictionMax = 5;

}  // namespace

void MemoryAccounting::SetBudget(const MemoryBudget& memory) {
  budget_ = memory;
  parts_.watch_hub->SetRingBytesMax(memory.watch_ring_bytes_max);
  parts_.watch_hub->SetResponseBytesMax(WatchResponseBytesMax(memory));
  parts_.raft->SetLogLimits(
      consensus::LogLimitsWithin(memory.raft_entries_bytes_max, memory.apply_bytes_max));
  parts_.state->backend()->SetMemory({memory.block_cache_bytes, memory.write_buffer_bytes});
  if (!member_.stopped()) OnTick();
}

uint64_t MemoryAccounting::BookedBytes() const {
  const mvcc::StoreStats store = member_.store().stats();
  return store.key_bytes + store.value_bytes() + booked_beside_store_ +
         parse_admission_.excess_bytes() +
         Positive(clients_.held() - clients_.sockets.bytes() + deletions_.bytes());
}

uint64_t MemoryAccounting::Reconcile(uint64_t process_bytes, absl::FunctionRef<uint64_t()> heap) {
  const uint64_t before = BookedBytes() + outside_reserve_;
  const uint64_t used = process_bytes > before ? std::min(process_bytes, heap()) : 0;
  // The loop allocates and frees meanwhile.
  unaccounted_ = Less(used, std::max(before, BookedBytes() + outside_reserve_));
  return member_.store().stats().key_bytes + taken_beside_keys_ + unaccounted_ +
         parse_admission_.excess_bytes() + Positive(clients_.held() + deletions_.bytes());
}

uint64_t MemoryAccounting::SpareBytes() const {
  if (budget_.limit_bytes == 0) return UINT64_MAX;
  const uint64_t taken = kProgramBytes + member_.store().stats().key_bytes + booked_beside_store_ +
                         parts_.state->backend()->MemoryBytes() +
                         Positive(clients_.lasting.bytes());
  return Less(UsableBytes(budget_.sized_for_bytes()), taken);
}

// Clients keep a little whatever else grows, or nobody could compact or delete.
uint64_t MemoryAccounting::OpenBytesMax(uint64_t taken_bytes) const {
  const uint64_t reserve = budget_.transient_bytes_min;
  return std::max(Less(budget_.pool_bytes, taken_bytes + reserve), reserve / 2);
}

void MemoryAccounting::LimitClients(uint64_t taken_bytes) {
  outside_reserve_ = kProgramBytes + StorageBytesMax(budget_);
  if (budget_.limit_bytes == 0) return;
  clients_.open_bytes_max = static_cast<int64_t>(OpenBytesMax(taken_bytes));
  clients_.reserve_bytes = static_cast<int64_t>(budget_.transient_bytes_min);
  clients_.newcomer_bytes_max = static_cast<int64_t>(budget_.newcomer_bytes);
  clients_.requests_bytes_max = static_cast<int64_t>(budget_.requests_bytes_max);
  clients_.replies_bytes_max = static_cast<int64_t>(budget_.replies_bytes_max);
}

bool MemoryAccounting::IsApplying() const { return member_.apply_loop().suspended(); }

void MemoryAccounting::Measure() {
  const mvcc::StoreStats store = parts_.state->store().stats();
  const mvcc::WatchStats watches = parts_.watch_hub->stats();
  const lease::Lessor& lessor = parts_.state->lessor();
  const uint64_t unaccounted = unaccounted_;
  const uint64_t auth_bytes = member_.auth().bytes();
  booked_beside_store_ =
      lessor.bytes() + auth_bytes + watches.ring_bytes + parts_.raft->MemoryBytes();

  index_guard_.Settle([this](uint64_t id) {
    return parts_.is_awaited(id) || parts_.raft->throttle().HoldsAnyUpTo(id);
  });
  const bool is_exhausted =
      store.key_bytes + booked_beside_store_ + outside_reserve_ + unaccounted >
      UsableBytes(budget_.sized_for_bytes());
  index_guard_.Update(store, lessor,
                      {watches.watchers, Positive(clients_.lasting.bytes()),
                       is_exhausted ? unaccounted : 0, auth_bytes});
  bytes_unseen_by_guard_ = 0;

  // The ring counts as full, so that it does not take memory back from those who watch.
  member_bytes_ = index_guard_.bytes() + (watches.watchers > 0 ? budget_.watch_ring_bytes_max : 0);
  // Unlike keys, these disconnect nobody: one client's logins must not end the watches of another.
  const uint64_t borrowed =
      auth_bytes + Less(parts_.raft->MemoryBytes(), budget_.raft_entries_bytes_max);
  wanted_ = std::max(parts_.read_admission->wanted_bytes(), parse_admission_.wanted_bytes());
  taken_beside_keys_ = member_bytes_ - store.key_bytes + borrowed + wanted_;
  LimitClients(member_bytes_ + borrowed + unaccounted + Positive(deletions_.bytes()));
  clients_.NoteRoom();
  if (member_.ready() || member_.stopped()) return;
  // A lease may come with the log or an image, after the storage was opened.
  absl::Status fits = CheckLeaseEndFits(store, lessor, budget_);
  if (fits.ok()) return;
  member_.strand().Post(lifetime_.Guard([this, fits = std::move(fits)] { member_.Fail(fits); }));
}

void MemoryAccounting::OnWritten(uint64_t bytes) {
  bytes_unseen_by_guard_ += bytes;
  if (bytes_unseen_by_guard_ > budget_.index_bytes_max / kIndexPartUnseenMax) Measure();
}

void MemoryAccounting::OnTick() {
  member_.auth().tokens().DropExpired();
  Measure();
  clients_.watches_wait = parts_.watch_hub->stats().waits_for_memory;
  // A member with less memory than others must not be sent what it cannot hold.
  if (index_guard_.state() == IndexGuard::State::kFull) parts_.raise_no_space();
  if (budget_.limit_bytes == 0) return;
  clients_.DisconnectLargest(static_cast<int64_t>(OpenBytesMax(member_bytes_)));
  if (parts_.process_bytes != nullptr) LimitResidentBytes();
}

void MemoryAccounting::LimitResidentBytes() {
  const uint64_t values = parts_.state->store().stats().value_bytes();
  parse_admission_.SetEvictableBytes(Less(values, budget_.values_bytes_min + kWorthEvictingBytes));
  uint64_t room = Less(UsableBytes(budget_.sized_for_bytes()),
                       parts_.process_bytes() + parts_.read_admission->running_bytes());
  if (wanted_ == 0 || values + kWorthEvictingBytes < least_value_bytes_) {
    least_value_bytes_ = wanted_ == 0 ? UINT64_MAX : values;
    ticks_without_eviction_ = 0;
  } else if (++ticks_without_eviction_ >= kTicksWithoutEvictionMax) {
    // The pool has room, and the caches give no more. The rest may be the waiter's own request.
    room = std::max(room, wanted_ + Positive(clients_.reserve_bytes / 4));
  }
  // Always some, so that clients go on if the caches have nothing to give.
  clients_.resident_bytes_max =
      clients_.held() + std::max(static_cast<int64_t>(room), clients_.reserve_bytes / 4);
}

std::vector<MemoryPart> MemoryAccounting::Parts() const {
  const mvcc::StoreStats store = parts_.state->store().stats();
  const mvcc::WatchStats watches = parts_.watch_hub->stats();
  const uint64_t open_max = Positive(clients_.open_bytes_max);
  const uint64_t transient_max = Positive(clients_.free() + clients_.transient.bytes());
  return {
      {"values", store.value_bytes(), budget_.values_bytes_max},
      {"index", store.key_bytes, budget_.index_bytes_max},
      {"leases", parts_.state->lessor().bytes(), budget_.index_bytes_max},
      {"auth", member_.auth().bytes(), budget_.pool_bytes},
      {"watches", watches.watcher_bytes, open_max},
      {"connections",
       Positive(clients_.open.bytes() + clients_.newcomers.bytes() + clients_.in_reserve.bytes()),
       open_max},
      {"storage", parts_.state->backend()->MemoryBytes(), StorageBytesMax(budget_)},
      {"raft_entries", parts_.raft->MemoryBytes(), budget_.raft_entries_bytes_max},
      {"requests",
       Positive(clients_.requests() + clients_.keepalives.bytes()) + parse_admission_.bytes(),
       transient_max},
      {"replies", Positive(clients_.unread_text.bytes()) + parts_.read_admission->running_bytes(),
       transient_max},
      {"replied_values", Positive(clients_.unread_records.bytes()), transient_max},
      {"backups", parts_.read_admission->backups().bytes(),
       parts_.read_admission->backups_bytes_max()},
      {"deletions", Positive(deletions_.bytes()), budget_.pool_bytes},
      {"watch_ring", watches.ring_bytes, budget_.watch_ring_bytes_max}};
}

void MemoryAccounting::AddGauges() {
  const std::vector<MemoryPart> parts = Parts();
  for (size_t i = 0; i < parts.size(); ++i) {
    const auto show = [&](std::string_view name, std::string_view help,
                          uint64_t MemoryPart::*field) {
      member_.metrics().registry.AddGaugeFunction(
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
