#pragma once

// Where in the WAL's files entries stand, so that they can be read back.
//
// The files are held open: a segment that is purged meanwhile stays readable, and its space is free
// once its last entry is dropped here. Every `piece_bytes` of log cost an element of memory;
// reading from the middle of such a piece reads it from its beginning.
//
// Confined to the loop, but for Open and Reading::Run.

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::consensus {

class SavedEntries {
 public:
  struct OpenSegment {
    ~OpenSegment();  // deletes the file if the purge has kept it
    base::FileSystem& fs;
    wal::SegmentName name;
    std::string path;
    absl::StatusOr<std::unique_ptr<base::File>> file;  // an error waits for whoever reads
  };
  // Shared by the pieces in it and by readings. Destroying it waits for the disk.
  using Segment = std::shared_ptr<const OpenSegment>;
  // All that it takes to read some entries, on any thread.
  struct Reading {
    // At least one entry from `low` on; fewer than up to `high` when their encoded size would
    // exceed `bytes_max`. An error says what is wrong with the file.
    absl::StatusOr<std::vector<raft::Entry>> Run() const;

    Segment segment;
    wal::Place place;
    uint64_t low = 0;
    uint64_t high = 0;
    uint64_t bytes_max = 0;
  };

  // `fs` outlives this object.
  SavedEntries(base::FileSystem& fs, std::string wal_dir, uint64_t piece_bytes)
      : fs_(fs), wal_dir_(std::move(wal_dir)), piece_bytes_(piece_bytes) {}

  // Waits for the disk.
  Segment Open(const wal::SegmentName& name) const;

  // Entries [first, last] with so much payload were saved from `place` on. Known ones from `first`
  // on are forgotten: they were overwritten. `segment` is that of the place; null: opened here.
  void Add(const wal::Place& place, Segment segment, uint64_t first, uint64_t last,
           uint64_t payload_bytes);
  // Forgets the entries behind `index`.
  void CutBehind(uint64_t index);
  // Forgets entries before `index`, where whole pieces are before it.
  void DropBefore(uint64_t index);
  void Clear();
  // The files that these two have let go of.
  std::vector<Segment> TakeDropped() { return std::exchange(dropped_, {}); }

  // SEQ of the oldest segment that is held open; UINT64_MAX: none.
  uint64_t first_seq() const { return pieces_.empty() ? UINT64_MAX : pieces_[0].place.segment.seq; }
  // What the log has grown by since the first known entry.
  uint64_t bytes() const { return pieces_.empty() ? 0 : end_ - pieces_.front().begin; }
  // What it grew by from one entry to another, as far as they are known; to a piece.
  uint64_t BytesBetween(uint64_t from, uint64_t to) const;
  // From which entry on the log takes at most so much; UINT64_MAX when even the last piece is more.
  uint64_t FirstWithin(uint64_t bytes) const;

  // The reading ends before `high` if the entries go on in another file.
  // Requires: all of [low, high) are known, and there is one.
  Reading Locate(uint64_t low, uint64_t high, uint64_t bytes_max) const;

 private:
  struct Piece {
    uint64_t first = 0;  // index; the piece ends where the next one begins
    wal::Place place;
    Segment segment;
    // Stands right behind the piece before: one reading can go through both.
    bool continues = false;
    uint64_t begin = 0;  // bytes of log before it, of all segments since the first Add
  };
  using Pieces = std::deque<Piece>;

  void DropFirstPiece();
  // The piece behind the one that holds `index`.
  Pieces::const_iterator Behind(uint64_t index) const;
  uint64_t BeginOf(uint64_t index) const;

  base::FileSystem& fs_;
  const std::string wal_dir_;
  const uint64_t piece_bytes_;
  std::vector<Segment> dropped_;
  Pieces pieces_;      // by `first`
  uint64_t next_ = 0;  // the entry that may continue the last piece; 0: none
  uint64_t end_ = 0;   // as Piece::begin, behind the last entry; about
};

}  // namespace etcdd::consensus
