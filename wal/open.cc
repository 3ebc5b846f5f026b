// How a Wal comes to be, and what can be learned of a log without one.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/disk/files.h"
#include "server/base/disk/write_again.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "wal/record.h"
#include "wal/replay.h"
#include "wal/segment.h"
#include "wal/synced_end.h"
#include "wal/wal.h"

namespace etcdd::wal {
namespace {

void CheckOptions(const Options& options) {
  ETCDD_CHECK(options.clock != nullptr);
  ETCDD_CHECK(options.segment_bytes > 0);
}

uint64_t FreeBytes(const Options& options) {
  return options.disk_free_bytes ? options.disk_free_bytes() : UINT64_MAX;
}

// AlreadyExists for a log. The operator's own files may share its disk.
absl::Status CheckVacant(base::FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, base::Contents(fs, dir));
  for (const std::string& name : names) {
    if (name.ends_with(".wal")) {
      return absl::AlreadyExistsError(absl::StrCat(dir, ": holds a log already"));
    }
  }
  return absl::OkStatus();
}

// Copies `segment` to its name + ".broken" (an earlier copy is replaced), cuts it to `valid_end`
// bytes and syncs both. The caller has found the record behind `valid_end` torn, not damaged.
absl::Status CutTornTail(base::FileSystem& fs, const Options& options, Segment& segment,
                         uint64_t valid_end) {
  ETCDD_LOG(kInfo, "repairing", {{"path", segment.path}, {"offset", valid_end}});
  // The evidence first: only then may the original lose it. But the copy must not fill the disk.
  if (base::DivideDisk(FreeBytes(options)).copy_bytes > options.segment_bytes) {
    ETCDD_RETURN_IF_ERROR(base::CopyFile(fs, *segment.file, segment.path + ".broken"));
  }
  ETCDD_RETURN_IF_ERROR(segment.file->Truncate(valid_end));
  ETCDD_RETURN_IF_ERROR(segment.file->Sync());
  ETCDD_LOG(kInfo, "repaired", {{"path", segment.path}, {"offset", valid_end}});
  return absl::OkStatus();
}

// A copy that CutTornTail has made stays as long as its segment.
absl::Status RemoveOldCopies(base::FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs.List(dir));
  for (const std::string& name : names) {
    if (name.ends_with(".wal")) break;  // the names are sorted
    if (!name.ends_with(".wal.broken")) continue;
    ETCDD_RETURN_IF_ERROR(fs.RemoveFile(base::JoinPath(dir, name)));
  }
  return absl::OkStatus();
}

// Locks the segments, replays them and cuts a torn tail.
absl::StatusOr<Replayed> ReplayAndRepair(base::FileSystem& fs, const Options& options,
                                         const std::string& dir, const SnapshotRecord& start,
                                         std::vector<Segment>& segments, EntryVisitor visit) {
  ETCDD_ASSIGN_OR_RETURN(Replayed replayed, ReplaySegments(segments, dir, start, visit));
  ETCDD_RETURN_IF_ERROR(CheckSyncedEnd(fs, options.synced_end_path, dir, replayed.summary.end));
  if (!replayed.end.torn) return replayed;
  ETCDD_RETURN_IF_ERROR(CutTornTail(fs, options, segments.back(), replayed.end.offset));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir));
  // Once: what is read back now must be whole. Its entries are those that were visited.
  ETCDD_ASSIGN_OR_RETURN(replayed, ReplaySegments(segments, dir, start, IgnoreEntries));
  if (replayed.end.torn) {
    return absl::DataLossError(
        absl::StrCat(segments.back().path, ": still torn after the repair"));
  }
  return replayed;
}

// The kernel may have dropped pages of a failed sync since the replay, so this checks the result.
absl::Status WriteTailAgain(Segment& tail, uint64_t end) {
  ETCDD_RETURN_IF_ERROR(base::WriteAgain(*tail.file, 0, end));
  const auto ignore = [](const Record&, const RecordPlace&) { return absl::OkStatus(); };
  ETCDD_ASSIGN_OR_RETURN(const LogEnd now, ScanSegments({&tail, 1}, /*ends_log=*/true, ignore));
  if (now.offset == end) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat(tail.path, " has changed while it was read; try again"));
}

