#include "mvcc/index/index_journal.h"

#include <algorithm>
#include <utility>

#include "mvcc/record.h"
#include "server/base/check.h"

namespace etcdd::mvcc {

void IndexJournal::Reset(IndexedState state) {
  *this = IndexJournal();
  stale_ = std::move(state.stale);
  // The head leaves first, so that no start takes new records for those of its journal.
  std::partition(stale_.begin(), stale_.end(),
                 [](const std::string& name) { return name != kIndexHeadName; });
  if (!state.complete) return;
  gathers_ = complete_ = true;
  head_ = std::move(state.head);
  journal_ = std::move(state.journal);
  journal_end_ = journal_.empty() ? head_.base_revision : journal_.back();
  changes_ = state.changes;
  journal_bytes_ = state.journal_bytes;
  if (state.gathered.empty()) return;
  BeginJournal(journal_end_, &gathered_);
  gathered_.append(state.gathered);
}

void IndexJournal::Append(std::string_view record, const KeyRevision& revision) {
  if (gathered_.empty()) BeginJournal(journal_end_, &gathered_);
  AppendChange(SplitValue(record), revision, &gathered_);
  unread_bytes_ += record.size();
  ++changes_;
}

size_t IndexJournal::Postpone(uint64_t changes) {
  if (!gathers_) return 0;
  if (gathered_.empty()) BeginJournal(journal_end_, &gathered_);
  postponed_ = true;
  changes_ += changes;
  return gathered_.size();
}

std::string IndexJournal::TakeRecord(int64_t last, Batch* batch) {
  if (!std::exchange(postponed_, false)) return {};
  journal_bytes_ += gathered_.size();
  std::string record = std::move(gathered_);
  EndRecord(last, batch);
  return record;
}

void IndexJournal::EndRecord(int64_t last, Batch* batch) {
  ETCDD_CHECK(last > journal_end_);
  // The stored head may still name a version that has no such records.
  if (complete_ && !head_.has_sizes) batch->Put(Bucket::kIndex, kIndexHeadName, head_.Encode());
  journal_.push_back(last);
  journal_end_ = last;
  gathered_.clear();
  unread_bytes_ = 0;
}

void IndexJournal::Cut(int64_t last, Batch* batch) {
  ETCDD_CHECK(!postponed_);
  if (!gathered_.empty()) {
    SealIndexRecord(&gathered_);
    journal_bytes_ += gathered_.size();
    batch->Put(Bucket::kIndex, IndexJournalName(last), gathered_);
    EndRecord(last, batch);
  }
  DeleteStale(kStalePerBatch, batch);
}

void IndexJournal::DeleteStale(size_t count_max, Batch* batch) {
  for (size_t left = std::min(stale_.size(), count_max); left > 0; --left) {
    batch->Delete(Bucket::kIndex, stale_.back());
    stale_.pop_back();
  }
}

void IndexJournal::OnCompaction(int64_t last, int64_t compact_revision, Batch* batch) {
  if (!complete_) return;
  Cut(last, batch);
  head_.compact_revision = compact_revision;
  batch->Put(Bucket::kIndex, kIndexHeadName, head_.Encode());
}

void IndexJournal::BeginBase(int64_t last) {
  base_begin_ = last;
  base_begin_changes_ = changes_;
  journal_bytes_ = 0;
  if (gathers_) return;
  gathers_ = true;
  journal_end_ = last;
}

// The base becomes stale, and so does the journal up to `journal_end`.
void IndexJournal::RetireRecords(int64_t journal_end) {
  for (uint64_t number = 0; complete_ && number < head_.base_records; ++number) {
    stale_.push_back(IndexBaseName(head_.base_revision, number));
  }
  while (!journal_.empty() && journal_.front() <= journal_end) {
    stale_.push_back(IndexJournalName(journal_.front()));
    journal_.pop_front();
  }
}

void IndexJournal::Drop() {
  RetireRecords(INT64_MAX);
  IndexedState none;
  none.stale = std::move(stale_);
  none.stale.emplace_back(kIndexHeadName);
  Reset(std::move(none));
}

void IndexJournal::EndBase(int64_t last, uint64_t records, uint64_t keys, int64_t compact_revision,
                           std::vector<KeyRevision> orphans, Batch* batch) {
  ETCDD_CHECK(base_begin_ > 0);
  RetireRecords(base_begin_);
  changes_ -= base_begin_changes_;
  head_ = {.base_revision = std::exchange(base_begin_, 0),
           .base_records = records,
           .base_keys = keys,
           .compact_revision = compact_revision,
           .orphans = std::move(orphans)};
  complete_ = true;
  OnCompaction(last, compact_revision, batch);
}

}  // namespace etcdd::mvcc
