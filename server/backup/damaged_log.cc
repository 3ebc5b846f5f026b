#include "server/backup/damaged_log.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "wal/record.h"
#include "wal/replay.h"
#include "wal/segment.h"
#include "wal/synced_end.h"

namespace etcdd::backup {
namespace {

class LogReader {
 public:
  LogReader(base::FileSystem& fs, const server::DataDir& dir, uint64_t after,
            absl::FunctionRef<absl::Status(const wal::EntryView& entry)> visit)
      : fs_(fs), dir_(dir.WalDir()), end_file_(dir.WalEndFile()), after_(after), visit_(visit) {
    log_.last_index = after;
  }

  absl::StatusOr<DamagedLog> Read() {
    ETCDD_ASSIGN_OR_RETURN(const auto names, wal::ListSegments(fs_, dir_));
    if (names.empty()) return absl::NotFoundError(absl::StrCat(dir_, ": no WAL segments"));
    for (size_t i = 0; i < names.size(); ++i) {
      // Entries that were lost before this file are behind `after`.
      const bool wanted_before = names[i].index > after_ + 1;
      broken_ = broken_ || (wanted_before && !log_.damages.empty());
      if (i > 0 && names[i].seq != names[i - 1].seq + 1) {
        log_.damages.push_back(
            {wal::FormatSegmentName(names[i]),
             absl::StrCat(names[i].seq - names[i - 1].seq - 1, " files before it are missing")});
        broken_ = broken_ || wanted_before;
      }
      ETCDD_RETURN_IF_ERROR(ReadSegment(names[i], i + 1 == names.size()));
    }
    ETCDD_RETURN_IF_ERROR(CheckEnd());
    for (wal::SnapshotRecord& mark : marks_) {
      if (mark.index > log_.hard_state.commit) continue;
      if (mark.index > 0) log_.snapshot_terms[mark.index] = mark.term;
      log_.newest = std::move(mark);
    }
    return std::move(log_);
  }

 private:
  absl::Status CheckEnd() {
    log_.lacks_end = !end_.has_value();
    if (log_.lacks_end) return absl::OkStatus();  // the damage of the last segment is noted
    absl::Status status = wal::CheckSyncedEnd(fs_, end_file_, dir_, *end_);
    if (!absl::IsDataLoss(status)) return status;
    log_.lacks_end = true;
    log_.damages.push_back({wal::FormatSegmentName(end_->segment), std::string(status.message())});
    return absl::OkStatus();
  }

  // The error of the visitor, if any; damage is noted.
  absl::Status ReadSegment(const wal::SegmentName& name, bool last) {
    absl::Status visited;
    const auto read = [&]() -> absl::Status {
      ETCDD_ASSIGN_OR_RETURN(auto segments,
                             wal::OpenSegments(fs_, dir_, {name}, wal::SegmentAccess::kRead));
      ETCDD_ASSIGN_OR_RETURN(
          const wal::LogEnd end,
          wal::ScanSegments(absl::MakeSpan(segments), last,
                            [&](const wal::Record& record, const wal::RecordPlace& place) {
                              return visited = Visit(record, place);
                            }));
      if (last) end_ = {name, end.offset};
      return absl::OkStatus();
    };
    const absl::Status status = read();
    if (!visited.ok() && !absl::IsDataLoss(visited)) return visited;
    if (!status.ok()) {
      log_.damages.push_back({wal::FormatSegmentName(name), std::string(status.message())});
    }
    return absl::OkStatus();
  }

  absl::Status Visit(const wal::Record& record, const wal::RecordPlace& place) {
    const auto malformed = [&place] {
      return absl::DataLossError(absl::StrCat("malformed record at offset ", place.offset));
    };
    switch (record.type) {
      case wal::RecordType::kMetadata:
        log_.metadata = record.data;
        return absl::OkStatus();
      case wal::RecordType::kState: {
        const auto state = wal::ParseHardState(record.data);
        if (!state) return malformed();
        log_.hard_state = *state;
        return absl::OkStatus();
      }
      case wal::RecordType::kSnapshot: {
        auto mark = wal::ParseSnapshot(record.data);
        if (!mark) return malformed();
        log_.end_index = std::max(log_.end_index, mark->index);
        marks_.push_back(*std::move(mark));
        return absl::OkStatus();
      }
      case wal::RecordType::kEntry: {
        const auto entry = wal::ParseEntry(record.data);
        if (!entry) return malformed();
        return VisitEntry(*entry);
      }
      case wal::RecordType::kCrc:
        return absl::OkStatus();
    }
    return malformed();
  }

  absl::Status VisitEntry(const wal::EntryView& entry) {
    log_.end_index = entry.index;
    if (entry.index <= after_) return absl::OkStatus();
    if (broken_ || entry.index > log_.last_index + 1) {
      if (log_.first_behind_gap == 0) log_.first_behind_gap = entry.index;
      return absl::OkStatus();
    }
    log_.last_index = entry.index;
    log_.bytes += entry.data.size();
    return visit_(entry);
  }

  base::FileSystem& fs_;
  const std::string dir_;
  const std::string end_file_;
  const uint64_t after_;
  const absl::FunctionRef<absl::Status(const wal::EntryView& entry)> visit_;
  // What was lost may have replaced entries that were read.
  bool broken_ = false;
  std::optional<wal::Place> end_;  // of the last segment, unless that is damaged
  std::vector<wal::SnapshotRecord> marks_;
  DamagedLog log_;
};

}  // namespace

absl::StatusOr<DamagedLog> ReadDamagedLog(
    base::FileSystem& fs, const server::DataDir& dir, uint64_t after,
    absl::FunctionRef<absl::Status(const wal::EntryView& entry)> visit) {
  return LogReader(fs, dir, after, visit).Read();
}

void VisitUncheckedEntries(base::FileSystem& fs, const server::DataDir& dir,
                           absl::FunctionRef<void(const wal::EntryView& entry)> visit) {
  const auto names = wal::ListSegments(fs, dir.WalDir());
  if (!names.ok()) return;
  for (const wal::SegmentName& name : *names) {
    const std::string bytes =
        base::ReadFile(fs, base::JoinPath(dir.WalDir(), wal::FormatSegmentName(name))).value_or("");
    // Frames are aligned to the size of their header.
    for (std::string_view rest = bytes; rest.size() > wal::kFrameHeaderBytes;) {
      const std::string_view header = rest.substr(0, wal::kFrameHeaderBytes);
      rest.remove_prefix(header.size());
      if (header.find_first_not_of('\0') == header.npos) continue;
      const auto frame = wal::ParseFrame(header.data());
      if (!frame || frame->record_bytes + frame->padding_bytes > rest.size()) continue;
      const auto record = wal::ParseRecord(rest.substr(0, frame->record_bytes));
      if (!record || record->type != wal::RecordType::kEntry) continue;
      if (const auto entry = wal::ParseEntry(record->data)) visit(*entry);
      rest.remove_prefix(frame->record_bytes + frame->padding_bytes);
    }
  }
}

}  // namespace etcdd::backup
