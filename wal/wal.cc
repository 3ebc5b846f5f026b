#include "wal/wal.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/volume.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "wal/prewriter.h"
#include "wal/record.h"
#include "wal/segment.h"
#include "wal/segment_pipeline.h"
#include "wal/synced_end.h"

namespace etcdd::wal {
namespace {

// The next segment is pre-written only when the tail is filled to 1/kPrewriteNextPart, so that an
// idle member does not write what it may never use.
constexpr uint64_t kPrewriteNextPart = 4;
constexpr uint64_t kPrewriteAheadBytes = 1 << 20;
// About so much of a segment may stay unused, because the next Save did not fit into it.
constexpr uint64_t kUnusedPart = 16;
// More than a record takes beside its data, and than the records that may follow a Save.
constexpr uint64_t kRecordOverheadBytesMax = 64;
constexpr uint64_t kTrailingBytesMax = 1024;

}  // namespace

Wal::Wal(base::FileSystem& fs, Options options, std::string dir, std::string metadata,
         std::vector<Segment> segments, uint64_t offset, uint32_t crc)
    : fs_(fs),
      options_(std::move(options)),
      dir_(std::move(dir)),
      metadata_(std::move(metadata)),
      segments_(std::move(segments)),
      position_(offset),
      encoder_(std::make_unique<RecordEncoder>(crc)) {
  ETCDD_CHECK(!segments_.empty());
}

Wal::~Wal() {
  // Whatever went wrong in the background has nobody left to hear it but the log.
  if (absl::Status status = StopBackgroundWork(); !status.ok()) {
    ETCDD_LOG(kWarn, "failed to pre-write a WAL segment", {base::LogField(status)});
  }
}

absl::Status Wal::OpenSyncedEnd() {
  if (options_.synced_end_path.empty() || options_.unsafe_no_fsync) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(synced_end_, fs_.Open(options_.synced_end_path, base::OpenMode::kCreate));
  return NoteSyncedEnd();
}

absl::Status Wal::NoteSyncedEnd() {
  if (synced_end_ == nullptr) return absl::OkStatus();
  return WriteSyncedEnd(*synced_end_, {end(), last_index_});
}

void Wal::NotePreallocated(uint64_t end) {
  preallocated_end_ = end;
  keeps_preallocation_ = base::KeepsPreallocation(*segments_.back().file, end);
}

absl::Status Wal::PreallocateRest() {
  const uint64_t bytes = options_.segment_bytes;
  if (options_.disk_free_bytes == nullptr) return absl::OkStatus();
  if (pipeline_ != nullptr) pipeline_->PreallocateRest();
  if (preallocated_end_ >= bytes) return absl::OkStatus();
  // A smaller grant moves along with the appends.
  const uint64_t end = PreallocatedEnd(position_, bytes, options_.disk_free_bytes());
  if (!IsWorthPreallocating(position_, preallocated_end_, end, bytes)) return absl::OkStatus();
  const absl::Status status = segments_.back().file->Preallocate(end);
  // A limit that the free space does not show, such as a quota, must not cost a call each Save.
  NotePreallocated(status.ok() ? end : bytes);
  keeps_preallocation_ &= status.ok();
  return absl::IsResourceExhausted(status) ? absl::OkStatus() : status;
}

Preallocation Wal::preallocation() const {
  const uint64_t bytes = options_.segment_bytes;
  if (!keeps_preallocation_ || !failed_.ok()) return {0, bytes};
  // Appends reach the next segment only through the whole tail.
  const uint64_t next = preallocated_end_ >= bytes ? pipeline_->preallocated_end() : 0;
  const uint64_t tail = preallocated_end_ - std::min(preallocated_end_, position_);
  return {tail + next - std::min(next, bytes / kUnusedPart), bytes};
}

absl::Status Wal::StartBackgroundWork() {
  const PrewriteOptions prewrite = {
      .chunk_bytes = options_.unsafe_no_fsync ? 0 : options_.prewrite_chunk_bytes,
      .pause = options_.prewrite_pause,
      .ahead_bytes = kPrewriteAheadBytes};
  pipeline_ = std::make_unique<SegmentPipeline>(
      fs_, dir_, options_.background, options_.segment_bytes, prewrite, options_.disk_free_bytes);
  pipeline_->Prepare();
  if (options_.background != nullptr && prewrite.chunk_bytes > 0 &&
      position_ < options_.segment_bytes) {
    ETCDD_ASSIGN_OR_RETURN(auto file,
                           fs_.Open(segments_.back().path, base::OpenMode::kReadWrite));
    prewriter_ = std::make_shared<Prewriter>(std::move(file), *options_.background, prewrite,
                                             position_, options_.segment_bytes);
    prewriter_->Start();
  }
  return absl::OkStatus();
}

absl::Status Wal::StopBackgroundWork() {
  pipeline_.reset();
  const std::shared_ptr<Prewriter> prewriter = std::move(prewriter_);
  return prewriter == nullptr ? absl::OkStatus() : prewriter->Stop();
}

absl::Status Wal::Poison(absl::Status status) {
  ETCDD_CHECK(!status.ok());
  if (failed_.ok()) failed_ = status;
  return status;
}

absl::Status Wal::CheckSave(const HardState& state, absl::Span<const EntryView> entries) const {
  if (!IsPlausible(state)) {
    return absl::InvalidArgumentError(absl::StrCat(dir_, ": hard state without a term"));
  }
  if (!state.empty() && (state.term < hard_state_.term || state.commit < hard_state_.commit)) {
    return absl::InvalidArgumentError(absl::StrCat(
        dir_, ": hard state goes back from term ", hard_state_.term, ", commit ",
        hard_state_.commit, " to term ", state.term, ", commit ", state.commit));
  }
  if (entries.empty()) return absl::OkStatus();
  uint64_t previous = std::min(last_index_, entries.front().index - 1);
  for (const EntryView& entry : entries) {
    if (!IsPlausible(entry)) {
      return absl::InvalidArgumentError(
          absl::StrCat(dir_, ": entry ", entry.index, " of type ", entry.type, " without content"));
    }
    if (entry.index != previous + 1) {
      return absl::InvalidArgumentError(
          absl::StrCat(dir_, ": entry ", entry.index, " does not follow entry ", previous));
    }
    previous = entry.index;
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Wal::Save(const HardState& hard_state, absl::Span<const EntryView> entries) {
  ETCDD_RETURN_IF_ERROR(failed_);
  ETCDD_RETURN_IF_ERROR(CheckSave(hard_state, entries));
  const bool save_state = !hard_state.empty() && hard_state != hard_state_;
  if (entries.empty() && !save_state) return false;

  if (absl::Status status = PreallocateRest(); !status.ok()) return Poison(std::move(status));
  bool needs_sync = !entries.empty();
  encoder_->AddEntries(entries);
  if (save_state) {
    needs_sync |= hard_state.term != hard_state_.term || hard_state.vote != hard_state_.vote;
    encoder_->AddState(hard_state);
  }
  if (absl::Status status = WriteEncoded(); !status.ok()) return Poison(std::move(status));
  if (!entries.empty()) last_index_ = entries.back().index;
  if (save_state) hard_state_ = hard_state;

  if (position_ >= options_.segment_bytes) {
    if (absl::Status status = Cut(); !status.ok()) return Poison(std::move(status));
    return false;
  }
  if (position_ >= options_.segment_bytes / kPrewriteNextPart && prewriter_ != nullptr &&
      prewriter_->pays()) {
    pipeline_->Prewrite();
  }
  return needs_sync;
}

absl::Status Wal::MakeRoom(absl::Span<const EntryView> entries) {
  ETCDD_RETURN_IF_ERROR(failed_);
  uint64_t bytes = kTrailingBytesMax;
  for (const EntryView& entry : entries) bytes += entry.data.size() + kRecordOverheadBytesMax;
  if (position_ + bytes <= options_.segment_bytes || position_ < options_.segment_bytes / 2 ||
      pipeline_->preallocated_end() < bytes) {
    return absl::OkStatus();
  }
  const absl::Status status = Cut();
  return status.ok() ? status : Poison(status);
}

Place Wal::end() const {
  return segments_.empty() ? Place() : Place{segments_.back().name, position_, encoder_->crc()};
}

absl::Status Wal::WriteEncoded() {
  const uint64_t bytes = encoder_->bytes();
  ETCDD_CHECK(failed_.ok());
  ETCDD_CHECK(position_ % 8 == 0);
  if (prewriter_ != nullptr) ETCDD_RETURN_IF_ERROR(prewriter_->Claim(position_ + bytes));
  ETCDD_RETURN_IF_ERROR(segments_.back().file->WriteAt(position_, encoder_->Pieces()));
  encoder_->Clear();
  position_ += bytes;
  if (options_.on_write_bytes) options_.on_write_bytes(bytes);
  return absl::OkStatus();
}

absl::Status Wal::Sync() {
  ETCDD_RETURN_IF_ERROR(failed_);
  absl::Status status = SyncFile(*segments_.back().file);
  if (status.ok()) status = NoteSyncedEnd();
  if (prewriter_ != nullptr) prewriter_->NoteSync();
  return status.ok() ? status : Poison(std::move(status));
}

absl::Status Wal::SyncFile(base::File& file) {
  if (options_.unsafe_no_fsync) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(ETCDD_FAILPOINT_STATUS(walBeforeSync));
  const absl::Duration begin = options_.clock->Monotonic();
  ETCDD_RETURN_IF_ERROR(file.Sync());
  const absl::Duration took = options_.clock->Monotonic() - begin;
  if (took > options_.slow_sync) {
    ETCDD_LOG(kWarn, "slow fdatasync",
              {{"took", base::LogDuration(took)},
               {"expected-duration", base::LogDuration(options_.slow_sync)}});
  }
  if (options_.on_sync) options_.on_sync(took);
  ETCDD_FAILPOINT(walAfterSync);
  return absl::OkStatus();
}

absl::Status Wal::SaveSnapshot(const SnapshotRecord& record) {
  ETCDD_RETURN_IF_ERROR(failed_);
  if (record.index == 0 || record.term == 0 || record.conf_state.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(dir_, ": snapshot mark ", record.index, " without index, term or conf state"));
  }
  encoder_->AddSnapshot(record);
  if (absl::Status status = WriteEncoded(); !status.ok()) return Poison(std::move(status));
  last_index_ = std::max(last_index_, record.index);
  return Sync();
}

absl::Status Wal::Cut() {
  ETCDD_CHECK(encoder_->bytes() == 0);
  if (prewriter_ != nullptr) ETCDD_RETURN_IF_ERROR(prewriter_->Stop());
  const bool zeros_pay = prewriter_ == nullptr || prewriter_->pays();
  prewriter_.reset();
  // Without its unused space the old segment ends where its data ends.
  ETCDD_RETURN_IF_ERROR(segments_.back().file->Truncate(position_));
  ETCDD_RETURN_IF_ERROR(SyncFile(*segments_.back().file));

  ETCDD_ASSIGN_OR_RETURN(SegmentPipeline::Prepared next, pipeline_->Take());
  encoder_->AddCrc();
  encoder_->AddMetadata(metadata_);
  if (!hard_state_.empty()) encoder_->AddState(hard_state_);
  const uint64_t header_bytes = encoder_->bytes();
  if (next.prewriter != nullptr) ETCDD_RETURN_IF_ERROR(next.prewriter->Claim(header_bytes));
  ETCDD_RETURN_IF_ERROR(next.file->WriteAt(0, encoder_->Pieces()));
  encoder_->Clear();
  if (options_.on_write_bytes) options_.on_write_bytes(header_bytes);
  // Whole and durable before it gets a name that readers look at.
  ETCDD_RETURN_IF_ERROR(SyncFile(*next.file));

  Segment segment;
  segment.name = {segments_.back().name.seq + 1, last_index_ + 1};
  segment.path = base::JoinPath(dir_, FormatSegmentName(segment.name));
  segment.file = std::move(next.file);
  ETCDD_RETURN_IF_ERROR(fs_.Rename(next.path, segment.path));
  ETCDD_RETURN_IF_ERROR(fs_.SyncDir(dir_));
  ETCDD_LOG(kInfo, "created a new WAL segment", {{"path", segment.path}});

  segments_.push_back(std::move(segment));
  position_ = header_bytes;
  NotePreallocated(next.preallocated_end);
  prewriter_ = std::move(next.prewriter);
  if (prewriter_ != nullptr) prewriter_->Start(zeros_pay);
  pipeline_->Prepare();
  return NoteSyncedEnd();
}

absl::Status Wal::ReleaseTo(uint64_t index) {
  ETCDD_RETURN_IF_ERROR(failed_);
  const auto beyond = std::find_if(segments_.begin(), segments_.end(), [index](const Segment& s) {
    return s.name.index >= index;
  });
  // Keep the one before the first that begins at or behind `index`; it may hold `index` itself.
  if (beyond == segments_.begin()) return absl::OkStatus();
  segments_.erase(segments_.begin(), std::prev(beyond));
  return absl::OkStatus();
}

absl::Status Wal::Close() {
  if (closed_) return absl::OkStatus();
  closed_ = true;
  const absl::Status stopped = StopBackgroundWork();
  absl::Status result = failed_;
  if (result.ok()) result = stopped;
  if (result.ok()) result = SyncFile(*segments_.back().file);
  segments_.clear();
  if (failed_.ok()) failed_ = absl::FailedPreconditionError(absl::StrCat(dir_, ": WAL is closed"));
  return result;
}

}  // namespace etcdd::wal
