#pragma once

// Gives a backend the stored index that releases before version 2 of its format would have left.

#include <memory>
#include <string>

#include "gtest/gtest.h"
#include "mvcc/backend/backend.h"
#include "mvcc/index/index_load.h"
#include "mvcc/index/index_records.h"
#include "mvcc/index/tree_index.h"
#include "mvcc/store/store.h"
#include "server/base/coding.h"

namespace etcdd::mvcc {

// Requires: no compaction is unfinished, and the store is opened anew afterwards.
inline void WriteIndexWithoutSizes(Backend& backend, int64_t revision, int64_t compact_revision) {
  const std::unique_ptr<TreeIndex> index = IndexOf(*backend.NewView()).value();
  std::string keys;
  TreeIndex::Path path;
  for (bool valid = index->Seek({}, &path); valid; valid = index->Next(&path)) {
    const KeySlot& slot = path.slot();
    const SplitRecord split = SplitValue(slot.record());
    const size_t revisions = slot.has_history() ? slot.revision_count() : 0;
    base::AppendVarint(
        revisions << 2 | (split.after.empty() ? 0U : 2U) | (split.value_bytes == 0 ? 1U : 0U),
        &keys);
    base::AppendVarint(split.before.size() + split.after.size(), &keys);
    keys.append(split.before).append(split.after);
    for (size_t i = 0; i < revisions; ++i) {
      const KeyRevision each = slot.revision_at(i);
      base::AppendVarint(static_cast<uint64_t>(each.revision.main), &keys);
      base::AppendVarint(static_cast<uint64_t>(each.revision.sub) << 1 | (each.tombstone ? 1U : 0U),
                         &keys);
    }
  }
  SealIndexRecord(&keys);
  std::string head;
  const int64_t version = 1;
  const int64_t records = 1;
  const int64_t orphans = 0;
  for (const int64_t number : {version, revision, records, static_cast<int64_t>(index->size()),
                               compact_revision + 1, orphans}) {
    base::AppendVarint(static_cast<uint64_t>(number), &head);
  }
  SealIndexRecord(&head);
  const std::unique_ptr<Batch> batch = backend.NewBatch();
  const auto names = IndexRecordNames(*backend.NewView());
  for (const std::string& name : names.value()) batch->Delete(Bucket::kIndex, name);
  batch->Put(Bucket::kIndex, IndexBaseName(revision, 0), keys);
  batch->Put(Bucket::kIndex, kIndexHeadName, head);
  ASSERT_TRUE(backend.Write(*batch).ok());
}

}  // namespace etcdd::mvcc
