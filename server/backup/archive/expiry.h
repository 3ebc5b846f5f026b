#pragma once

// Which files of an archive others have replaced. A member and `etcddutl backup prune` decide when
// to delete them.
//
// Each list is in the order of deletion: a crash between two files leaves no chain with a hole.
// Free functions are thread-safe.

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"

namespace etcdd::archive {

// What the moments from the base of `kept` on do not need.
std::vector<File> FilesBefore(const Timeline& timeline, const Chain& kept);
// Those that a later heartbeat for the same entry has replaced.
std::vector<File> ReplacedHeartbeats(const Timeline& timeline);

// The timelines whose place `timeline` has taken, directly or through others; the oldest first.
std::vector<const Timeline*> SupersededAncestors(const Catalog& catalog, const Timeline& timeline);
// Those that may be deleted once `timeline` has this age.
std::vector<const Timeline*> ExpiredAncestors(const Catalog& catalog, const Timeline& timeline,
                                              absl::Duration age);
// The record of a forced or restored cluster that lacks the last entries of `parent`. Null if there
// is none, or an operator has accepted the loss.
const Origin* LeftBehindBy(const Catalog& catalog, const Timeline& parent);
// The records with which an operator accepts those losses in the history of `timeline`. They also
// supersede a parent whose cluster has written again.
std::vector<Origin> AcceptingOrigins(const Catalog& catalog, const Timeline& timeline);
// Records that the moments before `kept` are given up, so that their absence is no loss. Blocks.
absl::Status WriteRetentionMark(objects::ObjectStore& store, const Timeline& timeline,
                                const Chain& kept);
// The longest --backup-retention that its writers have recorded; infinite if they recorded none.
absl::Duration RecordedRetention(const Timeline& timeline);
// The names of its listed files. The origins, which tell when it expires, only if those are all.
std::vector<std::string> NamesOf(const Timeline& timeline);

}  // namespace etcdd::archive
