#pragma once

// Finds the files and timelines that newer backups have made unnecessary. It deletes nothing: a
// member's retention and `etcddutl backup prune` decide when to do that.
//
// Each list is in the order of deletion: a crash between two files leaves no chain with a hole.
// Free functions are thread-safe.

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"

namespace etcdd::archive {

// The record of the newest restore test that has replayed a base backup which is still there, and
// not only read its files. May be null.
const File* LastReplay(const Timeline& timeline);
// Whether `file` is the base backup of LastReplay.
bool IsLastReplayedBase(const Timeline& timeline, const File& file);
// The files that are needed only to restore states before the base backup of `kept`. The base
// backup of LastReplay is not among them, nor are its hash and that record.
std::vector<File> FilesBefore(const Timeline& timeline, const Chain& kept);
// The heartbeats for which a later one exists at the same entry.
std::vector<File> ReplacedHeartbeats(const Timeline& timeline);

// The records by which `timeline` and its ancestors have left their parents; its own comes first.
// The last one's parent may be gone from the archive.
std::vector<const Origin*> LineageOf(const Catalog& catalog, const Timeline& timeline);
// The timelines whose place `timeline` has taken, directly or through others; the oldest first.
std::vector<const Timeline*> SupersededAncestors(const Catalog& catalog, const Timeline& timeline);
// The superseded ancestors that may be deleted once `timeline` has this age. One that was replayed
// stays until `timeline` has been replayed too.
std::vector<const Timeline*> ExpiredAncestors(const Catalog& catalog, const Timeline& timeline,
                                              absl::Duration age);
// The time from which the age of a file or of `timeline` counts, if its name says `named`. A clock
// that was behind names a time before the parent's end. A parent that ends after `now` had the
// wrong clock itself.
absl::Time AgeCountsFrom(const Timeline& timeline, absl::Time named, absl::Time now);
// Returns the origin record of a forced or restored cluster that superseded `parent` without its
// last entries. Null if there is none, or if an operator has accepted the loss.
const Origin* LeftBehindBy(const Catalog& catalog, const Timeline& parent);
// Returns the origin records to write when an operator accepts the loss of the entries that only
// ancestors of `timeline` have. They also supersede a parent whose cluster has written again.
std::vector<Origin> AcceptingOrigins(const Catalog& catalog, const Timeline& timeline);
// Records that the backups before `kept` have expired, so that checks do not report their files as
// missing. Blocks.
absl::Status WriteRetentionMark(objects::ObjectStore& store, const Timeline& timeline,
                                const Chain& kept);
// The longest --backup-retention in the timeline's origin records; infinite if it has none.
absl::Duration RecordedRetention(const Timeline& timeline);
// The names of the timeline's listed files. The origin records say when it expires and must be
// deleted last, so they are included only if the listing was complete.
std::vector<std::string> NamesOf(const Timeline& timeline);

}  // namespace etcdd::archive
