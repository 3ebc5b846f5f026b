#pragma once

// The problem: each connection, stream and header has a bound of its own, but clients choose how
// many there are. So a connection counts all that it holds open in one sum (base::ClientMemory),
// and asks before it takes more. When the room is used up, clients that are in must still get
// small requests through, and new ones must get an answer:
//
// - What lasts, or is long, needs room: streams, long headers, a place for a connection.
// - Short calls, renewals and backups may take an eighth more, the reserve.
// - Output that a client leaves unread may take another eighth. Beyond that a connection whose
//   output grows is closed.
// - A connection is a newcomer during its handshake, and until there is room for it. Newcomers
//   have a share of their own, in which one makes way for the next (front_door.h).
//
// The room shrinks when keys grow, also below what is open. So each eighth has a sum of its own.
//
// Confined to the loop.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "server/base/client_memory.h"
#include "server/net/limits.h"

namespace etcdd::net {

// Of all connections of a front door. Both are parts of the sums in base::ClientMemory.
struct ReserveUse {
  base::MemoryPool requests;  // that found no room
  base::MemoryPool output;    // frames that wait behind a full socket
};

// The pool for all that the connection holds open.
class ConnectionMemory : public base::Reservation {
 public:
  // `all` and `reserve` outlive it.
  ConnectionMemory(base::ClientMemory* all, ReserveUse* reserve)
      : Reservation(&all->newcomers), all_(all), reserve_(reserve) {}

  base::ClientMemory& all() const { return *all_; }
  ReserveUse& reserve() const { return *reserve_; }

  bool is_newcomer() const { return !IsIn(all_->open); }
  // Gives a newcomer its place if there is room. False: it stays one.
  bool Settle() {
    if (is_newcomer() && bytes() <= all_->room()) MoveTo(&all_->open);
    return !is_newcomer();
  }

  bool HasRoom(size_t bytes) { return Settle() && all_->HasRoom(bytes); }
  bool HasReserve(size_t bytes) const {
    return static_cast<int64_t>(bytes) <= LeftOfEighth(reserve_->requests);
  }
  // Whether a header of so many bytes, which is counted already, may stay.
  bool MayKeepHead(size_t bytes) {
    if (bytes <= kShortHeadBytesMax) return true;
    return Settle() ? all_->HasRoom(0) : TakesNewcomers(*all_);
  }
  // The same for output.
  bool MayKeepOutput(size_t bytes) const {
    return bytes <= kShortHeadBytesMax || LeftOfEighth(reserve_->output) >= 0;
  }

  // The last quarter of their share is for the requests of those that are there. Handshakes take
  // much for a short time, so they borrow half of the free room.
  static bool TakesNewcomers(const base::ClientMemory& all) {
    return all.newcomers.bytes() <=
           all.newcomer_bytes_max / 4 * 3 + std::max<int64_t>(all.room(), 0) / 2;
  }

 private:
  // What is `used` counts only as far as the room does not cover it.
  int64_t LeftOfEighth(const MemoryPool& used) const {
    if (is_newcomer()) return all_->newcomer_bytes_max - all_->newcomers.bytes();
    return all_->open_bytes_max / 8 - std::min(used.bytes(), -all_->room());
  }

  base::ClientMemory* const all_;
  ReserveUse* const reserve_;
};

}  // namespace etcdd::net
