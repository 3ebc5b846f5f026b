#include "server/backup/replay/timeline_order.h"

#include <algorithm>
#include <vector>

#include "server/backup/archive/log_file.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/membership/peer_identity.h"

namespace etcdd::replay {
namespace {

using archive::Origin;
using archive::Timeline;
using membership::DataCopy;
using membership::DataOrder;

// A timeline's history is its place in `timelines`. Each counts as written to, because its
// revisions do not show leases and users.
DataCopy DataOf(const Timelines& timelines, const Timeline* timeline) {
  DataCopy data{static_cast<uint64_t>(std::ranges::find(timelines, timeline) - timelines.begin())};
  for (Timelines open = {timeline}; !open.empty();) {
    const Timeline* const child = open.back();
    open.pop_back();
    for (size_t at = 0; at < timelines.size(); ++at) {
      const auto replaces = [&](const Origin& one) { return timelines[at]->IsSupersededBy(one); };
      if (std::ranges::any_of(child->origins, replaces) && data.replaced.insert(at).second) {
        open.push_back(timelines[at]);
      }
    }
  }
  return data;
}

bool HasOwnHistory(const Timeline& timeline, const server::HistoryQuery& query) {
  const uint64_t id = timeline.BootstrapId();
  if (timeline.id.cluster_id != query.cluster_id) return false;
  // A member beside etcd has no id, but each member of a forced cluster has one.
  return id == 0 || id == query.bootstrap_id ||
         (query.bootstrap_id == 0 && timeline.cause != archive::Cause::kForced);
}

// The record by which `timeline` or an ancestor has left the member's history; null: there is none.
const Origin* BranchFromOwn(const archive::Catalog& catalog, const Timeline* timeline,
                            const server::HistoryQuery& query) {
  // Renamed records may form a circle, so the steps are counted.
  for (size_t steps = 0; steps < catalog.timelines.size() && !timeline->origins.empty(); ++steps) {
    const Origin& origin = timeline->origins.front();
    timeline = origin.parent.has_value() ? catalog.Find(*origin.parent) : nullptr;
    if (timeline == nullptr) break;
    if (HasOwnHistory(*timeline, query)) return &origin;
  }
  return nullptr;
}

// This holds also when their common ancestor has expired.
bool IsForcedRelative(const Timeline& timeline, const server::HistoryQuery& query) {
  return timeline.cause == archive::Cause::kForced && timeline.id.cluster_id == query.cluster_id &&
         (query.bootstrap_id == 0 ||
          ((timeline.BootstrapId() ^ query.bootstrap_id) & membership::kBootstrapLineageMask) == 0);
}

// To be the last to write is not enough for a cluster that `other` has left: an old site that
// nobody has stopped does that too, beside a new cluster that is idle.
bool IsAbandoned(const Timeline& other, const Timeline& own, const Origin* branch,
                 const server::HistoryQuery& query) {
  if (own.last_seen <= other.last_seen) return false;
  if (branch == nullptr) return true;
  // The member that has left comes back under a new id.
  if (query.last_removal_index > branch->parent_end_index) return true;
  const bool has_no_keys =
      branch->SkipsRevisions() && other.newest.revision <= branch->first_own_revision;
  return own.newest.revision > branch->branch_revision &&
         (has_no_keys || own.newest.time > other.last_seen + archive::kSilenceMax);
}

server::ArchivedTimeline EndOf(const Timeline& timeline) {
  return {timeline.id.Name(), timeline.newest.index, timeline.newest.revision};
}

uint64_t LastTerm(objects::ObjectStore& store, const Timeline& timeline) {
  const std::vector<archive::File>& logs = timeline.generations.back().logs;
  if (logs.empty()) return 0;
  const auto entries = archive::ReadLog(store, logs.back());
  return entries.ok() && !entries->empty() ? entries->back().entry.term : 0;
}

}  // namespace

Timelines NewestTimelines(const Timelines& timelines) {
  std::vector<DataCopy> all;
  for (const Timeline* one : timelines) all.push_back(DataOf(timelines, one));
  Timelines newest;
  for (const DataCopy& one : all) {
    const auto is_newer = [&one](const DataCopy& other) {
      return CompareData(other, one) == DataOrder::kNewer;
    };
    if (std::ranges::none_of(all, is_newer)) newest.push_back(timelines[one.history]);
  }
  return newest;
}

int64_t HighestRevision(const archive::Catalog& catalog) {
  int64_t highest = 0;
  for (const Timeline& one : catalog.timelines) highest = std::max(highest, one.newest.revision);
  return highest;
}

server::ArchivedHistory FindHistory(const archive::Catalog& catalog,
                                    const server::HistoryQuery& query) {
  server::ArchivedHistory history;
  history.highest_revision = HighestRevision(catalog);
  const Timelines all = TimelinesNamed(catalog, "");
  const Timeline* own = nullptr;
  for (const Timeline* one : all) {
    if (HasOwnHistory(*one, query)) own = one;
  }
  if (own != nullptr) history.own = EndOf(*own);
  for (const Timeline* one : NewestTimelines(all)) {
    const Origin* const branch = BranchFromOwn(catalog, one, query);
    if (HasOwnHistory(*one, query) || (branch == nullptr && !IsForcedRelative(*one, query)))
      continue;
    server::ArchivedTimeline& other = history.others.emplace_back(EndOf(*one));
    other.order =
        own == nullptr ? DataOrder::kUnordered : CompareData(DataOf(all, one), DataOf(all, own));
    other.is_abandoned = own != nullptr && other.order == DataOrder::kUnordered &&
                         IsAbandoned(*one, *own, branch, query);
  }
  return history;
}

server::ArchivedHistory WithTerms(objects::ObjectStore& store, const archive::Catalog& catalog,
                                  server::ArchivedHistory history) {
  const auto add_term = [&](server::ArchivedTimeline& one) {
    one.term = LastTerm(store, *TimelinesNamed(catalog, one.name).front());
  };
  if (history.own.has_value()) add_term(*history.own);
  std::ranges::for_each(history.others, add_term);
  return history;
}

}  // namespace etcdd::replay
