#include "server/datadir/member_log.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "proto/wal_metadata.pb.h"
#include "raft/codec.h"
#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/base/status_macros.h"
#include "server/membership/member.h"
#include "server/start/damage.h"
#include "snap/membership_json.h"
#include "snap/snapshot_file.h"
#include "snap/snapshotter.h"
#include "wal/replay.h"
#include "wal/synced_end.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

using UrlsById = std::map<uint64_t, std::vector<std::string>>;

// The members in a .snap file. `facts` gets the voters and the removed ids, and may be null.
absl::StatusOr<UrlsById> ReadMembers(base::FileSystem& fs, const DataDir& dir,
                                     const snap::SnapshotId& id, LogFacts* facts) {
  ETCDD_ASSIGN_OR_RETURN(
      const std::string content,
      base::ReadFile(fs, base::JoinPath(dir.SnapDir(), snap::FormatSnapshotName(id))));
  ETCDD_ASSIGN_OR_RETURN(const snap::Snapshot snapshot, snap::DecodeSnapshotFile(content));
  UrlsById found;
  const auto listed = snap::ParseMembershipJson(snapshot.data).value_or(snap::Membership());
  for (const snap::MemberDescription& one : listed.members) {
    found[one.id] = one.peer_urls;
    if (facts != nullptr && !one.is_learner) facts->voters.insert(one.id);
  }
  if (facts != nullptr)
    facts->removed_ids.insert(listed.removed_ids.begin(), listed.removed_ids.end());
  return found;
}

PeerUrls Without(UrlsById members, uint64_t self) {
  members.erase(self);
  PeerUrls urls;
  for (auto& [id, list] : members) {
    if (!list.empty()) urls.push_back(std::move(list));
  }
  return urls;
}

// A change that may not be committed adds members, and takes none away: better ask too many.
void Follow(const raft::ConfChange& change, bool committed, UrlsById* members) {
  if (change.type == raft::ConfChangeType::kRemoveNode) {
    if (committed) members->erase(change.node_id);
    return;
  }
  const auto context = membership::MemberChangeFromJson(change.context.view());
  if (context.ok() && !context->is_promote && !context->member.peer_urls.empty()) {
    (*members)[change.node_id] = context->member.peer_urls;
  }
}

KnownMembers MembersInNewestSnapshot(base::FileSystem& fs, const DataDir& dir) {
  std::vector<snap::SnapshotId> ids;
  for (const std::string& name : fs.List(dir.SnapDir()).value_or(std::vector<std::string>())) {
    if (const auto id = snap::ParseSnapshotName(name)) ids.push_back(*id);
  }
  std::sort(ids.rbegin(), ids.rend());
  for (const snap::SnapshotId& id : ids) {
    auto members = ReadMembers(fs, dir, id, nullptr);
    if (members.ok()) return {*std::move(members), id.index};
  }
  return {};
}

// Reads each segment up to its first damage. Returns this member's id; 0: not known.
uint64_t FollowDamagedLog(base::FileSystem& fs, const DataDir& dir, KnownMembers* known) {
  uint64_t self = 0;
  std::map<uint64_t, raft::ConfChange> changes;  // by index
  uint64_t commit = 0;
  const auto visit = [&](const wal::Record& record, const wal::RecordPlace& /*place*/) {
    etcdserverpb::Metadata metadata;
    if (record.type == wal::RecordType::kMetadata &&
        metadata.ParseFromString(std::string(record.data))) {
      self = metadata.nodeid();
    } else if (record.type == wal::RecordType::kState) {
      commit = std::max(commit, wal::ParseHardState(record.data).value_or(wal::HardState()).commit);
    } else if (record.type == wal::RecordType::kEntry) {
      const wal::EntryView entry = wal::ParseEntry(record.data).value_or(wal::EntryView());
      if (entry.index <= known->index) return absl::OkStatus();
      changes.erase(changes.lower_bound(entry.index), changes.end());
      if (entry.type != static_cast<int32_t>(raft::EntryType::kConfChange)) return absl::OkStatus();
      auto change = raft::DecodeConfChange(entry.data);
      if (change.ok()) changes.emplace(entry.index, *std::move(change));
    }
    return absl::OkStatus();
  };
  const auto names = wal::ListSegments(fs, dir.WalDir());
  if (!names.ok()) return self;
  // The log opens with one entry for each founder, and a commit index follows the last of them.
  bool knows_all_founders = known->index > 0;
  for (const wal::SegmentName& name : *names) {
    auto segment = wal::OpenSegments(fs, dir.WalDir(), {name}, wal::SegmentAccess::kRead);
    if (!segment.ok()) continue;
    wal::ScanSegments(absl::MakeSpan(*segment), /*ends_log=*/true, visit).IgnoreError();
    if (&name == &names->front() && commit > 0) knows_all_founders = true;
  }
  for (const auto& [index, change] : changes) Follow(change, index <= commit, &known->urls);
  // Its own entry in a list that was cut does not prove that this member is alone.
  if (!knows_all_founders) known->urls.erase(self);
  return self;
}

