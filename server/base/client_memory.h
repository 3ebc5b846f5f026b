#pragma once

// What clients make this process hold, all of them together. The front door counts it; whoever is
// about to take in or to make more looks at it first.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "server/base/memory_pool.h"
#include "server/base/reply.h"

namespace etcdd::base {

struct ClientMemory {
  static constexpr int64_t kPlentyBytes = int64_t{1} << 50;
  // Requests that are half there cannot wait: above so many times their share they are refused.
  static constexpr int64_t kArrivingSharesMax = 4;

  // Above it, connections wait before they are read (net/input_throttle.h).
  int64_t requests_bytes_max = int64_t{512} << 20;
  int64_t replies_bytes_max = int64_t{512} << 20;
  // Above it, streams, watches and long headers are refused (net/connection_memory.h).
  int64_t open_bytes_max = kPlentyBytes;
  int64_t newcomer_bytes_max = kPlentyBytes;

  MemoryPool open;            // connections and their open requests, with headers
  MemoryPool watches;         // the watches of these requests
  MemoryPool newcomers;       // as `open`, of connections that have no place there yet
  MemoryPool arriving;        // requests that are not complete
  uint64_t arrivals = 0;      // how many have become complete, or were given up
  MemoryPool unanswered;      // complete ones
  MemoryPool unread_text;     // replies and events that wait for their client, but for...
  MemoryPool unread_records;  // ... the records that they share with others
  bool reads_wait = false;    // until clients have read earlier replies
  bool watches_wait = false;  // ... or events
  uint64_t refusals = 0;      // for lack of room
  bool has_warned = false;    // of them, since there was room
  // By unread record, how many replies refer to it.
  absl::flat_hash_map<const char*, int> replies_of_record;

  int64_t requests() const { return arriving.bytes() + unanswered.bytes(); }
  int64_t unread() const { return unread_text.bytes() + unread_records.bytes(); }
  bool HasTooMuchUnread() const { return unread_text.bytes() > replies_bytes_max; }
  // Whether clients that leave long replies or events unread must be let go.
  bool NeedsReplies() const { return reads_wait || watches_wait || HasTooMuchUnread(); }
  int64_t room() const { return open_bytes_max - open.bytes() - watches.bytes(); }
  bool HasRoom(size_t bytes) const { return static_cast<int64_t>(bytes) <= room(); }
  bool HasTooManyUnfinished() const {
    return arriving.bytes() > kArrivingSharesMax * requests_bytes_max;
  }

  // One more reply (+1) or one less (-1) refers to `record`, which still lives. A record counts
  // once: twenty lists of the same values take the memory of one.
  void CountUnread(const Bytes& record, int change);
  // The same for a reply with so much text and these records.
  void CountUnread(size_t text_bytes, absl::Span<const Reply::Record> records, int change) {
    unread_text.Add(change * static_cast<int64_t>(text_bytes));
    for (const Reply::Record& record : records) CountUnread(record.bytes, change);
  }

  // Counts a refusal for lack of room, and logs the first of a series. Returns what the client is
  // told.
  absl::Status Refuse();
  // Ends that series if half of the room is free.
  void NoteRoom() {
    has_warned &= room() < open_bytes_max / 2 || newcomers.bytes() >= newcomer_bytes_max / 2;
  }
};

// What a client is told because of ClientMemory::HasTooManyUnfinished.
absl::Status TooManyUnfinishedError();

}  // namespace etcdd::base
