#include "cmd/etcddutl/archive/deletion_hazards.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/replay/recovery_target.h"
#include "server/health/advice.h"

namespace etcdd::utl {
namespace {

// The earliest ancestor that the origin records name. It may have expired.
archive::TimelineId RootOf(const archive::Catalog& catalog, archive::TimelineId id) {
  for (size_t steps = 0; steps < catalog.timelines.size(); ++steps) {
    const archive::Timeline* const timeline = catalog.Find(id);
    if (timeline == nullptr || timeline->origins.empty()) break;
    id = timeline->origins.front().parent.value_or(id);
  }
  return id;
}

// Whether a related timeline can be restored, and was written after this one's end.
bool IsOutlived(const archive::Catalog& catalog, const archive::Timeline& timeline) {
  return std::ranges::any_of(catalog.timelines, [&](const archive::Timeline& other) {
    return !other.chains.empty() && other.last_seen > timeline.last_seen &&
           RootOf(catalog, other.id) == RootOf(catalog, timeline.id);
  });
}

}  // namespace

std::vector<std::string> DeletionHazards(const archive::Catalog& catalog,
                                         const archive::Timeline& timeline, absl::Time now) {
  std::vector<std::string> hazards;
  if (now - timeline.last_seen < archive::kSilenceMax) {
    hazards.push_back(absl::StrCat(
        "It may be in use: a cluster wrote to it at ", replay::TimeText(timeline.last_seen),
        ". Stop that cluster, and wait for ", absl::FormatDuration(archive::kSilenceMax)));
  }
  if (timeline.chains.empty() || timeline.newest.revision <= 1) return hazards;
  if (!IsOutlived(catalog, timeline)) {
    hazards.push_back(absl::StrCat(
        "It is the newest backup of its cluster. If that cluster has lost its data, see ",
        server::kPageOnEmptyStart));
  } else if (archive::LeftBehindBy(catalog, timeline) != nullptr ||
             (!catalog.IsSuperseded(timeline) &&
              std::ranges::any_of(catalog.origins, [&](const archive::Origin& child) {
                return child.parent == timeline.id;
              }))) {
    hazards.push_back(absl::StrCat(
        "It may have writes that its successor lacks. `etcddutl backup lost-writes` lists them. "
        "To give them up, see ",
        server::kPageOnAcceptingLoss));
  }
  return hazards;
}

}  // namespace etcdd::utl