// Makes the tail ready to be written on. It is emptied behind its last record, and the space
// reserved again: what a torn write left behind a zero length field must not be taken for records
// once the data reaches it. What stands before is on the disk afterwards.
absl::Status PrepareTail(const Options& options, Segment& segment, uint64_t end,
                         uint64_t free_bytes) {
  base::File& tail = *segment.file;
  ETCDD_RETURN_IF_ERROR(tail.Truncate(end));
  if (!options.unsafe_no_fsync) ETCDD_RETURN_IF_ERROR(WriteTailAgain(segment, end));
  ETCDD_RETURN_IF_ERROR(
      ReserveSegment(tail, end, std::max(options.segment_bytes, end), free_bytes));
  return options.unsafe_no_fsync ? absl::OkStatus() : tail.Sync();
}

absl::StatusOr<std::vector<Segment>> OpenFrom(base::FileSystem& fs, const std::string& dir,
                                              uint64_t index, SegmentAccess access) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<SegmentName> all, ListSegments(fs, dir));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<SegmentName> names,
                         SelectSegments(dir, std::move(all), index));
  return OpenSegments(fs, dir, names, access);
}

absl::StatusOr<std::vector<Segment>> OpenAll(base::FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<SegmentName> names, ListSegments(fs, dir));
  if (names.empty()) return absl::NotFoundError(absl::StrCat(dir, ": no WAL segments"));
  ETCDD_RETURN_IF_ERROR(CheckConsecutive(dir, names));
  return OpenSegments(fs, dir, names, SegmentAccess::kRead);
}

// The snapshot marks of a log, and how far it is committed.
class Marks {
 public:
  absl::Status Read(absl::Span<Segment> segments, bool ends_log) {
    return ScanSegments(segments, ends_log, [this](const Record& record, const RecordPlace& at) {
      return Visit(record, at);
    }).status();
  }

  uint64_t commit() const { return commit_; }
  std::vector<SnapshotRecord> TakeUpTo(uint64_t index) {
    std::erase_if(marks_, [&](const SnapshotRecord& mark) { return mark.index > index; });
    return std::move(marks_);
  }

 private:
  absl::Status Visit(const Record& record, const RecordPlace& at) {
    if (record.type == RecordType::kSnapshot) {
      std::optional<SnapshotRecord> mark = ParseSnapshot(record.data);
      if (!mark) {
        return absl::DataLossError(absl::StrCat(at.segment.path, ": malformed snapshot mark"));
      }
      marks_.push_back(*std::move(mark));
    } else if (record.type == RecordType::kState) {
      const std::optional<HardState> state = ParseHardState(record.data);
      if (!state) {
        return absl::DataLossError(absl::StrCat(at.segment.path, ": malformed hard state"));
      }
      commit_ = state->commit;
    }
    return absl::OkStatus();
  }

  std::vector<SnapshotRecord> marks_;
  uint64_t commit_ = 0;
};

}  // namespace

bool Wal::Exists(base::FileSystem& fs, const std::string& dir) {
  const absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (!names.ok()) return false;
  return std::any_of(names->begin(), names->end(),
                     [](const std::string& name) { return name.ends_with(".wal"); });
}

