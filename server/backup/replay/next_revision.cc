#include "server/backup/replay/next_revision.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/store/record_facts.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/set_aside.h"
#include "server/membership/data_order.h"

namespace etcdd::replay {
namespace {

// The result is a multiple of this, more than one step above all sources. The margin covers writes
// that no source shows. The rounding gives members the same result from slightly different sources.
constexpr int64_t kRaiseStep = 1'000'000'000;

absl::StatusOr<int64_t> StoredRevision(const ReplayOptions& place, const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto database, server::CurrentBackendDir(*place.fs, dir.SnapDir()));
  if (!database.exists || place.fs->Exists(server::RestoredMarkPath(dir))) return 0;
  if (place.open_backend) {
    ETCDD_ASSIGN_OR_RETURN(const auto backend, place.open_backend(database.path, {}));
    return mvcc::LastRevision(*backend->NewView());
  }
  ETCDD_ASSIGN_OR_RETURN(const auto readable, mvcc::Rescue::Open(database.path));
  return mvcc::LastRevision(*readable);
}

int64_t RevisionSeenBy(const ReplayOptions& place, const server::DataDir& dir) {
  const int64_t stored = StoredRevision(place, dir).value_or(0);
  const auto note = server::ReadDamageNote(*place.fs, dir).value_or(std::nullopt);
  if (!note.has_value() || !note->removed) return stored;
  // A failover has removed the member. It has bumped by one step, unless the note knows better.
  return note->newer_revision != 0 ? std::max(stored, note->newer_revision) : stored + kRaiseStep;
}

}  // namespace

int64_t HighestRevisionOnDisk(const ReplayOptions& place, const server::DataDir& dir) {
  int64_t highest = RevisionSeenBy(place, dir);
  for (const std::string& path : server::SetAsideDirs(*place.fs, dir)) {
    highest = std::max(highest, RevisionSeenBy(place, server::FindDataDir(*place.fs, path)));
  }
  return highest;
}

absl::StatusOr<int64_t> ChooseRevision(const RevisionSources& sources,
                                       std::optional<int64_t> given) {
  if (given.has_value() && *given <= sources.restored) {
    return absl::InvalidArgumentError(
        absl::StrCat("--raise-to must be above the restored revision, ", sources.restored));
  }
  if (given > sources.on_disk) return *given;
  const int64_t highest =
      std::max({sources.restored, sources.on_disk, sources.archived, sources.running});
  const auto next = membership::NextRevision(0, kRaiseStep, highest, /*margin=*/kRaiseStep);
  if (!next.has_value()) {
    return absl::FailedPreconditionError(
        absl::StrCat("revision ", highest, " is too high to be raised; use --keep-revision"));
  }
  if (!given.has_value()) return *next;
  return absl::InvalidArgumentError(absl::StrCat(
      "--raise-to must be above the revision of this member's old data, ", sources.on_disk,
      ", which clients may have seen. Stop all members, and restore each with --raise-to ", *next));
}

}  // namespace etcdd::replay
