#pragma once

// What a write-ahead log holds, as plain values: wal/ knows nothing of raft/ or protobuf objects.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"

namespace etcdd::wal {

// An entry to append, or one that is just being read. `data` is valid during the call that the view
// is passed to.
struct EntryView {
  int32_t type = 0;  // raftpb.EntryType: 0 normal, 1 conf change, 2 conf change v2
  uint64_t term = 0;
  uint64_t index = 0;
  std::string_view data;

  friend bool operator==(const EntryView&, const EntryView&) = default;
};

struct HardState {
  uint64_t term = 0;
  uint64_t vote = 0;
  uint64_t commit = 0;

  bool empty() const { return term == 0 && vote == 0 && commit == 0; }
  friend bool operator==(const HardState&, const HardState&) = default;
};

// The mark that a raft snapshot at (index, term) is durable elsewhere.
struct SnapshotRecord {
  uint64_t index = 0;
  uint64_t term = 0;
  std::string conf_state;  // encoded raftpb.ConfState; empty in records of etcd 3.4 and older

  friend bool operator==(const SnapshotRecord&, const SnapshotRecord&) = default;
};

// A file of the log: its place in the order, and the first entry that it may hold.
struct SegmentName {
  uint64_t seq = 0;
  uint64_t index = 0;

  friend auto operator<=>(const SegmentName&, const SegmentName&) = default;
};

// A place between two records.
struct Place {
  SegmentName segment;
  uint64_t offset = 0;
  uint32_t crc = 0;  // the rolling checksum up to here
};

// What a log says from a snapshot mark on, besides its entries.
struct Summary {
  std::string metadata;     // encoded etcdserverpb.Metadata, as given to Wal::Create
  HardState hard_state;     // the last one recorded; commit may lag behind what was applied
  SnapshotRecord snapshot;  // the mark
  uint64_t last_index = 0;  // of the last entry behind the mark; the mark's own if there is none
  Place end;                // behind the last valid record
};

// Hears of the entries behind a snapshot mark in the order in which they were saved, and where each
// one stands. An entry that is not beyond the one before it replaces what was there, and all behind
// it. In the end only entries up to Summary::last_index count.
using EntryVisitor = absl::FunctionRef<void(const EntryView&, const Place&)>;

}  // namespace etcdd::wal
