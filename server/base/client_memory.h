#pragma once

// What clients make this process hold, all of them together. The front door counts it; whoever is
// about to take in or to make more looks at it first.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"
#include "server/base/held_records.h"

namespace etcdd::base {

struct ClientMemory {
  static constexpr int64_t kPlentyBytes = int64_t{1} << 50;
  // Requests that are half there cannot wait: above so many times their share they are refused.
  static constexpr int64_t kArrivingSharesMax = 4;

  // Above it, connections wait before they are read (net/input_gate.h).
  int64_t requests_bytes_max = int64_t{512} << 20;
  int64_t replies_bytes_max = int64_t{512} << 20;
  // Above it, streams, watches and long headers are refused (net/connection_memory.h).
  int64_t open_bytes_max = kPlentyBytes;
  int64_t newcomer_bytes_max = kPlentyBytes;

  int64_t open_bytes = 0;        // connections and their open requests, with headers
  int64_t watch_bytes = 0;       // the watches of these requests
  int64_t newcomer_bytes = 0;    // as open_bytes, of connections that have no place there yet
  int64_t arriving_bytes = 0;    // requests that are not complete
  uint64_t arrivals = 0;         // how many have become complete, or were given up
  int64_t unanswered_bytes = 0;  // complete ones
  int64_t unread_bytes = 0;      // replies and events that wait for their client, but for...
  HeldRecords unread_records;    // ... the records that they share with others
  bool reads_wait = false;       // until clients have read earlier replies
  bool watches_wait = false;     // ... or events
  uint64_t refusals = 0;         // for lack of room
  bool has_warned = false;       // of them, since there was room

  int64_t unread() const { return unread_bytes + static_cast<int64_t>(unread_records.bytes()); }
  // Whether clients that leave long replies or events unread must be let go.
  bool NeedsReplies() const {
    return reads_wait || watches_wait || unread_bytes > replies_bytes_max;
  }
  int64_t room() const { return open_bytes_max - open_bytes - watch_bytes; }
  bool HasRoom(size_t bytes) const { return static_cast<int64_t>(bytes) <= room(); }
  bool HasTooManyUnfinished() const {
    return arriving_bytes > kArrivingSharesMax * requests_bytes_max;
  }

  // Counts a refusal for lack of room, and logs the first of a series. Returns what the client is
  // told.
  absl::Status Refuse();
  // Ends that series if half of the room is free.
  void NoteRoom() {
    if (room() >= open_bytes_max / 2 && newcomer_bytes < newcomer_bytes_max / 2) has_warned = false;
  }
};

// What a client is told because of ClientMemory::HasTooManyUnfinished.
absl::Status TooManyUnfinishedError();

// The part that one thing has in one of the sums.
class CountedBytes {
 public:
  // `total` outlives it, or its last change. Null: nobody counts.
  explicit CountedBytes(int64_t* total) : total_(total) {}
  ~CountedBytes() { Set(0); }
  CountedBytes(const CountedBytes&) = delete;
  CountedBytes& operator=(const CountedBytes&) = delete;

  void Set(size_t bytes) {
    if (bytes == bytes_) return;
    if (total_ != nullptr) *total_ += static_cast<int64_t>(bytes) - static_cast<int64_t>(bytes_);
    bytes_ = bytes;
  }
  size_t bytes() const { return bytes_; }

 private:
  int64_t* const total_;
  size_t bytes_ = 0;
};

}  // namespace etcdd::base
