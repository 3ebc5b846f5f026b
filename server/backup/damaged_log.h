#pragma once

// Reads a WAL that may be damaged, file by file, and says what is wrong with each. Changes and
// locks nothing. Blocks.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "wal/types.h"

namespace etcdd::backup {

struct DamagedLog {
  struct Damage {
    std::string file;  // its name in the directory
    std::string what;
  };
  std::vector<Damage> damages;
  bool lacks_end = false;  // records that were synced are missing at the end

  std::string metadata;                         // empty: no file could be read
  wal::HardState hard_state;                    // the last one
  wal::SnapshotRecord newest;                   // the last snapshot record up to the commit index
  std::map<uint64_t, uint64_t> snapshot_terms;  // by index, of all such records above index 0
  // The index of the last visited entry, or `after` if there was none.
  uint64_t last_index = 0;
  uint64_t end_index = 0;  // of the last entry or snapshot record that could be read
  uint64_t bytes = 0;      // of the visited entries
  // The first readable entry that is unusable because earlier ones are missing; 0 if there is none.
  uint64_t first_behind_gap = 0;
};

// Calls `visit` for the entries after index `after`, in WAL order, up to the first gap. As in raft,
// an entry whose index was already visited replaces that entry and all later ones.
absl::StatusOr<DamagedLog> ReadDamagedLog(
    base::FileSystem& fs, const server::DataDir& dir, uint64_t after,
    absl::FunctionRef<absl::Status(const wal::EntryView& entry)> visit);

// Visits all that looks like an entry, also after damage, and compares no checksum. It shows what
// lost entries were about; never apply them. Holds one WAL file in memory.
void VisitUncheckedEntries(base::FileSystem& fs, const server::DataDir& dir,
                           absl::FunctionRef<void(const wal::EntryView& entry)> visit);

}  // namespace etcdd::backup