// How far a leader knows this member's log to reach, if that is the damage. The words are etcd's,
// and so the same in notes of every release.
uint64_t AcknowledgedIndex(const std::string& found) {
  constexpr std::string_view kBefore = "tocommit(";
  const size_t at = found.find(kBefore);
  if (at == std::string::npos) return 0;
  const size_t begin = at + kBefore.size();
  uint64_t index = 0;
  return absl::SimpleAtoi(found.substr(begin, found.find(')', begin) - begin), &index) ? index : 0;
}

// False only for what a member or a health check proposes by itself.
bool MayBeWrite(const wal::EntryView& entry) {
  if (entry.type != static_cast<int32_t>(raft::EntryType::kNormal) || entry.data.empty())
    return false;
  using enum apply::RequestKind;
  constexpr std::array kHarmless = {kAlarm, kCompaction, kClusterVersionSet, kClusterMemberAttrSet,
                                    kDowngradeInfoSet};
  const auto request = apply::ParseInternalRequest(entry.data);
  return !request || std::ranges::count(kHarmless, request->kind) == 0;
}

absl::Status ScanWholeLog(base::FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, wal::ListSegments(fs, dir));
  if (names.empty()) return absl::NotFoundError(absl::StrCat(dir, ": no WAL segments"));
  ETCDD_ASSIGN_OR_RETURN(auto segments,
                         wal::OpenSegments(fs, dir, names, wal::SegmentAccess::kRead));
  const auto pass = [](const wal::Record&, const wal::RecordPlace&) { return absl::OkStatus(); };
  return wal::ScanSegments(absl::MakeSpan(segments), /*ends_log=*/true, pass).status();
}

}  // namespace

absl::StatusOr<LogFacts> ReadLogFacts(base::FileSystem& fs, const DataDir& dir) {
  const auto start = wal::NewestSnapshotRecord(fs, dir.WalDir());
  if (!start.ok()) return LogDamage(start.status());
  LogFacts facts;
  facts.last_term = start->term;
  facts.has_writes = start->index > 0;
  std::vector<std::pair<uint64_t, raft::ConfChange>> changes;
  const auto log =
      wal::ReadLog(fs, dir.WalDir(), *start, [&](const wal::EntryView& entry, const wal::Place&) {
        facts.last_term = std::max(start->term, entry.term);
        facts.has_writes = facts.has_writes || MayBeWrite(entry);
        std::erase_if(changes, [&](const auto& one) { return one.first >= entry.index; });
        if (entry.type != static_cast<int32_t>(raft::EntryType::kConfChange)) return;
        auto change = raft::DecodeConfChange(entry.data);
        if (change.ok()) changes.emplace_back(entry.index, *std::move(change));
      });
  if (!log.ok()) return LogDamage(log.status());
  ETCDD_RETURN_IF_ERROR(
      LogDamage(wal::CheckSyncedEnd(fs, dir.WalEndFile(), dir.WalDir(), log->end)));
  etcdserverpb::Metadata metadata;
  if (!metadata.ParseFromString(log->metadata) || metadata.nodeid() == 0) {
    return LogDamage(absl::DataLossError(
        absl::StrCat("the WAL in ", dir.WalDir(), " names no member it belongs to")));
  }
  facts.member_id = metadata.nodeid();
  facts.cluster_id = metadata.clusterid();
  facts.begin_index = start->index;
  facts.last_index = log->last_index;
  facts.raft_term = std::max(log->hard_state.term, facts.last_term);
  facts.commit_index = std::max(log->hard_state.commit, start->index);
  UrlsById members;
  if (start->index > 0) {
    auto known = ReadMembers(fs, dir, {start->term, start->index}, &facts);
    facts.knows_all_others = known.ok() && !known->empty();
    if (known.ok()) members = *std::move(known);
  }
  for (const auto& [index, change] : changes) {
    const bool is_committed = index <= log->hard_state.commit;
    if (is_committed && change.type == raft::ConfChangeType::kRemoveNode) {
      facts.removed_ids.insert(change.node_id);
    }
    if (change.type == raft::ConfChangeType::kRemoveNode) facts.last_removal_index = index;
    Follow(change, is_committed, &members);
    if (change.type == raft::ConfChangeType::kAddNode) facts.voters.insert(change.node_id);
  }
  std::erase_if(facts.voters, [&members](uint64_t id) { return !members.contains(id); });
  facts.own_urls = members[facts.member_id];
  facts.others = Without(std::move(members), facts.member_id);
  return facts;
}

