#include "server/start/force_new_cluster.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "raft/conf_change.h"
#include "raft/types.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/health/advice.h"
#include "server/start/downgrade_in_log.h"
#include "wal/wal.h"
#include "wal/whole_append.h"

namespace etcdd::server {
namespace {

using membership::Member;
using raft::ConfChangeType;
using Members = std::map<uint64_t, Member>;

constexpr auto kNormal = static_cast<int32_t>(raft::EntryType::kNormal);
constexpr auto kConfChange = static_cast<int32_t>(raft::EntryType::kConfChange);

struct Entry {
  int32_t type = kNormal;
  uint64_t term = 0;
  std::string data;
};
using Entries = std::map<uint64_t, Entry>;  // by index

struct Log {
  wal::Summary summary;
  uint64_t commit = 0;
  uint64_t term = 1;  // no entry and no hard state has a later one
  // The committed changes of membership that the storage lacks.
  std::vector<raft::ConfChange> changes;
  // From the first change of membership on that is not committed.
  Entries doubtful;
  bool downgrading = false;  // once all of it is applied
};

absl::StatusOr<Log> Read(base::FileSystem& fs, const std::string& dir,
                         const wal::SnapshotRecord& start, const membership::Cluster& cluster,
                         uint64_t applied) {
  // The commit index is known only at the end, and the log need not fit into memory.
  Log log;
  ETCDD_ASSIGN_OR_RETURN(log.summary, wal::ReadLog(fs, dir, start, wal::IgnoreEntries));
  log.commit = std::max(log.summary.hard_state.commit, applied);
  log.term = std::max(log.term, log.summary.hard_state.term);
  if (log.commit > log.summary.last_index) {
    return absl::DataLossError(absl::StrCat("the WAL in ", dir, " ends at index ",
                                            log.summary.last_index, ", before its commit index"));
  }
  Entries entries;
  DowngradeInLog downgrade(cluster, applied);
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    downgrade.Take(entry);
    entries.erase(entries.lower_bound(entry.index), entries.end());
    log.term = std::max(log.term, entry.term);
    if (entry.index <= applied || entry.index > log.summary.last_index) return;
    if (entry.type == kNormal && entry.index <= log.commit) return;
    entries[entry.index] = {entry.type, entry.term, std::string(entry.data)};
  };
  ETCDD_RETURN_IF_ERROR(wal::ReadLog(fs, dir, start, visit).status());
  log.downgrading = downgrade.IsEnabledAt(log.summary.last_index);
  for (auto& [index, entry] : entries) {
    if (index > log.commit) {
      if (entry.type != kNormal || !log.doubtful.empty()) log.doubtful[index] = std::move(entry);
    } else if (auto change = raft::DecodeConfChange(entry.data); change.ok()) {
      log.changes.push_back(*std::move(change));
    }
  }
  return log;
}

// The members once `changes` are applied.
absl::StatusOr<Members> MembersAfter(const membership::Cluster& cluster,
                                     const std::vector<raft::ConfChange>& changes) {
  const uint64_t self = cluster.local_member_id();
  bool is_removed = cluster.IsRemoved(self);
  Members members;
  for (const Member& member : cluster.members()) members[member.id] = member;
  for (const raft::ConfChange& change : changes) {
    if (change.type == ConfChangeType::kRemoveNode) {
      is_removed |= members.erase(change.node_id) > 0 && change.node_id == self;
      continue;
    }
    const auto context = membership::MemberChangeFromJson(change.context.view());
    if (!context.ok()) continue;  // apply refuses it too
    if (change.type != ConfChangeType::kUpdateNode) {
      Member& member = members.try_emplace(change.node_id, context->member).first->second;
      member.is_learner = change.type == ConfChangeType::kAddLearnerNode;
    } else if (members.contains(change.node_id)) {
      members[change.node_id].peer_urls = context->member.peer_urls;
    }
  }
  if (!is_removed) return members;
  return absl::FailedPreconditionError(absl::StrCat(
      "member ", base::LogId(self), " was removed from its cluster, so --force-new-cluster cannot ",
      "start it. Use a member that was not removed, or restore a snapshot file of this one's ",
      "data (", kPageOnRestoring, ")"));
}

// Its id stays 0, which tells a forced change from one that a client asked for.
raft::ConfChange Change(ConfChangeType type, uint64_t id, const std::string& context) {
  raft::ConfChange change;
  change.type = type;
  change.node_id = id;
  change.context = base::Bytes::Copy(context);
  return change;
}

// Whether the member list is to get the URLs of the flag. The flag may be left out after the first
// start, and its default must not replace a URL that others can reach.
bool TakesPeerUrls(const Member& self, const std::vector<std::string>& of_flag) {
  if (std::ranges::is_permutation(self.peer_urls, of_flag)) return false;
  const bool takes = of_flag != UrlTexts(Config().initial_advertise_peer_urls);
  ETCDD_LOG(kWarn,
            takes ? "the member list gets the peer URLs of --initial-advertise-peer-urls"
                  : "the member list keeps its peer URLs, since --initial-advertise-peer-urls has "
                    "its default; if they are wrong, change them with `etcdctl member update`",
            {{"local-member-id", base::LogId(self.id)},
             {"listed-peer-urls", self.peer_urls},
             {"initial-advertise-peer-urls", of_flag}});
  return takes;
}

// This member becomes a voter first, so that there always is one. It takes new URLs last, since
// another member may have them.
std::vector<raft::ConfChange> ChangesToBeAlone(const BootstrapOptions& options, uint64_t id,
                                               const Members& members) {
  Member self;
  self.id = id;
  self.name = options.name;
  self.peer_urls = options.peer_urls;
  const std::string self_json = membership::MemberToJson(self);
  std::vector<raft::ConfChange> changes;
  const auto listed = members.find(id);
  if (listed == members.end()) {
    changes.push_back(Change(ConfChangeType::kAddNode, id, self_json));
  } else if (listed->second.is_learner) {
    changes.push_back(Change(ConfChangeType::kAddNode, id, membership::PromotionToJson(id)));
  }
  for (const auto& [other, member] : members) {
    if (other != id) changes.push_back(Change(ConfChangeType::kRemoveNode, other, ""));
  }
  if (listed != members.end() && TakesPeerUrls(listed->second, options.peer_urls)) {
    changes.push_back(Change(ConfChangeType::kUpdateNode, id, self_json));
  }
  return changes;
}

void EmptyChangesOfMembership(uint64_t commit, Entries* entries) {
  uint64_t discarded = 0;
  for (auto& [index, entry] : *entries) {
    if (entry.type == kNormal) continue;
    entry = {kNormal, entry.term, ""};
    ++discarded;
  }
  if (discarded == 0) return;
  ETCDD_LOG(kInfo, "discarding uncommitted WAL entries",
            {{"entry-index", entries->begin()->first},
             {"commit-index-from-wal", commit},
             {"number-of-discarded-entries", discarded}});
}

}  // namespace

