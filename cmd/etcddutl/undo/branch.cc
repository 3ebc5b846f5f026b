#include "cmd/etcddutl/undo/branch.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "mvcc/record.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

absl::StatusOr<bool> HasPairAt(const mvcc::Store& store, const mvccpb::KeyValue& pair,
                               int64_t revision) {
  ETCDD_ASSIGN_OR_RETURN(const base::Bytes record, store.GetAt(pair.key(), revision));
  const std::optional<mvcc::RecordFields> fields = mvcc::DecodeRecord(record.view());
  return fields.has_value() && fields->mod_revision == pair.mod_revision() &&
         fields->create_revision == pair.create_revision() && fields->version == pair.version() &&
         fields->lease == pair.lease() && fields->value == pair.value();
}

}  // namespace

const archive::Timeline* TimelineWithName(const archive::Catalog& catalog,
                                          const std::string& name) {
  for (const archive::Timeline& timeline : catalog.timelines) {
    if (timeline.id.Name() == name) return &timeline;
  }
  return nullptr;
}

Descent FindDescent(const archive::Catalog& catalog, const archive::TimelineId& old,
                    const std::string& later) {
  const archive::Timeline* child = TimelineWithName(catalog, later);
  // Renamed records may form a circle, so the steps are counted.
  for (size_t steps = 0; child != nullptr && steps < catalog.timelines.size(); ++steps) {
    const archive::Timeline* parent = nullptr;
    for (const archive::Origin& origin : child->origins) {
      if (origin.parent == old) return {child, origin.branch_revision};
      if (parent == nullptr && origin.parent.has_value()) parent = catalog.Find(*origin.parent);
    }
    child = parent;
  }
  return {};
}

absl::StatusOr<SharedHistory> FindSharedHistory(const mvcc::Store& old, const KeyRange& range,
                                                Cluster& cluster,
                                                const std::atomic<bool>* cancelled) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t oldest, cluster.OldestRevision(range.key));
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader live, cluster.Header(range.key));
  SharedHistory shared;
  shared.at_most = std::min(old.revision(), live.revision());
  // This is the earliest state that is certain to have all shared writes.
  PairCursor pairs(Pages(cluster.Reader(), range.end, std::max(oldest, shared.at_most)), range.key);
  std::vector<int64_t> equal_at;
  for (;; pairs.Advance()) {
    ETCDD_RETURN_IF_ERROR(replay::CheckCancelled(cancelled));
    ETCDD_ASSIGN_OR_RETURN(const mvccpb::KeyValue* pair, pairs.Peek());
    if (pair == nullptr) break;
    if (pair->mod_revision() > old.revision()) {
      shared.has_compacted_own_writes = true;
      continue;
    }
    const int64_t revision = std::max(pair->mod_revision(), old.compact_revision());
    ETCDD_ASSIGN_OR_RETURN(const bool is_equal, HasPairAt(old, *pair, revision));
    if (is_equal) {
      equal_at.push_back(pair->mod_revision());
    } else {
      shared.at_most = std::min(shared.at_most, revision - 1);
    }
  }
  // Without a bump, both histories may have made the same write after the branch.
  for (const int64_t revision : equal_at) {
    if (revision <= shared.at_most) shared.at_least = std::max(shared.at_least, revision);
  }
  return shared;
}

}  // namespace etcdd::undo
