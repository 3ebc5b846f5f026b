#include "server/consensus/log_storage.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "server/base/check.h"
#include "server/base/crc32c.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::consensus {
namespace {

// First the sizes, then the copies: looking at a payload waits for memory, and between the counted
// references of copies each wait would stand alone.
template <typename Entries>
void CopyEntries(const Entries& from, uint64_t low, uint64_t high, uint64_t bytes_max,
                 std::vector<raft::Entry>* to) {
  const auto first = from.begin() + static_cast<std::ptrdiff_t>(low - from.front().index);
  uint64_t bytes = 0;
  std::ptrdiff_t count = 0;
  for (const auto limit = static_cast<std::ptrdiff_t>(high - low); count < limit; ++count) {
    bytes += raft::EncodedSize(first[count]);
    if (count > 0 && bytes > bytes_max) break;
  }
  to->insert(to->end(), first, first + count);
}

}  // namespace

absl::StatusOr<raft::Storage::InitialState> LogStorage::GetInitialState() const {
  return InitialState{hard_state_, snapshot_->conf_state};
}

void LogStorage::ReadInBackground(base::Executor* reader, base::Strand* strand,
                                  std::function<void()> on_read) {
  reader_ = reader;
  strand_ = strand;
  on_read_ = std::move(on_read);
}

absl::Status LogStorage::Entries(uint64_t low, uint64_t high, uint64_t bytes_max,
                                 std::vector<raft::Entry>* entries) const {
  ETCDD_CHECK(low < high);
  if (low < FirstIndex()) return raft::CompactedError();
  if (high > last_ + 1) return raft::UnavailableError();
  const uint64_t in_memory = memory_first();
  if (low < in_memory) return EntriesFromFiles(low, std::min(high, in_memory), bytes_max, entries);
  CopyEntries(tail_, low, high, bytes_max, entries);
  return absl::OkStatus();
}

absl::Status LogStorage::EntriesFromFiles(uint64_t low, uint64_t high, uint64_t bytes_max,
                                          std::vector<raft::Entry>* entries) const {
  if (!just_read_.empty() && just_read_.front().index <= low && low <= just_read_.back().index) {
    CopyEntries(just_read_, low, std::min(high, just_read_.back().index + 1), bytes_max, entries);
    return absl::OkStatus();
  }
  if (reader_ != nullptr) {
    if (being_read_.insert(low).second) StartReading(saved_.Locate(low, high, bytes_max));
    return raft::EntriesPendingError();
  }
  const Read read = saved_.Locate(low, high, bytes_max).Run();
  if (!read.ok()) {
    GiveUpFiles(low, read.status());
    return raft::CompactedError();
  }
  entries->insert(entries->end(), read->begin(), read->end());
  return absl::OkStatus();
}

void LogStorage::StartReading(SavedEntries::Reading reading) const {
  reader_->Post([this, alive = lifetime_.token(), cuts = cuts_, reading = std::move(reading)] {
    strand_->Post([this, alive, cuts, low = reading.low, read = reading.Run()]() mutable {
      if (alive) OnRead(low, cuts, std::move(read));
    });
  });
}

void LogStorage::OnRead(uint64_t low, uint64_t cuts, Read read) const {
  being_read_.erase(low);
  if (cuts == cuts_ && read.ok()) {
    just_read_ = *std::move(read);
  } else if (cuts == cuts_ && low >= FirstIndex()) {
    GiveUpFiles(low, read.status());
  }
  on_read_();
  just_read_ = std::vector<raft::Entry>();
}

void LogStorage::GiveUpFiles(uint64_t low, const absl::Status& error) const {
  ETCDD_LOG(kError,
            "failed to read entries back from the WAL; members that lag behind get a snapshot "
            "instead. Check the disk: a restart of this member needs its WAL",
            {{"first-index", low}, base::LogField(error)});
  unreadable_before_ = memory_first();
  read_error_ = error;
}

absl::StatusOr<uint64_t> LogStorage::Term(uint64_t index) const {
  if (index + 1 < FirstIndex()) return raft::CompactedError();
  if (index > last_) return raft::UnavailableError();
  if (index >= terms_.back().first) return terms_.back().term;
  const auto next = std::upper_bound(terms_.begin(), terms_.end(), index,
                                     [](uint64_t i, const TermRun& run) { return i < run.first; });
  ETCDD_CHECK(next != terms_.begin());
  return std::prev(next)->term;
}

absl::StatusOr<std::shared_ptr<const raft::Snapshot>> LogStorage::GetSnapshot() const {
  if (snapshot_->index + 1 >= FirstIndex()) return snapshot_;
  raft::Snapshot snapshot = *snapshot_;
  snapshot.index = FirstIndex() - 1;
  ETCDD_ASSIGN_OR_RETURN(snapshot.term, Term(snapshot.index));
  return std::make_shared<const raft::Snapshot>(std::move(snapshot));
}