absl::StatusOr<std::unique_ptr<Wal>> Wal::Create(base::FileSystem& fs, Options options,
                                                 const std::string& wal_dir,
                                                 std::string_view metadata,
                                                 const HardState& hard_state,
                                                 absl::Span<const EntryView> entries) {
  CheckOptions(options);
  const std::string dir = base::WithoutLastSlashes(wal_dir);
  ETCDD_RETURN_IF_ERROR(CheckVacant(fs, dir));
  // Where etcd and earlier releases prepare a log.
  if (!base::IsVolume(fs, dir + ".tmp")) fs.RemoveTree(dir + ".tmp").IgnoreError();
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, dir));

  const std::string draft = base::JoinPath(dir, "first.tmp");
  const std::string path = base::JoinPath(dir, FormatSegmentName({}));
  const uint64_t free_bytes = FreeBytes(options);
  ETCDD_ASSIGN_OR_RETURN(auto file,
                         CreateSegmentFile(fs, draft, options.segment_bytes, free_bytes));
  RecordEncoder encoder(0);
  encoder.AddCrc();
  encoder.AddMetadata(metadata);
  encoder.AddSnapshot({});
  encoder.AddEntries(entries);
  if (!hard_state.empty()) encoder.AddState(hard_state);
  ETCDD_RETURN_IF_ERROR(file->WriteAt(0, encoder.Pieces()));
  if (!options.unsafe_no_fsync) ETCDD_RETURN_IF_ERROR(file->Sync());
  ETCDD_RETURN_IF_ERROR(fs.Rename(draft, path));

  std::vector<Segment> segments;
  segments.push_back({{}, path, std::move(file)});
  std::unique_ptr<Wal> wal(new Wal(fs, std::move(options), dir, std::string(metadata),
                                   std::move(segments), encoder.bytes(), encoder.crc()));
  wal->last_index_ = entries.empty() ? 0 : entries.back().index;
  wal->hard_state_ = hard_state;
  wal->NotePreallocated(PreallocatedEnd(0, wal->options_.segment_bytes, free_bytes));
  absl::Status status = fs.SyncDir(dir);
  if (status.ok()) status = wal->StartBackgroundWork();
  if (status.ok()) {
    // Last, since the note must not outlive a log that is set aside below.
    ETCDD_RETURN_IF_ERROR(wal->OpenSyncedEnd());
    return wal;
  }

  // The name is there but may not be durable: out of the way, or the next start takes it for real.
  wal.reset();
  if (absl::Status moved = fs.Rename(path, draft); !moved.ok()) {
    ETCDD_LOG(kWarn, "failed to set a half-made WAL aside", {base::LogField(moved)});
  }
  return status;
}

void IgnoreEntries(const EntryView& /*entry*/, const Place& /*place*/) {}

absl::StatusOr<Wal::Opened> Wal::Open(base::FileSystem& fs, Options options,
                                      const std::string& wal_dir, const SnapshotRecord& start,
                                      EntryVisitor visit) {
  CheckOptions(options);
  const std::string dir = base::WithoutLastSlashes(wal_dir);
  ETCDD_ASSIGN_OR_RETURN(auto segments, OpenFrom(fs, dir, start.index, SegmentAccess::kAppend));
  ETCDD_ASSIGN_OR_RETURN(Replayed replayed,
                         ReplayAndRepair(fs, options, dir, start, segments, visit));
  const uint64_t free_bytes = FreeBytes(options);
  const uint64_t preallocated =
      PreallocatedEnd(replayed.end.offset, options.segment_bytes, free_bytes);
  ETCDD_RETURN_IF_ERROR(PrepareTail(options, segments.back(), replayed.end.offset, free_bytes));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir));  // a cut may have ended before this sync

  Opened opened;
  opened.wal.reset(new Wal(fs, std::move(options), dir, replayed.summary.metadata,
                           std::move(segments), replayed.end.offset, replayed.end.crc));
  opened.wal->NotePreallocated(preallocated);
  opened.wal->last_index_ = replayed.last_index;
  opened.wal->hard_state_ = replayed.summary.hard_state;
  ETCDD_RETURN_IF_ERROR(opened.wal->OpenSyncedEnd());
  ETCDD_RETURN_IF_ERROR(opened.wal->StartBackgroundWork());
  opened.summary = std::move(replayed.summary);
  return opened;
}

absl::StatusOr<std::vector<SnapshotRecord>> ValidSnapshotRecords(base::FileSystem& fs,
                                                                 const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<Segment> segments, OpenAll(fs, dir));
  Marks marks;
  ETCDD_RETURN_IF_ERROR(marks.Read(absl::MakeSpan(segments), /*ends_log=*/true));
  return marks.TakeUpTo(marks.commit());
}

absl::StatusOr<std::vector<SnapshotRecord>> RecentSnapshotRecords(base::FileSystem& fs,
                                                                  const std::string& dir,
                                                                  size_t count) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<Segment> segments, OpenAll(fs, dir));
  std::optional<uint64_t> commit;
  std::vector<SnapshotRecord> recent;
  for (size_t i = segments.size(); recent.size() < count && i-- > 0;) {
    Marks marks;
    ETCDD_RETURN_IF_ERROR(
        marks.Read(absl::MakeSpan(&segments[i], 1), /*ends_log=*/i + 1 == segments.size()));
    if (!commit) commit = marks.commit();
    const std::vector<SnapshotRecord> valid = marks.TakeUpTo(*commit);
    recent.insert(recent.begin(), valid.begin(), valid.end());
  }
  return recent;
}

