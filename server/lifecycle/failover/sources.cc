#include "server/lifecycle/failover/sources.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/membership/meeting.h"

namespace etcdd::server {
namespace {

// Keeps the newest raft entry of the former cluster that any source has shown.
void NoteEntry(const membership::DataCopy& source, FailoverRecord* record) {
  const membership::DataCopy seen{
      .term = record->seen_term, .index = record->seen_index, .commit_index = record->seen_index};
  if (CompareData(source, seen) != membership::DataOrder::kNewer) return;
  record->seen_term = source.term;
  record->seen_index = source.index;
}

// A restore keeps no id of the cluster that it replaces, but it keeps the members' names.
bool ServesRestoredData(const FailoverRecord& own, const SurveyedPeer& peer) {
  const membership::MeetingSide side = membership::SideOf(peer.identity);
  return !IsRelated(own, peer) && membership::IsChosen(side) && side.has_served &&
         (peer.name.empty() || peer.identity.name_tag == membership::NameTag(peer.name));
}

}  // namespace

OwnData FormerData(const FailoverRecord& record) {
  return {{record.bootstrap_id, record.log_term, record.log_index},
          record.member_id,
          record.removed_ids};
}

bool IsRelated(const FailoverRecord& own, const SurveyedPeer& peer) {
  if (peer.identity.cluster_id != own.cluster_id) return false;
  if (peer.kind == SurveyedPeer::Kind::kWithoutLog) return false;
  // Without a bootstrap id of its own, this member knows its cluster only by the cluster id.
  return own.bootstrap_id == 0 || peer.kind == SurveyedPeer::Kind::kOwnCluster;
}

bool HasBegunAnew(const FailoverRecord& own, const SurveyedPeer& peer) {
  const membership::BootstrapId& id = peer.identity.bootstrap;
  // The founder's candidate has become the cluster's id.
  return id.state == membership::BootstrapId::State::kFounding && own.bootstrap_id != 0 &&
         id.value != own.bootstrap_id;
}

void NoteSources(const Survey& peers, const ArchivedHistory& archive, FailoverRecord* record) {
  if (record->seen_index == 0) {  // the member itself is the first source
    record->seen_term = record->log_term;
    record->seen_index = record->log_index;
  }
  for (const SurveyedPeer& peer : peers) {
    if (!IsRelated(*record, peer)) continue;
    record->raft_term = std::max(record->raft_term, peer.identity.raft_term);
    record->highest_revision = std::max(record->highest_revision, peer.identity.revision);
    if (HasSameHistory(FormerData(*record), peer)) {
      NoteEntry({.term = peer.identity.log_term, .index = peer.identity.log_index}, record);
    }
  }
  record->highest_revision = std::max(record->highest_revision, archive.highest_revision);
  if (const auto& own = archive.own) {
    record->raft_term = std::max(record->raft_term, own->term);
    record->archived_revision = own->revision;
    NoteEntry({.term = own->term, .index = own->index, .commit_index = own->index}, record);
  }
  // The other timelines have no common index. Their sum grows whenever one of them takes a write.
  record->seen_other_entries = 0;
  for (const ArchivedTimeline& other : archive.others) {
    record->raft_term = std::max(record->raft_term, other.term);
    if (!other.is_abandoned) record->seen_other_entries += other.index;
  }
}

bool HasHeardAll(const FailoverRecord& record, const Survey& peers) {
  return std::ranges::all_of(record.others, [&](const std::vector<std::string>& urls) {
    return std::ranges::any_of(peers, [&](const SurveyedPeer& peer) {
      return std::ranges::find_first_of(peer.urls, urls) != peer.urls.end() &&
             IsRelated(record, peer) && !HasBegunAnew(record, peer) && peer.identity.revision != 0;
    });
  });
}

membership::RevisionReuse ReuseAfter(const FailoverRecord& record) {
  const bool is_behind = record.seen_term != record.log_term ||
                         record.seen_index != record.log_index || record.seen_other_entries > 0;
  // The archive may lack the last writes, but each cluster that serves begins a timeline there.
  const bool has_archive = record.archived_revision != 0 || record.seen_other_entries > 0;
  // The new revision is at least half of --bump-revision above all sources.
  return membership::FindRevisionReuse({.headroom = static_cast<int64_t>(record.bump_step / 2),
                                        .may_lack_writes = is_behind || !record.has_heard_all,
                                        .may_miss_a_bump = !has_archive && !record.has_heard_all});
}

absl::Status CheckNoOtherCluster(const FailoverRecord& record, uint64_t first_revision,
                                 const Survey& peers, const ArchivedHistory& archive) {
  for (const ArchivedTimeline& other : archive.others) {
    if (other.is_abandoned) continue;
    return absl::FailedPreconditionError(
        other.order == membership::DataOrder::kNewer
            ? "the archive shows a newer cluster, which a failover or a restore has made, in "
              "timeline " +
                  other.name
            : "the archive shows a second cluster with the same past, in timeline " + other.name +
                  ". Both have gone on, and nothing orders the two");
  }
  for (const SurveyedPeer& peer : peers) {
    // A lone member that began lower is left from an earlier restore.
    if (ServesRestoredData(record, peer) &&
        (peer.has_quorum || peer.identity.bootstrap.first_revision >= first_revision)) {
      return absl::FailedPreconditionError(peer.Label() +
                                           " has served in a cluster that a restore has made");
    }
    if (peer.identity.data != membership::DataStatus::kReplaced ||
        !HasSameHistory(FormerData(record), peer) ||
        record.removed_ids.contains(peer.identity.member_id)) {
      continue;
    }
    return absl::FailedPreconditionError(peer.Label() +
                                         " has seen a newer cluster, which a failover has made");
  }
  return absl::OkStatus();
}

absl::Status CheckNothingNew(const FailoverRecord& record, const Survey& peers,
                             const ArchivedHistory& archive) {
  FailoverRecord now = record;
  NoteSources(peers, archive, &now);
  // Refuse if another cluster is within a quarter of a bump of the new revision: it could reach it.
  const uint64_t revision = static_cast<uint64_t>(record.last_revision) + record.bump_revisions;
  if (record.bump_step > 0 &&
      static_cast<uint64_t>(now.highest_revision) + record.bump_step / 4 >= revision) {
    return absl::FailedPreconditionError(
        absl::StrCat("another cluster has reached revision ", now.highest_revision));
  }
  // Refuse if a source has writes that the plan has not seen, unless the operator gives them up.
  if (record.accepts_later_writes) return absl::OkStatus();
  if (now.seen_other_entries > record.seen_other_entries) {
    return absl::FailedPreconditionError("another cluster has written to the archive");
  }
  // 1.2.0 records only the archive's revision.
  const bool has_seen_all =
      record.seen_index == 0
          ? now.archived_revision <= std::max(record.archived_revision, record.last_revision)
          : now.seen_term == record.seen_term && now.seen_index == record.seen_index;
  if (has_seen_all) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("its former cluster has reached raft index ",
                                                    now.seen_index,
                                                    ", which the failover has not seen"));
}

}  // namespace etcdd::server
