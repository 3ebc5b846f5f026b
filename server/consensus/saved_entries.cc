#include "server/consensus/saved_entries.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "wal/entry_reader.h"
#include "wal/segment.h"

namespace etcdd::consensus {

// After an error, the next purge tries again and reports it.
SavedEntries::OpenSegment::~OpenSegment() {
  if (fs.Exists(path + wal::kKeptSuffix)) fs.RemoveFile(path + wal::kKeptSuffix).IgnoreError();
}

SavedEntries::Segment SavedEntries::Open(const wal::SegmentName& name) const {
  std::string path = base::JoinPath(wal_dir_, wal::FormatSegmentName(name));
  auto file = fs_.Open(path, base::OpenMode::kRead);
  return Segment(new OpenSegment{fs_, name, std::move(path), std::move(file)});
}

void SavedEntries::Add(const wal::Place& place, Segment segment, uint64_t first, uint64_t last,
                       uint64_t payload_bytes) {
  while (!pieces_.empty() && pieces_.back().first >= first) pieces_.pop_back();
  const bool follows = !pieces_.empty() && first == next_;
  next_ = last + 1;
  const bool same_segment = !pieces_.empty() && pieces_.back().place.segment == place.segment;
  const uint64_t since = same_segment ? place.offset - pieces_.back().place.offset : 0;
  const uint64_t begin = same_segment ? pieces_.back().begin + since : end_;
  end_ = begin + payload_bytes;
  if (follows && same_segment && since < piece_bytes_) return;
  if (same_segment) segment = pieces_.back().segment;
  if (segment == nullptr) segment = Open(place.segment);
  pieces_.push_back({first, place, std::move(segment), follows && same_segment, begin});
}

void SavedEntries::CutBehind(uint64_t index) {
  while (!pieces_.empty() && pieces_.back().first > index) pieces_.pop_back();
  next_ = 0;  // what stands behind the last piece's rest is not what comes next
}

void SavedEntries::DropBefore(uint64_t index) {
  while (pieces_.size() > 1 && pieces_[1].first <= index) DropFirstPiece();
}

void SavedEntries::Clear() {
  while (!pieces_.empty()) DropFirstPiece();
  next_ = 0;
}

void SavedEntries::DropFirstPiece() {
  Segment segment = std::move(pieces_.front().segment);
  pieces_.pop_front();
  if (pieces_.empty() || pieces_.front().segment != segment) dropped_.push_back(std::move(segment));
}

SavedEntries::Pieces::const_iterator SavedEntries::Behind(uint64_t index) const {
  return std::upper_bound(pieces_.begin(), pieces_.end(), index,
                          [](uint64_t i, const Piece& piece) { return i < piece.first; });
}

uint64_t SavedEntries::BeginOf(uint64_t index) const {
  const auto behind = Behind(index);
  return behind == pieces_.begin() ? pieces_.front().begin : std::prev(behind)->begin;
}

uint64_t SavedEntries::BytesBetween(uint64_t from, uint64_t to) const {
  if (pieces_.empty() || to <= from) return 0;
  return BeginOf(to) - BeginOf(from);
}

uint64_t SavedEntries::FirstWithin(uint64_t bytes) const {
  const uint64_t begin = end_ - std::min(end_, bytes);
  const auto first =
      std::lower_bound(pieces_.begin(), pieces_.end(), begin,
                       [](const Piece& piece, uint64_t at) { return piece.begin < at; });
  return first == pieces_.end() ? UINT64_MAX : first->first;
}

SavedEntries::Reading SavedEntries::Locate(uint64_t low, uint64_t high, uint64_t bytes_max) const {
  auto next = Behind(low);
  ETCDD_CHECK(next != pieces_.begin());
  ETCDD_CHECK(low < high);
  const Piece& piece = *std::prev(next);
  while (next != pieces_.end() && next->continues && next->first < high) ++next;
  if (next != pieces_.end()) high = std::min(high, next->first);
  return {piece.segment, piece.place, low, high, bytes_max};
}

absl::StatusOr<std::vector<raft::Entry>> SavedEntries::Reading::Run() const {
  ETCDD_RETURN_IF_ERROR(segment->file.status());
  std::vector<raft::Entry> entries;
  uint64_t index = low;
  uint64_t bytes = 0;
  bool in_order = true;
  const auto take = [&](const wal::EntryView& saved) {
    if (saved.index < low) return true;
    in_order = saved.index == index;
    if (!in_order) return false;
    raft::Entry entry{static_cast<raft::EntryType>(saved.type), saved.term, saved.index,
                      base::Bytes::Copy(saved.data)};
    bytes += raft::EncodedSize(entry);
    if (index > low && bytes > bytes_max) return false;
    entries.push_back(std::move(entry));
    return ++index < high;
  };
  ETCDD_RETURN_IF_ERROR(wal::ReadEntries(**segment->file, segment->path, place, take));
  if (in_order) return entries;
  return absl::DataLossError(
      absl::StrCat(segment->path, ": entry ", index, " is not where it was"));
}

}  // namespace etcdd::consensus
