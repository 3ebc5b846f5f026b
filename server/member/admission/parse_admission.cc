#include "server/member/admission/parse_admission.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/member/admission/client_reading.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {
namespace {

using Turn = base::MemoryQueue::Turn;

// Txns of so many bytes keep the workers busy; more would only raise the peak.
constexpr uint64_t kPreparingBytesMax = 16 << 20;
// A wide Txn that takes more is large.
constexpr uint64_t kWideBytesMax = 4 << 20;

}  // namespace

// The permit is dropped. It counts for its owner, who must then leave more free, so the Txn's reply
// would wait for it.
ParseAdmission::Booking::Booking(ParseAdmission* admission, Lane* lane,
                                 base::MemoryQueue::Permit permit)
    : admission_(admission),
      alive_(admission->lifetime_.token()),
      lane_(lane),
      owner_(base::MemoryOwner::Share(permit.reserved.owner())),
      bytes_(Positive(permit.reserved.bytes())),
      is_first_(owner_ == nullptr || !lane->bookings.contains(owner_.get())) {
  permit.reserved.Set(0);
  ++lane_->bookings[owner_.get()];
  lane_->bytes += bytes_;
  lane_->preparing_bytes += bytes_;
  if (is_first_) lane_->first_bytes += bytes_;
  admission_->UpdateAccounts();
}

void ParseAdmission::Booking::MoveTo(Stage stage) {
  ETCDD_CHECK(stage >= stage_);
  const Stage left = std::exchange(stage_, stage);
  if (!alive_ || stage == left) return;
  std::multiset<uint64_t>& proposed = admission_->proposed_;
  if (left == Stage::kPreparing) lane_->preparing_bytes -= bytes_;
  if (left == Stage::kProposed) proposed.erase(proposed.find(bytes_));
  if (stage == Stage::kProposed) proposed.insert(bytes_);
  if (left < Stage::kProposed && stage >= Stage::kProposed) {
    lane_->bytes -= bytes_;
    if (is_first_) lane_->first_bytes -= bytes_;
    if (--lane_->bookings[owner_.get()] == 0) lane_->bookings.erase(owner_.get());
  }
  admission_->UpdateAccounts();
  admission_->LetInSoon();
}

ParseAdmission::ParseAdmission(base::Strand* strand, const base::Clock* clock,
                               base::ClientMemory* clients, absl::Duration timeout,
                               std::function<bool()> is_applying)
    : strand_(strand),
      clock_(clock),
      clients_(clients),
      is_applying_(std::move(is_applying)),
      local_(clients, clock, timeout),
      narrow_(clients, clock, timeout),
      wide_(clients, clock, timeout),
      large_(clients, clock, timeout) {}

uint64_t ParseAdmission::BookedBytes() const {
  return local_.bytes + narrow_.bytes + wide_.bytes + large_.bytes +
         (proposed_.empty() ? 0 : *proposed_.rbegin());
}

uint64_t ParseAdmission::Room() const {
  return Positive(clients_->free() + in_pool_.bytes() - clients_->reserve_bytes);
}

void ParseAdmission::UpdateAccounts() {
  const uint64_t booked = BookedBytes();
  const int64_t before = in_pool_.bytes();
  in_pool_.Set(std::min(booked, Room() / 2));
  excess_.Set(booked - Positive(in_pool_.bytes()));
  // No socket is read above that figure, and the wait for the caches is over.
  if (in_pool_.bytes() > before) {
    clients_->resident_bytes_max =
        std::max(clients_->resident_bytes_max, clients_->held() + clients_->reserve_bytes / 4);
  }
}

bool ParseAdmission::HasRoom(const Lane& lane, uint64_t bytes, bool is_reading) const {
  const uint64_t needed = BookedBytes() + bytes;
  if (needed <= Room() / 2) return true;
  // A few always run, whatever larger Txns and the busiest clients hold.
  if (&lane != &large_) return lane.first_bytes <= Positive(clients_->reserve_bytes / 4);
  // An earlier one may wait long for its client, so the next one need not wait for its answer.
  if (needed <= Room()) return large_.preparing_bytes == 0;
  // If it waits so, it takes only the smaller part of what it has booked.
  const bool passes = !is_reading && BookedBytes() <= Room() && LargeOnesAwaitClients();
  if (HoldsLarge() && !passes) return false;
  // Requests are left out: those that wait here would wait for themselves.
  const int64_t replies = clients_->transient.bytes() - clients_->requests() - in_pool_.bytes();
  return bytes <= Room() || replies <= clients_->reserve_bytes;
}

