#include "server/member/admission/parse_admission.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {
namespace {

using Turn = base::MemoryQueue::Turn;

// Txns of so many bytes keep the workers busy; more would only raise the peak.
constexpr uint64_t kPreparingBytesMax = 16 << 20;
// A Txn up to this size may be parsed while another is applied.
constexpr uint64_t kBesideApplyBytesMax = 4 << 20;

constexpr AdmissionQueue::Decision kLacksMemory{Turn::kAllWait, /*lacks_memory=*/true};

}  // namespace

ParseAdmission::Booking::Booking(ParseAdmission* admission, base::MemoryQueue::Permit permit)
    : admission_(admission),
      alive_(admission->lifetime_.token()),
      queue_(std::move(permit.all)),
      own_(queue_.get()),
      bytes_(Positive(permit.reserved.bytes())) {
  // Without an owner: a client that holds more must leave more free, so its reply would wait.
  permit.reserved.Set(0);
  own_.Set(bytes_);
  admission_->preparing_ += bytes_;
  admission_->UpdateAccounts();
}

void ParseAdmission::Booking::MoveTo(Stage stage) {
  ETCDD_CHECK(stage >= stage_);
  const Stage left = std::exchange(stage_, stage);
  if (!alive_ || stage == left) return;
  std::multiset<uint64_t>& proposed = admission_->proposed_;
  if (left == Stage::kPreparing) admission_->preparing_ -= bytes_;
  if (left == Stage::kProposed) proposed.erase(proposed.find(bytes_));
  if (stage == Stage::kProposed) proposed.insert(bytes_);
  if (stage >= Stage::kProposed) own_.Set(0);
  admission_->UpdateAccounts();
  admission_->LetInSoon();
}

ParseAdmission::ParseAdmission(base::Strand* strand, const base::Clock* clock,
                               base::ClientMemory* clients, absl::Duration timeout,
                               std::function<bool()> is_applying)
    : strand_(strand),
      clients_(clients),
      is_applying_(std::move(is_applying)),
      narrow_(nullptr, clock, timeout),
      wide_(nullptr, clock, timeout) {}

uint64_t ParseAdmission::BookedBytes() const {
  return narrow_.bytes() + wide_.bytes() + (proposed_.empty() ? 0 : *proposed_.rbegin());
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

AdmissionQueue::Decision ParseAdmission::DecideNarrow(uint64_t bytes) const {
  const bool are_few = narrow_.bytes() <= Positive(clients_->reserve_bytes / 4);
  return are_few || BookedBytes() + bytes <= Room() / 2 ? AdmissionQueue::Decision() : kLacksMemory;
}

AdmissionQueue::Decision ParseAdmission::DecideWide(uint64_t bytes) {
  if (preparing_ > 0 && preparing_ + bytes > kPreparingBytesMax) return {Turn::kAllWait};
  const bool is_alone = wide_.bytes() == 0 && proposed_.empty();
  if (bytes > kBesideApplyBytesMax && !is_alone && is_applying_()) return {Turn::kAllWait};
  // Apply may begin to parse a proposed one at any moment, so two of these would be held at once.
  const bool is_one_proposed = !proposed_.empty() && *proposed_.rbegin() > kPreparingBytesMax;
  if (bytes > kPreparingBytesMax && is_one_proposed) return kLacksMemory;
  const uint64_t needed = BookedBytes() + bytes;
  if (needed > Room() / 2) {
    // Requests are left out: those that wait here would wait for themselves.
    const int64_t replies = clients_->transient.bytes() - clients_->requests() - in_pool_.bytes();
    if (!is_alone || (needed > Room() && replies > clients_->reserve_bytes)) return kLacksMemory;
  }
  // Freed memory of the Txn before still counts for the kernel, but the next one reuses it.
  const bool fits_beside_caches =
      evictable_ == 0 || needed + evictable_ <= Room() ||
      bytes <= Positive(clients_->resident_bytes_max - clients_->held());
  if (fits_beside_caches) return {};
  wanted_ = bytes;
  return kLacksMemory;
}

void ParseAdmission::Ask(base::MemoryOwner* owner, uint64_t bytes, bool is_wide,
                         OnBooking on_booking) {
  if (!stopped_.ok()) return on_booking(stopped_);
  auto book = [this, then = std::move(on_booking)](
                  absl::StatusOr<base::MemoryQueue::Permit> permit) mutable {
    if (!permit.ok()) return then(permit.status());
    then(std::make_shared<Booking>(this, *std::move(permit)));
  };
  (is_wide ? wide_ : narrow_).Add(owner, bytes, std::move(book));
  LetIn();
}

void ParseAdmission::LetIn() {
  // A request that asks from a callback is served by the running check, or by the next.
  if (!std::exchange(letting_in_, true)) {
    wanted_ = 0;
    narrow_.LetIn([this](const auto& next) { return DecideNarrow(next.bytes); });
    if (wide_.LetIn([this](const auto& next) { return DecideWide(next.bytes); })) wanted_ = 0;
    letting_in_ = false;
  }
  if (narrow_.waiting() + wide_.waiting() == 0 || std::exchange(look_posted_, true)) return;
  strand_->PostAfter(kAdmissionInterval, lifetime_.Guard([this] {
    look_posted_ = false;
    LetIn();
  }));
}

// Posted, because the memory of a booking that ends may be freed only after it.
void ParseAdmission::LetInSoon() {
  if (narrow_.waiting() + wide_.waiting() == 0 || std::exchange(is_posted_soon_, true)) return;
  strand_->Post(lifetime_.Guard([this] {
    is_posted_soon_ = false;
    LetIn();
  }));
}

void ParseAdmission::Stop(const absl::Status& status) {
  stopped_ = status;
  narrow_.RefuseAll(status);
  wide_.RefuseAll(status);
}

}  // namespace etcdd::server
