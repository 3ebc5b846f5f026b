#include "server/backup/replay/next_revision.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/store/record_facts.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/reuse_note.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "server/membership/data_order.h"
#include "wal/wal.h"

namespace etcdd::replay {
namespace {

// The result is a multiple of this, more than one step above all sources. The margin covers writes
// that no source shows. The rounding gives members the same result from slightly different sources.
constexpr int64_t kRaiseStep = 1'000'000'000;

std::optional<int64_t> StepsAbove(int64_t highest) {
  return membership::NextRevision(0, kRaiseStep, highest, /*margin=*/kRaiseStep);
}

// A cluster that has never taken a write has revision 1, and tells nothing.
bool IsUsed(int64_t revision) { return revision > 1; }

absl::StatusOr<int64_t> StoredRevision(const ReplayOptions& place, const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto database, server::CurrentBackendDir(*place.fs, dir.SnapDir()));
  if (!database.exists) return 0;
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

DiskRevisions ReadDiskRevisions(const ReplayOptions& place, const server::DataDir& dir) {
  DiskRevisions disk{.has_files = wal::Wal::Exists(*place.fs, dir.WalDir())};
  const auto read = [&](const server::DataDir& data, int64_t* served) {
    int64_t& highest = place.fs->Exists(server::RestoredMarkPath(data)) ? disk.unserved : *served;
    highest = std::max(highest, RevisionSeenBy(place, data));
  };
  read(dir, &disk.current);
  for (const std::string& path : server::SetAsideDirs(*place.fs, dir)) {
    disk.has_files = true;
    read(server::FindDataDir(*place.fs, path), &disk.set_aside);
  }
  return disk;
}

absl::StatusOr<int64_t> ChooseRevision(const RevisionSources& sources,
                                       std::optional<int64_t> given) {
  if (given.has_value() && *given <= sources.restored) {
    return absl::InvalidArgumentError(
        absl::StrCat("--raise-to must be above the restored revision, ", sources.restored));
  }
  const DiskRevisions& disk = sources.disk;
  if (given > disk.served()) return *given;
  int64_t highest = std::max({sources.restored, sources.archived, sources.running});
  // A script may run one restore from an archive on every machine, and repeat it. All must choose
  // the same revision, also where a failover was rehearsed or the restore has already run.
  if (!IsUsed(sources.archived)) {
    highest = std::max({highest, disk.served(), disk.unserved});
  } else if (StepsAbove(highest).value_or(0) - kRaiseStep / 2 <= disk.served()) {
    highest = std::max(highest, disk.served());
  }
  const std::optional<int64_t> next = StepsAbove(highest);
  if (!next.has_value()) {
    return absl::FailedPreconditionError(
        absl::StrCat("revision ", highest, " is too high to be raised; use --keep-revision"));
  }
  if (!given.has_value()) return *next;
  return absl::InvalidArgumentError(absl::StrCat(
      "--raise-to must be above the revision of this member's old data, ", disk.served(),
      ", which clients may have seen. Stop all members, and restore each with --raise-to ", *next));
}

membership::RevisionReuse ReuseAfterRestore(const RevisionSources& sources, int64_t chosen,
                                            bool is_given) {
  const int64_t highest =
      std::max({sources.restored, sources.disk.served(), sources.archived, sources.running});
  const bool shows_last_cluster =
      IsUsed(sources.disk.current) ||
      (IsUsed(sources.archived) && !sources.disk.has_files && !sources.archive_refuses_writes);
  return membership::FindRevisionReuse(
      {.headroom = chosen - highest, .may_miss_a_bump = !is_given && !shows_last_cluster});
}

std::optional<RevisionDoubt> FindRevisionDoubt(const RevisionSources& sources, int64_t chosen,
                                               bool is_given) {
  const membership::RevisionReuse reuse = ReuseAfterRestore(sources, chosen, is_given);
  if (reuse == membership::RevisionReuse::kNone) return std::nullopt;
  if (is_given && chosen <= sources.archived) {
    return RevisionDoubt{.text =
                             absl::StrCat("the archive has reached revision ", sources.archived,
                                          ". Unless the restored cluster itself has written that, ",
                                          server::kRestartClients)};
  }
  if (reuse == membership::RevisionReuse::kNotBumped) {
    return RevisionDoubt{.text = server::ReuseText(reuse)};
  }
  const std::string text = absl::StrCat(
      IsUsed(sources.archived) ? "this member's last data does not confirm the archive's revision"
                               : "no stopped member's data and no archive tells the old cluster's "
                                 "revision",
      ". If the old cluster has reached ", chosen,
      ", as after an earlier restore, give a higher --raise-to. If you cannot "
      "tell, ",
      server::kRestartClients);
  return RevisionDoubt{.lacks_old_revision = true, .text = text};
}

}  // namespace etcdd::replay
