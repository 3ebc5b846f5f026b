#include "server/backup/archive/shipping/earlier_log.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/consensus/limits.h"
#include "wal/record.h"
#include "wal/replay.h"

namespace etcdd::archive {
namespace {

using consensus::SavedEntries;

// Notes where the entries stand that lead to the last applied one without a break. It reads no
// further, since the member is writing there.
absl::StatusOr<std::unique_ptr<SavedEntries>> Scan(const WalFiles& files, uint64_t first,
                                                   uint64_t last_index, uint64_t last_term) {
  ETCDD_ASSIGN_OR_RETURN(auto names, wal::ListSegments(*files.fs, files.dir));
  ETCDD_ASSIGN_OR_RETURN(names, wal::SelectSegments(files.dir, std::move(names), first));
  ETCDD_ASSIGN_OR_RETURN(auto segments,
                         wal::OpenSegments(*files.fs, files.dir, names, wal::SegmentAccess::kRead));
  auto places =
      std::make_unique<SavedEntries>(*files.fs, files.dir, consensus::LogLimits().piece_bytes);
  std::map<uint64_t, uint64_t> terms;  // by the first entry of each; empty: no entry counts
  uint64_t next = 0;
  const auto visit = [&](const wal::Record& record, const wal::RecordPlace& at) {
    bool is_last = false;
    if (record.type == wal::RecordType::kEntry) {
      const auto entry = wal::ParseEntry(record.data);
      if (!entry) return absl::DataLossError(absl::StrCat(at.segment.path, ": malformed entry"));
      terms.erase(entry->index > next ? terms.begin() : terms.lower_bound(entry->index),
                  terms.end());
      if (terms.empty() || terms.rbegin()->second != entry->term) terms[entry->index] = entry->term;
      next = entry->index + 1;
      places->Add({at.segment.name, at.offset, at.crc}, nullptr, entry->index, entry->index,
                  entry->data.size());
      is_last = entry->index == last_index && entry->term == last_term;
    } else if (record.type == wal::RecordType::kSnapshot) {
      const wal::SnapshotRecord mark =
          wal::ParseSnapshot(record.data).value_or(wal::SnapshotRecord());
      // A snapshot from the leader has replaced the log, whose entries may never have committed.
      const auto later = terms.upper_bound(mark.index);
      if (later != terms.begin() && (mark.index >= next || std::prev(later)->second != mark.term)) {
        terms.clear();
      }
      is_last = mark.index == last_index && mark.term == last_term;
    }
    return is_last ? absl::CancelledError() : absl::OkStatus();
  };
  const absl::Status ended =
      wal::ScanSegments(absl::MakeSpan(segments), /*ends_log=*/true, visit).status();
  if (!absl::IsCancelled(ended)) ETCDD_RETURN_IF_ERROR(ended);
  if (ended.ok() || terms.empty() || terms.begin()->first > first) {
    return absl::NotFoundError("the log has a break");
  }
  return places;
}

}  // namespace

EarlierLog::EarlierLog(WalFiles files, base::Strand* loop, uint64_t last_index, uint64_t last_term)
    : files_(std::move(files)), loop_(*loop), last_index_(last_index), last_term_(last_term) {}

void EarlierLog::Read(uint64_t first, uint64_t last, uint64_t bytes_max, Source::ReadDone done) {
  const auto lost = [this, first](const absl::Status& why) {
    lost_before_ = std::max(lost_before_, first + 1);
    if (!absl::IsNotFound(why)) {
      ETCDD_LOG(kWarn, "failed to read the WAL for the backup, which may get a gap; check the disk",
                {{"first-index", first}, base::LogField(why)});
    }
    return absl::OutOfRangeError(absl::StrCat("this member's log has entry ", first, " no more"));
  };
  if (first >= first_placed_) {
    const auto reading = places_->Locate(first, std::min(last, last_index_) + 1, bytes_max);
    return base::Offload(
        files_.reader, [reading] { return reading.Run(); }, &loop_,
        lifetime_.Guard([lost, done = std::move(done)](auto entries) mutable {
          entries.ok() ? done(std::move(entries)) : done(lost(entries.status()));
        }));
  }
  base::Offload(
      files_.reader,
      [files = files_, first, index = last_index_, term = last_term_] {
        return Scan(files, first, index, term);
      },
      &loop_,
      lifetime_.Guard([=, this, done = std::move(done)](absl::StatusOr<Places> places) mutable {
        if (!places.ok()) return done(lost(places.status()));
        SetPlaces(*std::move(places), first);
        Read(first, last, bytes_max, std::move(done));
      }));
}

void EarlierLog::Hold(uint64_t first) {
  first_held_ = first;
  if (first <= last_index_) return;
  lost_before_ = last_index_ + 1;
  SetPlaces(nullptr, UINT64_MAX);
}

uint64_t EarlierLog::held_bytes() const {
  return places_ == nullptr ? 0 : places_->BytesBetween(first_held_, last_index_ + 1);
}

void EarlierLog::SetPlaces(Places places, uint64_t first) {
  // Closing a purged file waits for the disk.
  if (places_ != nullptr) files_.reader->Post([closed = std::move(places_)] {});
  places_ = std::move(places);
  first_placed_ = first;
}

}  // namespace etcdd::archive
