#pragma once

// Reads and writes member/snap/etcdd.revisions, which says that the cluster may use revisions that
// clients have seen. Whatever begins such a history writes it. The member then logs it once, and
// tells `doctor` for a day: it cannot see whether the clients were restarted. Releases up to 1.4
// ignore the file.
//
// Blocks.

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/membership/revision_reuse.h"

namespace etcdd::server {

struct ReuseNote {
  membership::RevisionReuse reuse = membership::RevisionReuse::kNone;
  absl::Time started_at = absl::UnixEpoch();  // the first start on this history; the epoch: none

  // The sentences for `doctor`, while they are due. Does not block.
  std::optional<std::string> TextAt(absl::Time now) const;
};

// Says why revisions may repeat, and what to do. It lacks the first capital and the last full stop.
// Requires: `reuse` is not kNone.
std::string ReuseText(membership::RevisionReuse reuse);

// Durable. With kNone it keeps the note of an earlier history, whose clients may still run.
absl::Status NoteRevisionReuse(base::FileSystem& fs, const DataDir& dir,
                               membership::RevisionReuse reuse);
// A file that is missing or corrupt gives kNone.
ReuseNote ReadReuseNote(base::FileSystem& fs, const DataDir& dir);
// For a member's start. The first one after NoteRevisionReuse logs the note, and records its time.
ReuseNote AnnounceRevisionReuse(base::FileSystem& fs, const DataDir& dir, absl::Time now);

}  // namespace etcdd::server
