#include "wal/replay.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "wal/segment_reader.h"

namespace etcdd::wal {
namespace {

// Checksum and metadata.
constexpr uint64_t kHeaderRecords = 2;

absl::Status DamagedAt(const RecordPlace& place, std::string_view what) {
  return absl::DataLossError(absl::StrCat(place.segment.path, ": ",
                                          absl::string_view(what.data(), what.size()),
                                          " at offset ", place.offset));
}

class Replayer {
 public:
  Replayer(const SnapshotRecord& start, EntryVisitor visit, Replayed* out)
      : start_(start), visit_(visit), summary_(out->summary), last_index_(out->last_index) {
    summary_.last_index = start.index;
  }

  absl::Status Visit(const Record& record, const RecordPlace& place) {
    switch (record.type) {
      case RecordType::kMetadata:
        return VisitMetadata(record, place);
      case RecordType::kEntry:
        return VisitEntry(record, place);
      case RecordType::kState: {
        const std::optional<HardState> state = ParseHardState(record.data);
        if (!state) return DamagedAt(place, "malformed hard state");
        if (state->term < summary_.hard_state.term || state->commit < summary_.hard_state.commit) {
          return DamagedAt(place, "hard state goes back");
        }
        summary_.hard_state = *state;
        return absl::OkStatus();
      }
      case RecordType::kSnapshot:
        return VisitSnapshot(record, place);
      case RecordType::kCrc:
        return absl::OkStatus();
    }
    return DamagedAt(place, absl::StrCat("unknown record type ",
                                         static_cast<int64_t>(record.type)));
  }

  bool matched() const { return matched_; }

 private:
  absl::Status VisitMetadata(const Record& record, const RecordPlace& place) {
    if (has_metadata_ && summary_.metadata != record.data) {
      return DamagedAt(place, "metadata differs from that of an earlier segment");
    }
    has_metadata_ = true;
    summary_.metadata = std::string(record.data);
    return absl::OkStatus();
  }

  absl::Status VisitEntry(const Record& record, const RecordPlace& place) {
    const std::optional<EntryView> entry = ParseEntry(record.data);
    if (!entry) return DamagedAt(place, "malformed entry");
    last_index_ = entry->index;
    if (entry->index <= start_.index) {
      // It replaced whatever stood behind it.
      summary_.last_index = start_.index;
      term_at_start_ = entry->index == start_.index ? entry->term : 0;
      return absl::OkStatus();
    }
    if (entry->index > summary_.last_index + 1) {
      return DamagedAt(place, absl::StrCat("entry ", entry->index, " follows entry ",
                                           summary_.last_index));
    }
    summary_.last_index = entry->index;
    visit_(*entry, {place.segment.name, place.offset, place.crc});
    return absl::OkStatus();
  }

  absl::Status VisitSnapshot(const Record& record, const RecordPlace& place) {
    std::optional<SnapshotRecord> snapshot = ParseSnapshot(record.data);
    if (!snapshot) return DamagedAt(place, "malformed snapshot mark");
    last_index_ = std::max(last_index_, snapshot->index);
    if (snapshot->index != start_.index) return absl::OkStatus();
    if (snapshot->term != start_.term) {
      return absl::FailedPreconditionError(
          absl::StrCat(place.segment.path, ": snapshot mark ", snapshot->index, " has term ",
                       snapshot->term, ", wanted ", start_.term, ", at offset ", place.offset));
    }
    // A snapshot that came from another member takes the place of a log that contradicts it. What
    // stood behind it there belongs to another history and must not come back.
    const bool contradicts = term_at_start_ != 0 && term_at_start_ != start_.term;
    if (!matched_ && contradicts) summary_.last_index = start_.index;
    matched_ = true;
    summary_.snapshot = *std::move(snapshot);
    return absl::OkStatus();
  }

  const SnapshotRecord& start_;
  const EntryVisitor visit_;
  Summary& summary_;
  bool has_metadata_ = false;
  bool matched_ = false;
  uint64_t term_at_start_ = 0;  // of the entry at that index; 0 when it is not in the log
  uint64_t& last_index_;
};

}  // namespace

absl::StatusOr<LogEnd> ScanSegments(
    absl::Span<Segment> segments, bool ends_log,
    absl::FunctionRef<absl::Status(const Record&, const RecordPlace&)> visit) {
  ETCDD_CHECK(!segments.empty());
  LogEnd end;
  std::optional<uint32_t> crc;
  for (Segment& segment : segments) {
    const bool is_last = ends_log && &segment == &segments.back();
    SegmentReader reader(*segment.file, segment.path, is_last, crc);
    ETCDD_RETURN_IF_ERROR(reader.Init());
    uint64_t records = 0;
    while (true) {
      const RecordPlace place{segment, reader.valid_end(), reader.crc().value_or(0)};
      Record record{};
      ETCDD_ASSIGN_OR_RETURN(const SegmentReader::Outcome outcome, reader.Next(&record));
      if (outcome != SegmentReader::Outcome::kRecord) {
        end.torn = outcome == SegmentReader::Outcome::kTorn;
        break;
      }
      const RecordType expected = records == 0 ? RecordType::kCrc : RecordType::kMetadata;
      if (records < kHeaderRecords && record.type != expected) {
        return DamagedAt(place, "segment header out of order");
      }
      ++records;
      ETCDD_RETURN_IF_ERROR(visit(record, place));
    }
    if (records < kHeaderRecords) {
      return DamagedAt({segment, reader.valid_end(), 0}, "segment header incomplete");
    }
    end.offset = reader.valid_end();
    crc = reader.crc();
  }
  end.crc = crc.value_or(0);
  return end;
}

absl::StatusOr<Replayed> ReplaySegments(std::vector<Segment>& segments, const std::string& dir,
                                        const SnapshotRecord& start, EntryVisitor visit) {
  Replayed replayed;
  Replayer replayer(start, visit, &replayed);
  ETCDD_ASSIGN_OR_RETURN(
      replayed.end, ScanSegments(absl::MakeSpan(segments), /*ends_log=*/true,
                                 [&](const Record& record, const RecordPlace& at) {
                                   return replayer.Visit(record, at);
                                 }));
  if (!replayer.matched()) {
    return absl::NotFoundError(absl::StrCat(dir, ": no snapshot mark at index ", start.index));
  }
  replayed.summary.end = {segments.back().name, replayed.end.offset, replayed.end.crc};
  return replayed;
}

}  // namespace etcdd::wal
