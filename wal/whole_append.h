#pragma once

// Changes the end of a closed log in one step. Wal::Save cannot: a crash keeps a prefix of what it
// wrote, and the first entry that overwrites another one discards all behind it.

#include <string>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::wal {

// Appends `entries` and `state` as a segment of their own, durably. After a crash the log has all
// of that or nothing. FailedPrecondition: the log is open.
// Requires: `log` is what the log in `dir` says now; the entries are consecutive, leave no gap and
// overwrite nothing committed; term and commit do not go back.
absl::Status AppendWhole(base::FileSystem& fs, const std::string& dir, const Summary& log,
                         const HardState& state, absl::Span<const EntryView> entries);

}  // namespace etcdd::wal