absl::StatusOr<SnapshotRecord> NewestSnapshotRecord(base::FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto recent, RecentSnapshotRecords(fs, dir, 1));
  return recent.empty() ? SnapshotRecord() : recent.back();
}

absl::StatusOr<Summary> ReadLog(base::FileSystem& fs, const std::string& dir,
                                const SnapshotRecord& start, EntryVisitor visit) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<Segment> segments,
                         OpenFrom(fs, dir, start.index, SegmentAccess::kRead));
  ETCDD_ASSIGN_OR_RETURN(Replayed replayed, ReplaySegments(segments, dir, start, visit));
  return std::move(replayed.summary);
}

absl::Status PurgeSegments(base::FileSystem& fs, const std::string& dir, size_t max_wals,
                           uint64_t kept_seq) {
  if (max_wals == 0) return absl::OkStatus();
  bool purged = false;
  ETCDD_ASSIGN_OR_RETURN(const std::vector<SegmentName> names, ListSegments(fs, dir));
  for (size_t i = 0; i + max_wals < names.size(); ++i) {
    const std::string path = base::JoinPath(dir, FormatSegmentName(names[i]));
    ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(path, base::OpenMode::kReadWrite));
    ETCDD_ASSIGN_OR_RETURN(const bool unused, file->TryLock());
    if (!unused) break;
    ETCDD_RETURN_IF_ERROR(names[i].seq < kept_seq ? fs.RemoveFile(path)
                                                  : fs.Rename(path, path + kKeptSuffix));
    ETCDD_LOG(kInfo, "purged", {{"path", path}});
    purged = true;
  }
  ETCDD_RETURN_IF_ERROR(RemoveOldCopies(fs, dir));
  return purged ? fs.SyncDir(dir) : absl::OkStatus();
}

absl::Status FreeDiskSpace(base::FileSystem& fs, Options options, const std::string& dir,
                           bool purges) {
  options.background = nullptr;
  options.disk_free_bytes = [] { return uint64_t{0}; };
  ETCDD_ASSIGN_OR_RETURN(const SnapshotRecord start, NewestSnapshotRecord(fs, dir));
  // These come first, because opening writes the tail again, which takes space if a copy shares
  // its blocks. A process that uses one has locked it.
  for (const char* name : {"0.tmp", "1.tmp"}) {
    const auto file = fs.Open(base::JoinPath(dir, name), base::OpenMode::kReadWrite);
    if (!file.ok() || !(*file)->TryLock().value_or(false)) continue;
    ETCDD_RETURN_IF_ERROR((*file)->Truncate(0));
  }
  // This checks the log, and locks the segments that a start needs.
  ETCDD_ASSIGN_OR_RETURN(const Wal::Opened opened,
                         Wal::Open(fs, std::move(options), dir, start, IgnoreEntries));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs.List(dir));
  for (const std::string& name : names) {
    if (name != "1.tmp" && !name.ends_with(".wal.broken")) continue;
    ETCDD_RETURN_IF_ERROR(fs.RemoveFile(base::JoinPath(dir, name)));
  }
  if (purges) ETCDD_RETURN_IF_ERROR(PurgeSegments(fs, dir, 1));
  return opened.wal->Close();
}

absl::Status RemoveKeptSegments(base::FileSystem& fs, const std::string& dir, uint64_t kept_seq) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs.List(dir));
  for (const std::string& name : names) {
    if (!name.ends_with(std::string(".wal") + kKeptSuffix)) continue;
    if (base::HexAt(name, 0) >= kept_seq) break;
    const absl::Status removed = fs.RemoveFile(base::JoinPath(dir, name));
    if (!absl::IsNotFound(removed)) ETCDD_RETURN_IF_ERROR(removed);  // its reader deletes it too
  }
  return absl::OkStatus();
}

}  // namespace etcdd::wal