absl::Status ReplayLog(base::FileSystem& fs, const DataDir& dir, uint64_t applied_index,
                       absl::FunctionRef<absl::Status(const raft::Entry&)> apply) {
  const auto start = wal::NewestSnapshotRecord(fs, dir.WalDir());
  if (!start.ok()) return LogDamage(start.status());
  if (start->index > applied_index) {
    return absl::DataLossError(absl::StrCat("the database ends at index ", applied_index,
                                            ", and the WAL begins after index ", start->index));
  }
  // For each index, the number of the last record that has it. Terms would not tell: a failover
  // replaces entries within their term.
  std::vector<uint64_t> records;
  uint64_t number = 0;
  const auto note = [&](const wal::EntryView& entry, const wal::Place&) {
    ++number;
    records.resize(entry.index - std::min(entry.index, applied_index));
    if (!records.empty()) records.back() = number;
  };
  const auto log = wal::ReadLog(fs, dir.WalDir(), *start, note);
  if (!log.ok()) return LogDamage(log.status());
  records.resize(log->last_index - std::min(log->last_index, applied_index));

  absl::Status status;
  size_t next = number = 0;
  const auto take = [&](const wal::EntryView& entry, const wal::Place&) {
    if (!status.ok() || next == records.size() || ++number != records[next]) return;
    ++next;
    status = apply({static_cast<raft::EntryType>(entry.type), entry.term, entry.index,
                    base::Bytes::Copy(entry.data)});
  };
  ETCDD_RETURN_IF_ERROR(LogDamage(wal::ReadLog(fs, dir.WalDir(), *start, take).status()));
  if (!status.ok() || next == records.size()) return status;
  return LogDamage(absl::DataLossError(
      absl::StrCat("the WAL in ", dir.WalDir(), " lacks entry ", applied_index + next + 1)));
}

absl::Status CheckLogAgain(base::FileSystem& fs, const DataDir& dir, const Damage& damage) {
  ETCDD_RETURN_IF_ERROR(LogDamage(ScanWholeLog(fs, dir.WalDir())));
  ETCDD_ASSIGN_OR_RETURN(const LogFacts log, ReadLogFacts(fs, dir));
  const uint64_t had = std::max(damage.applied_index, AcknowledgedIndex(damage.found));
  if (log.last_index >= had) return absl::OkStatus();
  return LogDamage(absl::DataLossError(absl::StrCat("the WAL in ", dir.WalDir(), " ends at index ",
                                                    log.last_index, ", not at ", had)));
}

std::optional<PeerUrls> MembersInDamagedFiles(base::FileSystem& fs, const DataDir& dir,
                                              const std::vector<std::string>& own_urls,
                                              const KnownMembers& stored) {
  KnownMembers known = MembersInNewestSnapshot(fs, dir);
  if (stored.index > known.index) known = stored;
  const uint64_t self = FollowDamagedLog(fs, dir, &known);
  if (known.urls.empty()) return std::nullopt;
  std::erase_if(known.urls, [&](const auto& member) {
    return self == 0 && std::is_permutation(member.second.begin(), member.second.end(),
                                            own_urls.begin(), own_urls.end());
  });
  return Without(std::move(known.urls), self);
}

absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const raft::Snapshot& snapshot) {
  const snap::Snapshot file{{snapshot.term, snapshot.index},
                            raft::EncodeConfState(snapshot.conf_state),
                            std::string(snapshot.data.view())};
  return ContinueLogBehind(fs, clock, dir, file);
}

absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const snap::Snapshot& file) {
  const snap::SnapshotId& snapshot = file.id;
  ETCDD_ASSIGN_OR_RETURN(const wal::SnapshotRecord start,
                         wal::NewestSnapshotRecord(fs, dir.WalDir()));
  if (snapshot.index == start.index) return absl::OkStatus();
  if (snapshot.index < start.index) {
    return absl::FailedPreconditionError(absl::StrCat("the log begins behind index ", start.index,
                                                      ", the state received is that of ", "index ",
                                                      snapshot.index));
  }
  snap::Snapshotter snapshotter(fs, clock, dir.SnapDir());
  ETCDD_RETURN_IF_ERROR(snapshotter.Save(file));
  wal::Options options;
  options.clock = &clock;
  options.synced_end_path = dir.WalEndFile();
  ETCDD_ASSIGN_OR_RETURN(auto opened,
                         wal::Wal::Open(fs, options, dir.WalDir(), start, wal::IgnoreEntries));
  ETCDD_RETURN_IF_ERROR(opened.wal->SaveSnapshot({snapshot.index, snapshot.term, file.conf_state}));
  // The mark counts once the commit index behind it is durable.
  wal::HardState state = opened.summary.hard_state;
  if (state.term < snapshot.term) {  // it cannot have voted there
    state.term = snapshot.term;
    state.vote = 0;
  }
  state.commit = std::max(state.commit, snapshot.index);
  ETCDD_RETURN_IF_ERROR(opened.wal->Save(state, {}).status());
  ETCDD_RETURN_IF_ERROR(opened.wal->Sync());
  return opened.wal->Close();
}

}  // namespace etcdd::server
