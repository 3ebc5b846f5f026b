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

#include "rocksdb/db.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class RocksHints {
 public:
  // As CompactKeys; runs on a thread of this object.
  using Compact = std::function<void(std::string_view end, bool thorough, bool again)>;
  // `db` outlives this. The destructor drops what still waits for a view.
  RocksHints(rocksdb::DB* db, Compact compact);

  // As Backend::CompactHint and WhenCompacted.
  void Add(std::string_view end);
  void WhenCompacted(base::Task done);

 private:
  struct Hint {
    std::string end;
    uint64_t sequence = 0;  // views below it keep the records
    bool compacted = false;
  };
  struct Waiter {
    uint64_t sequence = 0;
    base::Task done;
  };

  void RunSoon();
  void Run();

  rocksdb::DB* const db_;
  const Compact compact_;
  // Confined to the strand.
  std::vector<Hint> hints_;
  std::vector<Waiter> waiters_;
  bool runs_soon_ = false;
  // It ends before the members above. Its last tasks reach it through `strand_`.
  const std::unique_ptr<base::Strand> owned_strand_;
  base::Strand* const strand_;
};

}  // namespace etcdd::mvcc