bool ParseAdmission::HoldsLarge() const {
  return large_.bytes > 0 || (!proposed_.empty() && *proposed_.rbegin() > kWideBytesMax);
}

bool ParseAdmission::LargeOnesAwaitClients() const {
  const absl::Duration now = clock_->Monotonic();
  const auto is_reading = [now](const auto& holder) { return IsReadingReplies(holder.first, now); };
  const bool is_one_proposed = !proposed_.empty() && *proposed_.rbegin() > kWideBytesMax;
  return !is_one_proposed && large_.preparing_bytes == 0 &&
         std::ranges::all_of(large_.bookings, is_reading);
}

AdmissionQueue::Decision ParseAdmission::Decide(const Lane& lane,
                                                const base::MemoryQueue::Waiter& txn) {
  const uint64_t needed = BookedBytes() + txn.bytes;
  if (txn.owner != nullptr && lane.bookings.contains(txn.owner.get()) && needed > Room() / 4 &&
      lane.bytes + txn.bytes > Positive(clients_->reserve_bytes / 4)) {
    return {Turn::kSkipOwner};
  }
  if (lane.preparing_bytes > 0 && lane.preparing_bytes + txn.bytes > kPreparingBytesMax) {
    return {Turn::kAllWait};
  }
  if (&lane == &large_ && HoldsLarge() && is_applying_()) return {Turn::kAllWait};
  const bool is_reading = IsReadingReplies(txn.owner.get(), clock_->Monotonic());
  if (!HasRoom(lane, txn.bytes, is_reading)) {
    // Among slow clients, each waits for its own replies. Behind others, a Txn keeps its place.
    if (is_reading && (&lane != &large_ || LargeOnesAwaitClients())) return {Turn::kSkipOwner};
    return {Turn::kAllWait, /*lacks_memory=*/true};
  }
  // Freed memory of the Txn before still counts for the kernel. The next one reuses or returns it.
  const bool fits_beside_caches =
      evictable_ == 0 || needed + evictable_ <= Room() ||
      txn.bytes <= Positive(clients_->resident_bytes_max - clients_->held());
  if (&lane == &local_ || &lane == &narrow_ || fits_beside_caches) return {};
  wanted_ = std::max(wanted_, txn.bytes);
  return {Turn::kAllWait, /*lacks_memory=*/true};
}

void ParseAdmission::Ask(base::MemoryOwner* owner, uint64_t bytes, Kind kind,
                         OnBooking on_booking) {
  if (!stopped_.ok()) return on_booking(stopped_);
  Lane* lane = kind == Kind::kLocalRead ? &local_ : &narrow_;
  if (kind == Kind::kWide) lane = bytes > kWideBytesMax ? &large_ : &wide_;
  auto book = [this, lane, then = std::move(on_booking)](
                  absl::StatusOr<base::MemoryQueue::Permit> permit) mutable {
    if (!permit.ok()) return then(permit.status());
    then(std::make_shared<Booking>(this, lane, *std::move(permit)));
  };
  lane->queue.Add(owner, bytes, std::move(book));
  LetIn();
}

bool ParseAdmission::HasWaiting() const {
  return local_.queue.waiting() + narrow_.queue.waiting() + wide_.queue.waiting() +
             large_.queue.waiting() >
         0;
}

void ParseAdmission::LetIn() {
  // A request that asks from a callback is served by the running check, or by the next.
  if (!std::exchange(letting_in_, true)) {
    wanted_ = 0;
    for (Lane* const lane : {&local_, &narrow_, &wide_, &large_}) {
      lane->queue.LetIn([&](const auto& next) { return Decide(*lane, next); });
    }
    if (!HasWaiting()) wanted_ = 0;
    clients_->txns_wait = large_.queue.waiting() > 0;
    letting_in_ = false;
  }
  if (!HasWaiting() || std::exchange(look_posted_, true)) return;
  strand_->PostAfter(kAdmissionInterval, lifetime_.Guard([this] {
    look_posted_ = false;
    LetIn();
  }));
}

// Posted, because the memory of a booking that ends may be freed only after it.
void ParseAdmission::LetInSoon() {
  if (!HasWaiting() || std::exchange(is_posted_soon_, true)) return;
  strand_->Post(lifetime_.Guard([this] {
    is_posted_soon_ = false;
    LetIn();
  }));
}

void ParseAdmission::Stop(const absl::Status& status) {
  stopped_ = status;
  for (Lane* const lane : {&local_, &narrow_, &wide_, &large_}) lane->queue.RefuseAll(status);
}

}  // namespace etcdd::server
