#include "cmd/etcddutl/undo/lost/left_timeline.h"

#include <algorithm>

#include "server/backup/archive/expiry.h"
#include "server/membership/peer_identity.h"

namespace etcdd::undo {
namespace {

using archive::Origin;
using archive::Timeline;

// A cluster may also begin a timeline and keep all its writes.
bool BeginsHistory(const Origin* origin) {
  using enum Origin::Reason;
  return origin->reason != kGap && origin->reason != kClock && origin->reason != kMerge;
}

// A failover keeps these bits of the bootstrap id, and a restore does not.
bool MayBeLeftByFailover(const Timeline& timeline, uint64_t failover_id) {
  const uint64_t recorded = timeline.BootstrapId();
  return recorded == 0 || ((recorded ^ failover_id) & membership::kBootstrapLineageMask) == 0;
}

}  // namespace

std::vector<const Timeline*> UnsettledTimelines(const archive::Catalog& catalog,
                                                const std::string& own) {
  std::vector<const Timeline*> unsettled;
  for (const Timeline& one : catalog.timelines) {
    if (one.id.Name() == own || one.chains.empty()) continue;
    if (!catalog.IsSuperseded(one) || archive::LeftBehindBy(catalog, one) != nullptr) {
      unsettled.push_back(&one);
    }
  }
  return unsettled;
}

const Timeline* FindLeftTimeline(const archive::Catalog& catalog, const std::string& own,
                                 std::optional<uint64_t> failover_id) {
  const std::vector<const Timeline*> unsettled = UnsettledTimelines(catalog, own);
  std::vector<const Timeline*> others;
  std::vector<const Origin*> lineage;
  for (const Timeline& one : catalog.timelines) {
    if (one.id.Name() == own) {
      lineage = archive::LineageOf(catalog, one);
    } else {
      others.push_back(&one);
    }
  }
  if (const auto left = std::ranges::find_if(lineage, BeginsHistory); left != lineage.end()) {
    // A second restore leaves the cluster of the first one, and may have that one's parent. So does
    // a failover, if the restored cluster has uploaded nothing.
    const bool is_ambiguous = (*left)->reason == Origin::Reason::kRestore &&
                              (unsettled.size() > 1 || failover_id.has_value());
    return is_ambiguous ? nullptr : catalog.Find(*(*left)->parent);
  }
  // Nothing records the parent. It cannot be a timeline that another one has replaced.
  const std::vector<const Timeline*>& possible = others.size() == 1 ? others : unsettled;
  if (possible.size() != 1 || catalog.IsSuperseded(*possible.front())) return nullptr;
  if (failover_id && !MayBeLeftByFailover(*possible.front(), *failover_id)) return nullptr;
  return possible.front();
}

}  // namespace etcdd::undo
