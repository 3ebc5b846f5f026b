#pragma once

// Admission control for Txns that take many times their size once they are parsed. Such a Txn books
// its memory before it is parsed, and waits until the pool has room (base/client_memory.h).
//
// Bookings share half of what clients may take beyond the reserve; the rest stays for replies and
// connections. Large Txns may take that rest too. One that needs still more runs alone, or beside
// those whose clients still read earlier replies. This excess counts for the process, so that
// cached values make way, but not for the pool, so that it gets no other request refused.
// A Txn that would not fit even then is refused before it is parsed (rpc/wide_txn_queue.cc).
//
// A booking may last as long as its client's link is slow. So clients that hold one already get
// more only within a quarter; beyond it they wait for their own. That wait times out only if
// another Txn of the lane finds no memory for the whole timeout. Narrow, wide and large Txns have
// a lane each, so none waits behind a larger kind.
//
// Apply parses a wide Txn again. A large one waits while apply does that for an earlier one. It
// waits for the earlier one's commit only if the two do not fit together.
//
// A Txn books once, so it never waits here while it holds a booking. Its reply does not wait for
// bookings either (read_admission.h).
//
// Confined to the loop. A Booking must be destroyed on the loop too, but may outlive this object.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>

#include "absl/container/flat_hash_map.h"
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
  struct Lane;

 public:
  enum class Kind {
    kLocalRead,  // narrow and serializable, so it must not wait for those that need a quorum
    kNarrow,
    kWide,  // see apply/wide_txn.h
  };
  // In order. A booking may skip stages.
  enum class Stage {
    kPreparing,  // workers parse and check it; only a few are here at a time
    kAnswering,  // its answer needs the parsed request
    kProposed,   // only apply needs it. Apply parses one Txn at a time, so these share their memory
    kEnded,
  };

  class Booking {
   public:
    Booking(ParseAdmission* admission, Lane* lane, base::MemoryQueue::Permit permit);
    ~Booking() { MoveTo(Stage::kEnded); }
    Booking(const Booking&) = delete;
    Booking& operator=(const Booking&) = delete;

    void MoveTo(Stage stage);

   private:
    ParseAdmission* const admission_;
    const base::Lifetime::Token alive_;
    Lane* const lane_;
    const std::shared_ptr<base::MemoryOwner> owner_;
    const uint64_t bytes_;
    const bool is_first_;  // its owner held no other in the lane
    Stage stage_ = Stage::kPreparing;
  };
  using OnBooking = absl::AnyInvocable<void(absl::StatusOr<std::shared_ptr<Booking>> booking)>;

  // The pointers must outlive this object. `is_applying`: whether apply is within a long entry.
  ParseAdmission(base::Strand* strand, const base::Clock* clock, base::ClientMemory* clients,
                 absl::Duration timeout, std::function<bool()> is_applying);

  // Calls `on_booking` now or later. It gets an error if the wait times out (admission_queue.h), or
  // if the server stops.
  void Ask(base::MemoryOwner* owner, uint64_t bytes, Kind kind, OnBooking on_booking);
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
  // Its figures leave out the bookings from kProposed on.
  struct Lane {
    Lane(const base::ClientMemory* clients, const base::Clock* clock, absl::Duration timeout)
        : queue(nullptr, clients, clock, timeout) {}

    AdmissionQueue queue;
    uint64_t bytes = 0;
    uint64_t first_bytes = 0;
    uint64_t preparing_bytes = 0;
    absl::flat_hash_map<const base::MemoryOwner*, int> bookings;
  };

  // What is booked, in the lanes and for apply.
  uint64_t BookedBytes() const;
  // What bookings and replies may take together.
  uint64_t Room() const;
  void UpdateAccounts();
  // `is_reading`: the Txn's client still reads earlier replies.
  bool HasRoom(const Lane& lane, uint64_t bytes, bool is_reading) const;
  AdmissionQueue::Decision Decide(const Lane& lane, const base::MemoryQueue::Waiter& txn);
  bool HoldsLarge() const;
  // Whether each large Txn is parsed, and its client still reads earlier replies.
  bool LargeOnesAwaitClients() const;
  bool HasWaiting() const;
  void LetIn();
  void LetInSoon();

  base::Strand* const strand_;
  const base::Clock* const clock_;
  base::ClientMemory* const clients_;
  const std::function<bool()> is_applying_;
  base::MemoryAccount in_pool_{&clients_->transient};
  base::MemoryAccount excess_;
  Lane local_;
  Lane narrow_;
  Lane wide_;
  Lane large_;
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
