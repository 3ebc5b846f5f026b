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
// The longest --backup-retention that its writers have recorded; infinite if they recorded none.
absl::Duration RecordedRetention(const Timeline& timeline);
// The names of all its files.
std::vector<std::string> NamesOf(const Timeline& timeline);

}  // namespace etcdd::archive
