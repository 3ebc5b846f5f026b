#include "cmd/etcddutl/undo/lost/deletions.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "mvcc/event.h"
#include "mvcc/record.h"
#include "mvcc/revision.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/replay/rebuild.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

etcdserverpb::WatchCreateRequest WatchFrom(int64_t revision, const KeyRange& range) {
  etcdserverpb::WatchCreateRequest watch;
  watch.set_key(range.key);
  watch.set_range_end(range.end);
  watch.set_start_revision(revision);
  return watch;
}

// A bump marks its revision as compacted, but hides no write of the new history. It is the only
// kind of revision without an event.
absl::StatusOr<bool> IsBump(int64_t revision, Cluster& cluster) {
  bool has_event = false;
  ETCDD_RETURN_IF_ERROR(
      cluster.ReadEvents(WatchFrom(revision, RangeOfPrefix("")), [&](const mvccpb::Event& first) {
        has_event = first.kv().mod_revision() == revision;
        return false;
      }));
  return !has_event;
}

class DeletionObserver final : public mvcc::EventObserver {
 public:
  explicit DeletionObserver(DeletionVisitor visit) : visit_(visit) {}

  // A replay defers no range deletion, so all events are listed.
  void OnRevision(mvcc::RevisionEvents revision) override {
    for (const mvcc::Event& event : revision.events) {
      if (event.is_delete) visit_(event.key);
    }
  }

 private:
  const DeletionVisitor visit_;
};

// Returns whether the store still has all of its history after `branch`.
absl::StatusOr<bool> VisitStoredDeletions(const mvcc::Store& store, int64_t branch,
                                          DeletionVisitor visit) {
  const int64_t compacted = store.compact_revision();
  bool is_complete = true;
  const auto visit_record = [&](std::string_view name, std::string_view record) {
    const auto at = mvcc::DecodeRevision(name);
    if (!at.has_value() || record.empty()) return true;  // a bump has an empty record
    if (at->revision.main == compacted && compacted > branch + 1) is_complete = false;
    if (at->tombstone) visit(mvcc::RecordKey(record));
    return true;
  };
  ETCDD_RETURN_IF_ERROR(store.backend()->Scan(
      mvcc::Bucket::kKey, mvcc::EncodeRevision({branch + 1, 0}), {}, visit_record));
  return is_complete;
}

// Replays the successor timeline from its oldest base backup, up to revision `last` if it can.
// Returns the revision up to which it has visited all deletions.
absl::StatusOr<int64_t> VisitArchivedDeletions(const OldHistory& old, int64_t last,
                                               const std::string& directory,
                                               const replay::ReplayOptions& place,
                                               DeletionVisitor visit) {
  if (old.successor == nullptr || old.successor->chains.empty()) return old.branch_revision;
  const archive::Chain& chain = old.successor->chains.front();
  DeletionObserver observer(visit);
  ETCDD_ASSIGN_OR_RETURN(
      const replay::Rebuilt rebuilt,
      replay::Rebuild(place, *old.successor, {&chain},
                      {replay::RecoveryTarget::OfIndex(chain.base.end.index), directory}));
  replay::Replayer& state = *rebuilt.state;
  ETCDD_ASSIGN_OR_RETURN(const bool is_complete,
                         VisitStoredDeletions(state.store(), old.branch_revision, visit));
  state.store().SetObserver(&observer);
  archive::ChainReader reader(place.store, *old.successor, chain);
  while (state.revision() < last) {
    ETCDD_RETURN_IF_ERROR(replay::CheckCancelled(place.cancelled));
    ETCDD_ASSIGN_OR_RETURN(const std::vector<archive::ArchivedEntry> entries, reader.Next());
    if (entries.empty()) break;
    for (const archive::ArchivedEntry& entry : entries) ETCDD_RETURN_IF_ERROR(state.Apply(entry));
  }
  ETCDD_RETURN_IF_ERROR(state.Settle());
  return is_complete ? state.revision() : old.branch_revision;
}

}  // namespace

absl::Status VisitDeletionsFrom(int64_t revision, const KeyRange& range, Cluster& cluster,
                                DeletionVisitor visit) {
  etcdserverpb::WatchCreateRequest watch = WatchFrom(revision, range);
  watch.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  return cluster.ReadEvents(watch, [&](const mvccpb::Event& event) {
    visit(event.kv().key());
    return true;
  });
}

absl::StatusOr<std::string> VisitDeletionsSinceBranch(const OldHistory& old, const KeyRange& range,
                                                      Cluster& cluster,
                                                      const utl::ScratchDir& scratch,
                                                      const replay::ReplayOptions& place,
                                                      DeletionVisitor visit) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t oldest, cluster.OldestRevision(range.key));
  // This comes first, because the cluster may compact again during a long replay.
  ETCDD_RETURN_IF_ERROR(
      VisitDeletionsFrom(std::max(oldest, old.branch_revision + 1), range, cluster, visit));
  if (oldest <= old.branch_revision + 1) return std::string();
  if (!old.may_have_later_bump) {
    ETCDD_ASSIGN_OR_RETURN(const bool is_bump, IsBump(oldest, cluster));
    if (is_bump) return std::string();
  }
  const absl::StatusOr<int64_t> archived =
      VisitArchivedDeletions(old, oldest - 1, scratch.PathOf("new"), place, visit);
  if (!archived.ok() && !absl::IsDataLoss(archived.status())) return archived.status();
  if (archived.ok() && *archived >= oldest - 1) return std::string();
  std::string why = "no archive was given";
  if (place.store != nullptr) why = "the archive does not have all of them, or not yet";
  if (!archived.ok()) why = std::string(archived.status().message());
  return absl::StrCat("the cluster has compacted its revisions before ", oldest, ", and ", why);
}

}  // namespace etcdd::undo
