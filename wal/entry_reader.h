#pragma once

// Entries read back from a log that is in use, for whoever does not want to keep them in memory.
//
//   const Place place = wal->end();
//   ... wal->Save(state, entries), wal->Sync() ...
//   ReadEntries(*file, path, place, [&](Entry entry) { ...; return more; });

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::wal {

// Hands the entries behind `from` to `visit`, in the order in which they were saved, until it
// returns false. Reads at most 1 MiB at a time. `file` is the place's segment, opened on its own;
// it may have been deleted since.
// DataLoss, with file and offset: damage, or the segment ends before `visit` has enough. So do not
// ask for more than is known to be saved.
absl::Status ReadEntries(base::File& file, const std::string& path, const Place& from,
                         absl::FunctionRef<bool(const EntryView&)> visit);

}  // namespace etcdd::wal
