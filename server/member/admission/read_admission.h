#pragma once

// Admission control for reads: a thousand tiny requests can ask for gigabytes of replies. A read
// requests a permit before it allocates its reply, and gets it when the pool has room for its owner
// (base/client_memory.h). A reply must not exceed its permit; reads.h enforces that.
//
// Reads queue in lanes by reply size, so a get never waits behind a list. Within a lane the owners
// take turns. An owner that still holds earlier replies is skipped. One that holds little keeps its
// place, and the others leave it the memory that it waits for.
//
// A read does not wait for memory that requests hold, its own or others' that wait too. So while
// replies hold little, there is room for the longest one. A wait for memory that does not come ends
// at the request timeout, or kReadWaitMin (admission_queue.h).
//
// However much memory is free, a long read also waits while its connection is busy sending a few
// replies of about its size. Built earlier, it would not arrive earlier.
//
// Confined to the loop. A Permit must be destroyed on the loop too, but may outlive this object.

#include <cstddef>
#include <cstdint>
#include <deque>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/admission/admission_queue.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

// A reply of this size costs no more than its request, and never waits for memory.
inline constexpr uint64_t kTinyReadBytes = 4 << 10;
// The least guess for a read of unknown size, and the longest read of the first lane.
inline constexpr uint64_t kSmallReadBytes = 64 << 10;
// The approximate memory of a running backup: the current chunk, its blobs, and earlier ones.
inline constexpr uint64_t kBackupBytes = 4 << 20;

// A wait outlasts clients that read nothing. They are disconnected after net::kAbandonedReplyTime.
inline constexpr absl::Duration kReadWaitMin = absl::Seconds(13);

class ReadAdmission {
 public:
  using Permit = base::MemoryQueue::Permit;

  // A guessed size may be far too high, so such a read does not wait for memory. It gets a smaller
  // permit instead, and either completes with it or learns its real size.
  enum class Length { kKnown, kGuessed };

  // The pointers must outlive this object. `processors`: those that the readers may use.
  ReadAdmission(base::Strand* strand, const base::Clock* clock, base::ClientMemory* clients,
                const MemoryBudget* budget, absl::Duration timeout, int processors = 2);
  ~ReadAdmission() { clients_->reads_wait = false; }

  // Calls `on_permit` now or later. It gets an error if `bytes` exceeds reply_bytes_max, if the
  // wait times out, or if the server stops. The permit is smaller than `bytes` if that maximum has
  // shrunk meanwhile.
  void Ask(base::MemoryOwner* owner, uint64_t bytes, base::MemoryQueue::OnPermit on_permit,
           Length length = Length::kKnown);
  // Admits the reads and backups that fit. Call it after releasing a permit, so that they need not
  // wait for the next periodic check.
  void LetIn();
  // Fails all waiting and future reads with `status`.
  void Stop(const absl::Status& status);

  // A reply that is built and sent within the current task of the strand needs no permit. It may
  // have this many bytes.
  uint64_t Room(const base::MemoryOwner* owner) const;
  // How many bytes a read may reserve as a precaution without delaying another read.
  uint64_t Spare() const;

  // Each backup queues here for kBackupBytes, calls LetIn, and holds them until it ends.
  base::MemoryQueue& backups() { return backups_; }
  uint64_t backups_bytes_max() const;

  const MemoryBudget& budget() const { return *budget_; }
  // The longest reply that fits beside the keys and what clients hold open.
  uint64_t reply_bytes_max() const;
  // Returns gRPC's error for a longer one. `bytes` is the size that the reply had when it was
  // abandoned, or the memory that building it would take.
  absl::Status TooLong(uint64_t bytes) const;
  // The bytes that the permits of all reads hold.
  uint64_t running_bytes() const { return static_cast<uint64_t>(running_.bytes()); }
  // Of the reads of one lane, unless one is longer. Fewer run if they keep the readers busy.
  uint64_t running_bytes_max() const { return budget_->replies_bytes_max; }
  // What a read needs that waits only for caches to shrink.
  uint64_t wanted_bytes() const { return wanted_; }
  bool has_waiting() const;

 private:
  uint64_t RoomInPool(const base::MemoryOwner* owner) const;
  uint64_t RoomBesideCaches() const;
  bool IsConnectionBusy(const base::MemoryQueue::Waiter& read) const;
  bool IsReading(const base::MemoryOwner* owner) const;
  AdmissionQueue::Decision Decide(size_t lane, uint64_t room, base::MemoryQueue::Waiter& read);
  void LetInBackups();

  base::Strand* const strand_;
  const base::Clock* const clock_;
  base::ClientMemory* const clients_;
  const MemoryBudget* const budget_;
  const absl::Duration timeout_;
  const uint64_t busy_reads_;  // one for each processor, and two that are ready to follow
  base::MemoryAccount running_{&clients_->transient};
  std::deque<AdmissionQueue> lanes_;  // short to long; for each size one known and one guessed
  base::MemoryQueue backups_{&clients_->transient};
  uint64_t claimed_ = 0;  // by the longest read that keeps its place
  uint64_t wanted_ = 0;
  absl::Duration backups_stalled_since_ = absl::InfiniteDuration();  // infinite: they are not
  bool letting_in_ = false;
  bool look_posted_ = false;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
