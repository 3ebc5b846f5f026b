#pragma once

// What clients make this process hold, and the one rule by which they share a pool: the more a
// client holds, the more it must leave free. So a client that is alone can use nearly all of the
// pool, and the largest holder is the first that waits or is refused.
//
// An owner may be null: it then holds nothing.
//
// Confined to the loop.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "server/base/memory_account.h"
#include "server/base/reply.h"

namespace etcdd::base {

// The defaults are for a process without a memory limit.
struct ClientLimits {
  // The pool is these two together. Lasting memory cannot take the reserve.
  int64_t open_bytes_max = int64_t{4} << 30;
  int64_t reserve_bytes = int64_t{512} << 20;
  // Beside the pool, for connections that have no place in it (net/connection_memory.h).
  int64_t newcomer_bytes_max = int64_t{1} << 30;
  // What clients may hold until caches have shrunk. Above it they wait; nothing is refused.
  int64_t resident_bytes_max = int64_t{1} << 60;
  // Above these two, requests are not read and output is not queued ahead. Nothing is refused.
  int64_t requests_bytes_max = int64_t{512} << 20;
  int64_t replies_bytes_max = int64_t{512} << 20;
};

struct ClientMemory : ClientLimits {
  explicit ClientMemory(const ClientLimits& limits = {}) : ClientLimits(limits) {}

  MemoryAccount lasting{kLasting};
  MemoryAccount open{&lasting};     // connections and their open requests, with headers
  MemoryAccount watches{&lasting};  // the watches of these requests
  MemoryAccount transient;
  MemoryAccount arriving{&transient};        // requests that are not complete
  MemoryAccount unanswered{&transient};      // complete ones
  MemoryAccount unread_text{&transient};     // replies and events that wait for their client...
  MemoryAccount unread_records{&transient};  // ... and the records that they share with others
  MemoryAccount keepalives{&transient};      // that are not answered
  MemoryAccount in_reserve{&transient};      // short calls that found no room in `open`
  MemoryAccount newcomers{kLasting};         // as `open`
  // Parts of the accounts above.
  MemoryAccount streamed;  // queued on streams; a shared event counts for each
  MemoryAccount sockets;   // what the kernel holds

  uint64_t arrivals = 0;      // requests that have become complete, or were given up
  bool reads_wait = false;    // until clients have read earlier replies
  bool watches_wait = false;  // ... or events
  bool txns_wait = false;     // large ones, whose bytes stay in `unanswered` until replies leave
  uint64_t refusals = 0;      // for lack of room
  bool has_warned = false;    // of them, since there was room
  absl::flat_hash_set<MemoryOwner*> connections;

  int64_t held() const { return lasting.bytes() + transient.bytes() + newcomers.bytes(); }
  int64_t requests() const { return arriving.bytes() + unanswered.bytes(); }
  int64_t unread() const { return unread_text.bytes() + unread_records.bytes(); }
  int64_t free() const {
    return std::max<int64_t>(open_bytes_max - lasting.bytes(), 0) + reserve_bytes -
           transient.bytes() - std::max<int64_t>(newcomers.bytes() - newcomer_bytes_max, 0);
  }

  // How much more `owner` may take; negative if it holds too much.
  int64_t LastingRoom(const MemoryOwner* owner) const {
    const int64_t weight = MemoryOwner::Weight(owner, kLasting);
    return std::min(open_bytes_max - lasting.bytes() - weight / 16,
                    free() - Margin(owner, kLasting) / 2);
  }
  // An eighth of the reserve stays for short calls, keepalives and events.
  int64_t TransientRoom(const MemoryOwner* owner) const {
    return free() - reserve_bytes / 8 - Margin(owner, kTransient);
  }
  // All streams count as one owner here: an event is made once for all its watchers.
  int64_t RoomForEvents() const {
    const int64_t bytes = std::min(streamed.bytes(), unread());
    const int64_t margin = std::max(bytes / 8, std::min(4 * bytes, reserve_bytes)) / 2;
    return std::min(free() - reserve_bytes / 16 - margin, resident_bytes_max - held());
  }
  bool HasRoom(const MemoryOwner* owner, size_t bytes) const {
    return static_cast<int64_t>(bytes) <= LastingRoom(owner);
  }
  // requests_bytes_max, or less in a small pool: twice as much is read, and is copied once.
  int64_t RequestWindow() const {
    return std::min(requests_bytes_max, std::max((free() + requests()) / 4, reserve_bytes / 8));
  }
  bool HasTooMuchUnread() const { return unread_text.bytes() > replies_bytes_max; }
  // For an owner that has stopped reading: whether it must be disconnected, which is then logged.
  bool NeedsReplies(const MemoryOwner* owner) const;
  // A request that is half there cannot wait for memory, so it is refused. Such requests leave
  // room for long replies, since their clients may never go on.
  bool HasTooManyUnfinished(const MemoryOwner* owner) const {
    const int64_t excess = arriving.bytes() - reserve_bytes;
    return excess > 0 && TransientRoom(owner) < std::max<int64_t>(excess - reserve_bytes, 0);
  }

  // One more reply (+1) or one less (-1) refers to `record`, which still lives. A record counts
  // once: twenty lists of the same values take the memory of one.
  void CountUnread(const Bytes& record, int change);
  // The same for a reply with so much text and these records.
  void CountUnread(size_t text_bytes, absl::Span<const Reply::Record> records, int change) {
    unread_text.Add(change * static_cast<int64_t>(text_bytes));
    for (const Reply::Record& record : records) CountUnread(record.bytes, change);
  }

  // From here on all that `connection` holds counts for `user` too. Ignores an empty name.
  void SetUser(MemoryOwner* connection, std::string_view user);
  // Up to `count` connections, the largest first.
  std::vector<MemoryOwner*> Largest(size_t count, bool lasting_only = false) const;
  // Keys cannot wait for clients to leave. This disconnects the largest holders until lasting
  // memory is about `bytes_max`. Requires: no connection is being read or written.
  void DisconnectLargest(int64_t bytes_max);
  // The same for a reply to `owner`: disconnects one other client, if that holds more than `bytes`.
  bool DisconnectLarger(const MemoryOwner* owner, uint64_t bytes);

  // Counts a refusal for lack of room, and logs the first of a series. Returns what the client is
  // told.
  absl::Status Refuse();
  // Ends that series if half of the room is free.
  void NoteRoom() {
    has_warned &=
        free() < open_bytes_max / 2 + reserve_bytes || newcomers.bytes() >= newcomer_bytes_max / 2;
  }

 private:
  // What an owner must leave free. It rises steeply with the connection's own bytes up to the
  // reserve, so that a few large holders leave enough for the small ones, also of their own user.
  int64_t Margin(const MemoryOwner* owner, MemoryKind kind) const {
    const int64_t own = owner != nullptr ? owner->bytes[kind] : 0;
    return std::max(MemoryOwner::Weight(owner, kind) / 8, std::min(4 * own, reserve_bytes));
  }

  absl::flat_hash_map<const char*, int> replies_of_record_;
  absl::flat_hash_map<std::string, std::weak_ptr<MemoryOwner>> users_;
};

// What a client is told because of ClientMemory::HasTooManyUnfinished.
absl::Status TooManyUnfinishedError();

}  // namespace etcdd::base
