#include "mvcc/store/index_writer.h"

#include "mvcc/index/index_records.h"
#include "mvcc/store/store_state.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

constexpr uint32_t kSliceKeysMax = 1000;
constexpr int kRecordsPerStep = 4;

}  // namespace

IndexWriter::IndexWriter(StoreState* state, int64_t revision)
    : state_(state), revision_(revision) {}

IndexWriter::~IndexWriter() {
  absl::MutexLock lock(&state_->mu_);
  state_->index_is_written_ = false;
}

bool IndexWriter::AppendSlice(std::string* record) {
  absl::ReaderMutexLock lock(&state_->mu_);
  // A tombstone may not have its true sub revision yet.
  if (!state_->deferred_deletes_.empty()) return false;
  const TreeIndex& index = *state_->index_;
  TreeIndex::Path path;
  bool valid = index.Seek(next_key_, &path);
  const size_t record_bytes = state_->options_.index_record_bytes;
  for (uint32_t left = kSliceKeysMax; valid && left > 0 && record->size() < record_bytes;
       --left, valid = index.Next(&path)) {
    path.PrefetchAhead();
    AppendKey(path.slot(), record);
    ++keys_;
  }
  if (valid) next_key_ = path.slot().key();
  walked_ = !valid;
  return valid;
}

bool IndexWriter::Step(Batch* batch) {
  ETCDD_CHECK(!walked_);
  const size_t record_bytes = state_->options_.index_record_bytes;
  std::string record;
  record.reserve(record_bytes + record_bytes / 8);
  for (int i = 0; i < kRecordsPerStep && !walked_; ++i) {
    record.clear();
    for (bool more = true; more && record.size() < record_bytes;) more = AppendSlice(&record);
    if (record.empty()) break;
    SealIndexRecord(&record);
    batch->Put(Bucket::kIndex, IndexBaseName(revision_, records_++), record);
  }
  return !walked_;
}

void IndexWriter::Finish(Batch* batch) {
  ETCDD_CHECK(walked_);
  std::vector<KeyRevision> orphans;
  {
    absl::ReaderMutexLock lock(&state_->mu_);
    orphans = state_->orphans_;
  }
  state_->journal_.EndBase(state_->latest_, records_, keys_, state_->latest_compact_,
                           std::move(orphans), batch);
}

}  // namespace etcdd::mvcc
