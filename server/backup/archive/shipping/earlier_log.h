#pragma once

// The entries that a member had applied before its start, read from the WAL's files.
//
// A start gives raft the log only from the newest snapshot on, and the archive may end long before
// that. The first Read scans the files, and notes where the entries stand; none stays in memory.
//
// Confined to the loop. No method waits for the disk.

#include <cstdint>
#include <memory>
#include <string>

#include "server/backup/archive/shipping/source.h"
#include "server/base/file_system.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/saved_entries.h"

namespace etcdd::archive {

// The pointers are borrowed. `fs` outlives the tasks of `reader`.
struct WalFiles {
  base::FileSystem* fs = nullptr;
  std::string dir;
  base::Executor* reader = nullptr;
};

class EarlierLog {
 public:
  // The last applied entry has this index and term.
  EarlierLog(WalFiles files, base::Strand* loop, uint64_t last_index, uint64_t last_term);

  // False if it is known that Read would fail.
  bool MayHave(uint64_t index) const { return lost_before_ <= index && index <= last_index_; }
  // As Source::Read. Requires: MayHave(first).
  void Read(uint64_t first, uint64_t last, uint64_t bytes_max, Source::ReadDone done);
  // Retains the entries from `first` on. If that is after the last entry, it closes the files.
  void Hold(uint64_t first);
  // The size of the retained entries. 0 until Hold was called and a Read has scanned the files.
  uint64_t held_bytes() const;

 private:
  using Places = std::unique_ptr<consensus::SavedEntries>;

  void SetPlaces(Places places, uint64_t first);

  const WalFiles files_;
  base::Strand& loop_;
  const uint64_t last_index_;
  const uint64_t last_term_;
  Places places_;
  uint64_t first_placed_ = UINT64_MAX;
  uint64_t first_held_ = UINT64_MAX;
  uint64_t lost_before_ = 0;  // only grows
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
