#pragma once

// Divides the free space of one disk among a member's writers. No other file has a rule for that.
//
//   if (bytes > DivideDisk(VolumeFreeBytes(path)).copy_bytes) return;
//
// A grant is a share of what is free now, not a reservation: other programs write to the disk too.
// So a writer asks again as it goes on, and all grants shrink together. Restore tests stop first,
// then puts, and the cleanup last, because it frees space.
//
// Pure functions.

#include <cstdint>

namespace etcdd::base {

// What a start writes before it can delete a file.
inline constexpr uint64_t kDiskBytesToStart = 1 << 20;
// A disk with less is almost full.
inline constexpr uint64_t kDiskHeadroomBytes = 256 << 20;

// What the database on this disk needs. Each field names the grants that depend on it.
struct DiskDemands {
  // For put_bytes and has_plenty: what a delete of all keys and its compaction would write.
  uint64_t delete_bytes = 0;
  // For put_bytes: how much the data has grown since the disk last had plenty of space.
  uint64_t grown_bytes = 0;
  // For cleanup_bytes: what the next flush writes, and what the running step has written.
  uint64_t memtable_bytes = 0;
  uint64_t step_written_bytes = 0;
  // For pinned_bytes: the database without its garbage.
  uint64_t live_bytes = 0;
};

// No grant falls when the free space grows.
struct DiskGrants {
  // For a second database, as in a restore test. It leaves the headroom.
  uint64_t scratch_bytes = 0;
  // Of puts that are not in the database's files yet.
  uint64_t put_bytes = 0;
  // Of puts that a full member still stores: the alarm and deletes come after them in the log.
  uint64_t overdraft_bytes = 0;
  // For WAL that only saves time: files that are kept for absent members, or preallocated.
  uint64_t optional_bytes = 0;
  // Of garbage. With more, stalled readers must let go of theirs.
  uint64_t pinned_bytes = 0;
  // For a copy that the member can do without: an early flush, the key index, a torn WAL file.
  uint64_t copy_bytes = 0;
  // For one step of the removal of garbage, with what it has written.
  uint64_t cleanup_bytes = 0;
  // Of WAL that is on the disk already, and that a backup or a member with a snapshot waits for.
  uint64_t backlog_bytes = 0;
  // Of a snapshot that has arrived so far.
  uint64_t received_bytes = 0;

  bool has_plenty = false;
  // False: only the WAL files that a restart needs stay.
  bool keeps_old_wal = false;
  // False: the overdraft is only for a cluster that cannot commit without this member.
  bool follows_when_full = false;
};

// `free_bytes` is UINT64_MAX if it is not known. Then every writer gets more than it can use.
DiskGrants DivideDisk(uint64_t free_bytes, const DiskDemands& demands = {});

// Whether a flush leaves the space for a start, even if its data does not compress.
bool FlushFits(uint64_t free_bytes, uint64_t memtables_bytes);

}  // namespace etcdd::base
