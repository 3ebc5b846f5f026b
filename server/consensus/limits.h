#pragma once

// What the raft log may take of a member's memory and disk, in bytes of payload. A member with
// little memory starts with smaller ones; none of them changes what a member does, only how often
// it reads its files.

#include <algorithm>
#include <cstdint>

namespace etcdd::consensus {

struct LogLimits {
  // The end of the log that stays in memory (log_storage.h). Well above what is on its way to a
  // member that keeps up.
  uint64_t memory_bytes = 32 << 20;
  // Committed entries handed to the application at one time.
  uint64_t apply_bytes = 16 << 20;
  // Appends on their way to one follower. It stays below what a connection queues
  // (transport/limits.h): a dropped message has raft begin again behind what was acknowledged.
  uint64_t inflight_bytes = 16 << 20;
  // Entries that wait for the WAL. Beyond it a follower ignores appends, and a leader whose disk is
  // behind holds back proposals.
  uint64_t unsaved_bytes = 32 << 20;
  // A raft snapshot is due once the log has grown by this many bytes, since a start reads them all.
  uint64_t snapshot_bytes = 128 << 20;
  // What the entries that are kept by count for members that lag may take on disk.
  uint64_t catch_up_bytes = 512 << 20;
  // One file position is kept in memory per this many bytes of entries. So reading an entry may
  // read up to this many bytes before it.
  uint64_t piece_bytes = 256 << 10;
  // Of a member's own writes in flight (write_window.h). It is well above `inflight_bytes`, so that
  // the leader has the next appends ready whenever a follower can take them.
  uint64_t window_bytes = 48 << 20;
};

// Limits with which the entries in memory, with those on their way in and out, take about
// `entries_bytes`, and those handed to the application up to `apply_bytes` more.
inline LogLimits LogLimitsWithin(uint64_t entries_bytes, uint64_t apply_bytes) {
  const LogLimits usual;
  LogLimits limits;
  limits.memory_bytes = std::min(usual.memory_bytes, entries_bytes / 2);
  limits.inflight_bytes = std::min(usual.inflight_bytes, entries_bytes / 4);
  limits.unsaved_bytes = std::min(usual.unsaved_bytes, entries_bytes / 2);
  limits.apply_bytes = std::min(usual.apply_bytes, apply_bytes);
  return limits;
}

}  // namespace etcdd::consensus