absl::Status CheckCanForceNewCluster(base::FileSystem& fs, const std::string& wal_dir,
                                     const wal::SnapshotRecord& start,
                                     const membership::Cluster& cluster, uint64_t applied) {
  ETCDD_ASSIGN_OR_RETURN(const Log log, Read(fs, wal_dir, start, cluster, applied));
  return MembersAfter(cluster, log.changes).status();
}

absl::Status ForceNewCluster(base::FileSystem& fs, const BootstrapOptions& options,
                             const wal::SnapshotRecord& start, const membership::Cluster& cluster,
                             uint64_t applied) {
  ETCDD_ASSIGN_OR_RETURN(Log log, Read(fs, options.wal_dir, start, cluster, applied));
  ETCDD_ASSIGN_OR_RETURN(const Members members, MembersAfter(cluster, log.changes));
  const auto changes = ChangesToBeAlone(options, cluster.local_member_id(), members);
  Entries end = std::move(log.doubtful);
  EmptyChangesOfMembership(log.commit, &end);
  uint64_t last_index = log.summary.last_index;
  ETCDD_LOG(kInfo, "forcing restart member",
            {{"cluster-id", base::LogId(cluster.cluster_id())},
             {"local-member-id", base::LogId(cluster.local_member_id())},
             {"commit-index", log.commit},
             {"last-index", last_index},
             {"changes", changes.size()}});
  for (const raft::ConfChange& change : changes) {
    if (change.type == ConfChangeType::kRemoveNode) {
      ETCDD_LOG(kWarn,
                "--force-new-cluster removes another member, which stops if it runs; omit the flag "
                "at the next start",
                {{"removed-member-id", base::LogId(change.node_id)}});
    }
    end[++last_index] = {kConfChange, log.term, std::string(raft::Encode(change).view())};
  }
  if (log.downgrading) {
    ETCDD_LOG(kWarn, "--force-new-cluster cancels the downgrade of the cluster");
    end[++last_index] = {kNormal, log.term, std::string(CancelOfDowngrade().view())};
  }
  if (end.empty()) return absl::OkStatus();  // the only voter commits its log by itself
  std::vector<wal::EntryView> views;
  for (const auto& [index, entry] : end) {
    views.push_back({entry.type, entry.term, index, entry.data});
  }
  const wal::HardState& before = log.summary.hard_state;
  const wal::HardState state{log.term, log.term == before.term ? before.vote : 0, last_index};
  return wal::AppendWhole(fs, options.wal_dir, log.summary, state, views);
}

}  // namespace etcdd::server
