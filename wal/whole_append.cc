#include "wal/whole_append.h"

#include "server/base/check.h"
#include "server/base/disk/write_again.h"
#include "server/base/status_macros.h"
#include "wal/record.h"
#include "wal/segment.h"

namespace etcdd::wal {

absl::Status AppendWhole(base::FileSystem& fs, const std::string& dir, const Summary& log,
                         const HardState& state, absl::Span<const EntryView> entries) {
  ETCDD_CHECK(!entries.empty());
  ETCDD_CHECK(entries.front().index > log.hard_state.commit);
  ETCDD_CHECK(entries.front().index <= log.last_index + 1);
  ETCDD_CHECK(entries.back().index - entries.front().index + 1 == entries.size());
  ETCDD_CHECK(state.term >= log.hard_state.term);
  ETCDD_CHECK(state.commit >= log.hard_state.commit);
  ETCDD_ASSIGN_OR_RETURN(const auto tail,
                         OpenSegments(fs, dir, {log.end.segment}, SegmentAccess::kAppend));
  ETCDD_RETURN_IF_ERROR(tail.front().file->Truncate(log.end.offset));
  ETCDD_RETURN_IF_ERROR(base::WriteAgain(*tail.front().file, 0, log.end.offset));
  ETCDD_RETURN_IF_ERROR(tail.front().file->Sync());

  RecordEncoder encoder(log.end.crc);
  encoder.AddCrc();
  encoder.AddMetadata(log.metadata);
  if (!log.hard_state.empty()) encoder.AddState(log.hard_state);
  encoder.AddEntries(entries);
  encoder.AddState(state);
  // The next open log uses this name too, and so takes care of what a crash leaves.
  const std::string draft = base::JoinPath(dir, "0.tmp");
  ETCDD_ASSIGN_OR_RETURN(const auto file, CreateSegmentFile(fs, draft, encoder.bytes()));
  ETCDD_RETURN_IF_ERROR(file->WriteAt(0, encoder.Pieces()));
  ETCDD_RETURN_IF_ERROR(file->Sync());
  const SegmentName name{log.end.segment.seq + 1, log.last_index + 1};
  ETCDD_RETURN_IF_ERROR(fs.Rename(draft, base::JoinPath(dir, FormatSegmentName(name))));
  return fs.SyncDir(dir);
}

}  // namespace etcdd::wal
