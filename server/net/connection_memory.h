#pragma once

// The account of all that one connection holds open. When the pool has no room for it, the client
// must still get small requests through, and a new client must get an answer:
//
// - What lasts, or is long, needs room: streams, long headers, a place for a connection.
// - Short calls, keepalives, backups and blocked output may take the pool's reserve.
// - A connection is a newcomer during its handshake, and until there is room for it. Newcomers
//   have a reserve of their own, in which one makes way for the next (front_door.h).
//
// Confined to the loop.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "server/base/client_memory.h"
#include "server/net/limits.h"

namespace etcdd::net {

class ConnectionMemory : public base::MemoryAccount {
 public:
  // `all` outlives it.
  explicit ConnectionMemory(base::ClientMemory* all)
      : MemoryAccount(&all->newcomers, std::make_shared<base::MemoryOwner>().get()), all_(all) {}

  base::ClientMemory& all() const { return *all_; }

  bool is_newcomer() const { return !IsIn(all_->open); }
  // Gives a newcomer its place if there is room. False: it stays one.
  bool Settle() {
    if (is_newcomer() && bytes() <= all_->LastingRoom(owner())) MoveTo(&all_->open);
    return !is_newcomer();
  }

  bool HasRoom(size_t size) { return Settle() && all_->HasRoom(owner(), size); }
  bool HasReserve(size_t size) const {
    if (is_newcomer()) return std::cmp_less_equal(size, NewcomersLeft(*all_));
    return std::cmp_less_equal(size, all_->reserve_bytes / 8 - all_->in_reserve.bytes());
  }
  // Whether a header of `size` bytes, which are already charged, may be kept.
  bool MayKeepHead(size_t size) {
    if (size <= kShortHeadBytesMax) return true;
    return Settle() ? HasRoom(0) : TakesNewcomers(*all_);
  }
  // The same for output.
  bool MayKeepOutput(size_t size) const {
    return size <= kShortHeadBytesMax || std::cmp_less_equal(size, all_->free());
  }

  // The last quarter of their reserve is for the requests of those that are there. Handshakes take
  // much for a short time, so they borrow half of the free room.
  static bool TakesNewcomers(const base::ClientMemory& all) {
    return NewcomersLeft(all) + std::max<int64_t>(all.LastingRoom(nullptr), 0) / 2 >=
           all.newcomer_bytes_max / 4;
  }

 private:
  static int64_t NewcomersLeft(const base::ClientMemory& all) {
    return all.newcomer_bytes_max - all.newcomers.bytes();
  }

  base::ClientMemory* const all_;
};

}  // namespace etcdd::net
