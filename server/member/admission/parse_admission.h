#pragma once

// Admission control for Txns that take many times their size once they are parsed. Such a Txn books
// its memory before it is parsed, and waits until the pool has room (base/client_memory.h).
//
// Bookings share half of what clients may take beyond the reserve; the rest stays for replies and
// connections. A Txn that needs more runs alone. Its excess counts for the process, so that cached
// values make way, but not for the pool, so that it gets no other request refused.
//
// Apply parses a wide Txn again. A large one waits while apply does that for an earlier one, so
// that the member holds one of them at a time. It does not wait for the earlier one's commit.
//
// A Txn books once, so it never waits here while it holds a booking. Its reply does not wait for
// bookings either (read_admission.h).
//
// Confined to the loop. A Booking must be destroyed on the loop too, but may outlive this object.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/admission/admission_queue.h"

namespace etcdd::server {

class ParseAdmission {
 public:
  // In order. A booking may skip stages.
  enum class Stage {
    kPreparing,  // workers parse and check it; only a few are here at a time
    kAnswering,  // its answer needs the parsed request
    kProposed,   // only apply needs it. Apply parses one Txn at a time, so these share their memory
    kEnded,
  };

  class Booking {
   public:
    Booking(ParseAdmission* admission, base::MemoryQueue::Permit permit);
    ~Booking() { MoveTo(Stage::kEnded); }
    Booking(const Booking&) = delete;
    Booking& operator=(const Booking&) = delete;

    void MoveTo(Stage stage);

   private:
    ParseAdmission* const admission_;
    const base::Lifetime::Token alive_;
    const std::shared_ptr<base::MemoryAccount> queue_;
    base::MemoryAccount own_;  // in `queue_`; empty from kProposed on
    const uint64_t bytes_;
    Stage stage_ = Stage::kPreparing;
  };
  using OnBooking = absl::AnyInvocable<void(absl::StatusOr<std::shared_ptr<Booking>> booking)>;

  // The pointers must outlive this object. `is_applying`: whether apply is within a long entry.
  ParseAdmission(base::Strand* strand, const base::Clock* clock, base::ClientMemory* clients,
                 absl::Duration timeout, std::function<bool()> is_applying);

  // Calls `on_booking` now or later. It gets an error if the wait times out (admission_queue.h), or
  // if the server stops. A narrow Txn (apply/wide_txn.h) never waits behind a wide one.
  void Ask(base::MemoryOwner* owner, uint64_t bytes, bool is_wide, OnBooking on_booking);
  // Fails all waiting and future requests with `status`.
  void Stop(const absl::Status& status);

  // What the value cache could give back.
  void SetEvictableBytes(uint64_t bytes) { evictable_ = bytes; }
  // What a Txn needs that waits only for caches to shrink.
  uint64_t wanted_bytes() const { return wanted_; }
  // The following two may be called from any thread.
  uint64_t bytes() const { return static_cast<uint64_t>(in_pool_.bytes()) + excess_bytes(); }
  // The part of them that ClientMemory does not count.
  uint64_t excess_bytes() const { return static_cast<uint64_t>(excess_.bytes()); }

 private:
  // What is booked, by the queues' permits and for apply.
  uint64_t BookedBytes() const;
  // What bookings and replies may take together.
  uint64_t Room() const;
  void UpdateAccounts();
  AdmissionQueue::Decision DecideNarrow(uint64_t bytes) const;
  AdmissionQueue::Decision DecideWide(uint64_t bytes);
  void LetIn();
  void LetInSoon();

  base::Strand* const strand_;
  base::ClientMemory* const clients_;
  const std::function<bool()> is_applying_;
  base::MemoryAccount in_pool_{&clients_->transient};
  base::MemoryAccount excess_;
  AdmissionQueue narrow_;
  AdmissionQueue wide_;
  uint64_t preparing_ = 0;            // bytes in that stage
  std::multiset<uint64_t> proposed_;  // the bytes of each booking in that stage
  uint64_t evictable_ = 0;
  uint64_t wanted_ = 0;
  bool letting_in_ = false;
  bool look_posted_ = false;
  bool is_posted_soon_ = false;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
