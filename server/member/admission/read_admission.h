#pragma once

// The problem: a thousand requests of a few bytes can ask for gigabytes. A read asks here before it
// takes memory, and has its turn when earlier replies have been read. Its reply must not be longer
// than its pass; reads.h sees to that.
//
// Reads wait in lanes, by their length, and keep their order within a lane. Each short lane has a
// reserve beyond what the longer ones can fill, so a get does not wait for lists that their clients
// leave unread. Short reads pause now and then for a long one that waits, so that it cannot starve.
//
// A client that leaves its replies unread holds up others only once these take memory of their own:
// values that lie in memory anyway are free until there is no room for others beside them.
//
// Confined to the loop, and so is the end of a Pass, which may outlive the gate.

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

// A read of unknown length tries with so much when it cannot have more.
inline constexpr uint64_t kSmallReadBytes = 64 << 10;
// However little memory there is, a reply may be so long.
inline constexpr uint64_t kReplyBytesMin = 1 << 20;
// How often it is looked at whether clients have read enough for the next one in the queue.
inline constexpr absl::Duration kReadAdmissionInterval = absl::Milliseconds(5);
// A pause for a long read ends after so many looks at which clients have taken nothing.
inline constexpr int kIdleLooksMax = 20;
// What a running backup holds, about: the piece that is made, its blobs, and those before them.
inline constexpr uint64_t kBackupBytes = 4 << 20;

class ReadAdmission {
 public:
  using Permit = base::MemoryQueue::Permit;

  struct Limits {
    uint64_t bytes_max = UINT64_MAX;        // of all replies, made or being made
    uint64_t reply_bytes_max = UINT64_MAX;  // of one, which may be more when it is alone
  };

  // A guess may be far too high. So it does not wait for memory: it gets a small pass instead, with
  // which the read ends or finds out its length.
  enum class Length { kKnown, kGuessed };

  // `strand` and `clients` outlive the gate.
  ReadAdmission(base::Strand* strand, base::ClientMemory* clients, const Limits& limits)
      : strand_(strand), clients_(clients), full_(limits), limits_(limits) {}
  ~ReadAdmission() { clients_->reads_wait = false; }

  // Runs `on_permit` now or later. With an error when the reply would be longer than any may be, or
  // when the server stops.
  void Ask(uint64_t bytes, base::MemoryQueue::OnPermit on_permit, Length length = Length::kKnown);
  // A pass has ended: those who wait need not wait for the next look.
  void LetIn();
  // Refuses all who wait and all who come with `status`.
  void Stop(const absl::Status& status);

  // A reply that is made and handed over in this turn of the strand needs no pass. It may be so
  // long, and is told to Passed.
  uint64_t Room() const;
  void Passed(uint64_t bytes);
  // What a read may ask for just in case, without holding up another.
  uint64_t Spare() const;
  // How much more clients may leave unread before events and long replies of writes wait.
  uint64_t RoomForEvents() const;

  // Backups wait here for kBackupBytes each, which they hold until they end.
  base::MemoryQueue& backups() { return backups_; }
  uint64_t backups_bytes_max() const;
  void LetInBackups();
  void LetInBackupsSoon() {
    strand_->Post(lifetime_.Guard([this] { LetInBackups(); }));
  }

  // gRPC's error for a reply that is longer than any may be. It had so many bytes when it was given
  // up, or would have taken them to make.
  absl::Status TooLong(uint64_t bytes) const;
  const Limits& limits() const { return limits_; }
  // In place of those at the start. Ends what TakeAway said.
  void SetLimits(const Limits& limits) { full_ = limits_ = limits; }
  // While something else takes so much of the memory for one long reply.
  void TakeAway(uint64_t bytes);
  // Of the passes of all reads.
  uint64_t running_bytes() const;
  bool has_waiting() const;

 private:
  // Places in lanes_. Tiny replies cost no more than their requests, and never wait for memory.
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
  Limits full_;    // before TakeAway
  Limits limits_;  // in force
  std::array<base::MemoryQueue, kLong + 1> lanes_;
  std::bitset<kLong + 1> lacks_memory_;  // for the first read of the lane
  base::MemoryQueue backups_;
  uint64_t overtaken_bytes_ = 0;        // what has passed the first long read that waits
  uint64_t least_unread_ = UINT64_MAX;  // in this pause
  int idle_looks_ = 0;
  bool look_posted_ = false;
  absl::Status stopped_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
