#pragma once

// Decides when a hinted range is compacted. A view that is older than the hint keeps the deleted
// records, so the range is compacted again when the last such view has gone. RocksDB is asked for
// its oldest view: views know nothing of this, and cost no more. Private to this folder.
//
// Thread-safe.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/backend/backend.h"
#include "mvcc/backend/rocks_compaction.h"
#include "rocksdb/db.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class RocksHints {
 public:
  // As RemoveGarbage; runs on a thread of this object. After ResourceExhausted it is tried again.
  using Compact = std::function<absl::Status(const Cleanup& cleanup)>;
  // `db` outlives this. The destructor drops what still waits for a view.
  RocksHints(rocksdb::DB* db, Compact compact);

  // As Backend::CompactHint and WhenCompacted. An empty `end` stands for the other buckets.
  void Add(std::string_view end, uint64_t size_goal_bytes);
  void WhenCompacted(Backend::Compacted done);

 private:
  struct Hint {
    std::string end;
    uint64_t sequence = 0;  // views below it keep the records
    bool compacted = false;
  };
  struct Waiter {
    uint64_t sequence = 0;
    Backend::Compacted done;
  };

  void RunSoon();
  void Run();

  rocksdb::DB* const db_;
  const Compact compact_;
  // Confined to the strand.
  std::vector<Hint> hints_;
  std::vector<Waiter> waiters_;
  uint64_t size_goal_bytes_ = UINT64_MAX;
  bool runs_soon_ = false;
  base::TimerId retry_ = 0;
  // It ends before the members above. Its last tasks reach it through `strand_`.
  const std::unique_ptr<base::Strand> owned_strand_;
  base::Strand* const strand_;
};

}  // namespace etcdd::mvcc
