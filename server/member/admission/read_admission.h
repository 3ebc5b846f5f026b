#pragma once

// Admission control for reads: a thousand tiny requests can ask for gigabytes of replies. A read
// requests a permit before it allocates its reply, and gets it when clients have read enough of the
// earlier replies. A reply must not exceed its permit; reads.h enforces that.
//
// Reads queue in lanes by reply size, first in, first out within a lane. Each lane of short reads
// has a reserve that longer reads cannot use, so a get does not wait for lists that their clients
// leave unread. Short reads pause at times for a waiting long read, so that it does not starve.
//
// Unread replies delay other reads only when they take extra memory. Values that are cached anyway
// do not count until they leave no memory for other values.
//
// Confined to the loop. A Permit must be destroyed on the loop too, but may outlive this object.

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/base/lifetime.h"
#include "server/base/memory_pool.h"
#include "server/base/strand.h"

namespace etcdd::server {

// A read of unknown size starts with this many bytes when it cannot get more.
inline constexpr uint64_t kSmallReadBytes = 64 << 10;
// A reply of this size is allowed however little memory there is.
inline constexpr uint64_t kReplyBytesMin = 1 << 20;
// How often the queues are checked for memory that clients have freed by reading.
inline constexpr absl::Duration kReadAdmissionInterval = absl::Milliseconds(5);
// A pause for a long read ends after this many checks at which clients have read nothing.
inline constexpr int kIdleLooksMax = 20;
// The approximate memory of a running backup: the current chunk, its blobs, and earlier ones.
inline constexpr uint64_t kBackupBytes = 4 << 20;

class ReadAdmission {
 public:
  using Permit = base::MemoryQueue::Permit;

  struct Limits {
    uint64_t bytes_max = UINT64_MAX;        // total of all replies, finished or in progress
    uint64_t reply_bytes_max = UINT64_MAX;  // of one reply; may exceed bytes_max if it is alone
  };

  // A guessed size may be far too high, so such a read does not wait for memory. It gets a small
  // permit instead, and either completes with it or learns its real size.
  enum class Length { kKnown, kGuessed };

  // `strand` and `clients` must outlive this object.
  ReadAdmission(base::Strand* strand, base::ClientMemory* clients, const Limits& limits)
      : strand_(strand), clients_(clients), full_(limits), limits_(limits) {}
  ~ReadAdmission() { clients_->reads_wait = false; }

  // Calls `on_permit` now or later. It gets an error if `bytes` exceeds reply_bytes_max, or if the
  // server stops.
  void Ask(uint64_t bytes, base::MemoryQueue::OnPermit on_permit, Length length = Length::kKnown);
  // Admits the waiting reads that fit. Call it after releasing a permit, so that they need not wait
  // for the next periodic check.
  void LetIn();
  // Fails all waiting and future reads with `status`.
  void Stop(const absl::Status& status);

  // A reply that is built and sent within the current task of the strand needs no permit. It may
  // have up to Room() bytes, and the caller reports its size to Passed.
  uint64_t Room() const;
  void Passed(uint64_t bytes);
  // How many bytes a read may reserve as a precaution without delaying another read.
  uint64_t Spare() const;
  // How many more bytes clients may leave unread before watch events and long write replies wait.
  uint64_t RoomForEvents() const;

  // Each backup queues here for kBackupBytes, and holds them until it ends.
  base::MemoryQueue& backups() { return backups_; }
  uint64_t backups_bytes_max() const;
  void LetInBackups();
  void LetInBackupsSoon() {
    strand_->Post(lifetime_.Guard([this] { LetInBackups(); }));
  }

  // Returns gRPC's error for a reply above reply_bytes_max. `bytes` is the size that the reply had
  // when it was abandoned, or the memory that building it would take.
  absl::Status TooLong(uint64_t bytes) const;
  const Limits& limits() const { return limits_; }
  // Replaces the limits, and cancels the effect of TakeAway.
  void SetLimits(const Limits& limits) { full_ = limits_ = limits; }
  // Lowers reply_bytes_max by `bytes` while something else uses that memory. Calls do not add up.
  void TakeAway(uint64_t bytes);
  // The bytes that the permits of all reads hold.
  uint64_t running_bytes() const;
  bool has_waiting() const;

 private:
  // Indexes into lanes_. Tiny replies cost no more than their requests, and never wait for memory.
  static constexpr size_t kTiny = 0;
  static constexpr size_t kSmall = 1;
  static constexpr size_t kLong = 4;

  uint64_t Share() const;
  uint64_t Longest() const;
  uint64_t Unread(uint64_t longest) const;
  uint64_t LaneBytesMax(size_t lane) const;
  size_t LaneOf(uint64_t bytes) const;
  uint64_t LongRoom() const;
  bool HasMemory(size_t lane, uint64_t bytes) const;
  bool LongOneWaits() const { return !lanes_[kLong].waiting().empty(); }
  bool Pauses() const { return overtaken_bytes_ >= Longest() && LongOneWaits(); }
  void Enqueue(base::MemoryQueue::Waiter read);
  void Serve(size_t lane);
  void WatchPause();

  base::Strand* const strand_;
  base::ClientMemory* const clients_;
  Limits full_;    // without the effect of TakeAway
  Limits limits_;  // the effective limits
  std::array<base::MemoryQueue, kLong + 1> lanes_;
  std::bitset<kLong + 1> lacks_memory_;  // by lane: its first read does not fit
  base::MemoryQueue backups_;
  uint64_t overtaken_bytes_ = 0;        // admitted ahead of the first waiting long read
  uint64_t least_unread_ = UINT64_MAX;  // the fewest unread bytes during this pause
  int idle_looks_ = 0;
  bool look_posted_ = false;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