void LogStorage::SetConfState(const raft::ConfState& conf_state) {
  raft::Snapshot snapshot = *snapshot_;
  snapshot.conf_state = conf_state;
  snapshot_ = std::make_shared<const raft::Snapshot>(std::move(snapshot));
}

// Only requests get a checksum: each founder writes the first changes of membership by itself.
void LogStorage::AddTerm(uint64_t index, uint64_t term, raft::EntryType type,
                         std::string_view data) {
  if (terms_.back().term != term) terms_.push_back({index, term});
  EntrySample& request = terms_.back().first_request;
  if (request.index != 0 || type != raft::EntryType::kNormal || data.empty()) return;
  request = {index, term, base::Crc32c(0, data)};
}

std::vector<EntrySample> LogStorage::SampleTerms(uint64_t last, size_t terms_max) const {
  std::vector<EntrySample> samples;
  for (auto run = terms_.rbegin(); run != terms_.rend() && terms_max > 0; ++run) {
    if (run->first > last || run->term == 0) continue;
    const EntrySample& request = run->first_request;
    if (last != request.index && last != run->first) samples.push_back({last, run->term});
    if (request.index != 0 && request.index <= last) samples.push_back(request);
    if (run->first != request.index) samples.push_back({run->first, run->term});
    last = run->first - 1;
    --terms_max;
  }
  std::ranges::reverse(samples);
  return samples;
}

void LogStorage::AddSaved(const wal::EntryView& entry, const wal::Place& place) {
  ETCDD_CHECK(first_ <= entry.index && entry.index <= last_ + 1);
  if (entry.index <= last_) CutBehind(entry.index - 1);
  last_ = entry.index;
  AddTerm(entry.index, entry.term, static_cast<raft::EntryType>(entry.type), entry.data);
  saved_.Add(place, /*segment=*/nullptr, entry.index, entry.index, entry.data.size());
}

void LogStorage::CutBehind(uint64_t index) {
  ETCDD_CHECK(index + 1 >= first_);
  if (index >= last_) return;
  for (; last_ > index && !tail_.empty(); --last_) {
    tail_bytes_ -= tail_.back().data.size();
    tail_.pop_back();
  }
  last_ = index;
  while (terms_.back().first > index) terms_.pop_back();
  if (terms_.back().first_request.index > index) terms_.back().first_request = {};
  saved_.CutBehind(index);
  ++cuts_;
  unreadable_before_ = std::min(unreadable_before_, index + 1);
}

void LogStorage::Append(absl::Span<const raft::Entry> entries, const wal::Place& place,
                        SavedEntries::Segment segment) {
  if (entries.empty()) return;
  const uint64_t first = entries.front().index;
  ETCDD_CHECK(first_ <= first && first <= last_ + 1);
  if (first <= last_) CutBehind(first - 1);
  uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) {
    ETCDD_CHECK(entry.index == last_ + 1);
    AddTerm(entry.index, entry.term, entry.type, entry.data.view());
    bytes += entry.data.size();
    tail_.push_back(entry);
    ++last_;
  }
  tail_bytes_ += bytes;
  saved_.Add(place, std::move(segment), first, last_, bytes);
}

void LogStorage::Shrink(uint64_t applied) {
  while (tail_bytes_ > limits_.memory_bytes &&
         (tail_.front().index <= applied || tail_bytes_ > 2 * limits_.memory_bytes)) {
    ShrinkTo(tail_.front().index + 1);
  }
}

void LogStorage::ShrinkTo(uint64_t first) {
  while (!tail_.empty() && tail_.front().index < first) {
    tail_bytes_ -= tail_.front().data.size();
    tail_.pop_front();
  }
}

absl::Status LogStorage::ApplySnapshot(std::shared_ptr<const raft::Snapshot> snapshot) {
  if (snapshot_->index != 0 && snapshot->index <= snapshot_->index) {
    return raft::SnapshotOutOfDateError();
  }
  snapshot_ = std::move(snapshot);
  last_ = snapshot_->index;
  first_ = last_ + 1;
  terms_ = {{last_, snapshot_->term}};
  saved_.Clear();
  tail_.clear();
  tail_bytes_ = 0;
  return absl::OkStatus();
}

absl::Status LogStorage::CreateSnapshot(uint64_t index, const raft::ConfState& conf_state) {
  if (index <= snapshot_->index) return raft::SnapshotOutOfDateError();
  raft::Snapshot snapshot;
  snapshot.index = index;
  snapshot.conf_state = conf_state;
  ETCDD_ASSIGN_OR_RETURN(snapshot.term, Term(index));
  snapshot_ = std::make_shared<const raft::Snapshot>(std::move(snapshot));
  return absl::OkStatus();
}

absl::Status LogStorage::Compact(uint64_t index) {
  if (index < FirstIndex()) return raft::CompactedError();
  if (index > last_) return raft::UnavailableError();
  first_ = index + 1;
  ShrinkTo(first_);
  saved_.DropBefore(first_);
  while (terms_.size() > 1 && terms_[1].first <= index) terms_.pop_front();
  return absl::OkStatus();
}

}  // namespace etcdd::consensus
