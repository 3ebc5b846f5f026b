#include "server/backup/interop/etcd_members.h"

#include <map>
#include <string>
#include <utility>

#include "mvcc/backend/overlay.h"
#include "proto/membership.pb.h"
#include "proto/parse.h"
#include "raft/conf_change.h"
#include "raft/types.h"
#include "server/apply/wire.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/membership/cluster.h"
#include "server/membership/cluster_version.h"
#include "snap/membership_json.h"
#include "snap/snapshot_file.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

using base::JoinPath;
using membership::Member;
using mvcc::Bucket;

constexpr membership::Version kFirstWithAllInTheDatabase{3, 6};

// The members as the log goes on.
class Members {
 public:
  explicit Members(std::vector<Member> members) {
    for (Member& member : members) by_id_[member.id] = std::move(member);
  }

  // Entries that etcd takes without effect have none here.
  void Take(const wal::EntryView& entry) {
    if (entry.type == static_cast<int32_t>(raft::EntryType::kConfChange)) {
      const auto change = raft::DecodeConfChange(entry.data);
      if (change.ok()) TakeChange(*change);
    } else if (const auto request = apply::ParseInternalRequest(entry.data)) {
      TakeAttributes(*request);
    }
  }

  std::vector<Member> List() const {
    std::vector<Member> members;
    for (const auto& [id, member] : by_id_) members.push_back(member);
    return members;
  }

 private:
  void TakeChange(const raft::ConfChange& change) {
    if (change.type == raft::ConfChangeType::kRemoveNode) {
      by_id_.erase(change.node_id);
      return;
    }
    auto context = membership::MemberChangeFromJson(change.context.view());
    if (!context.ok()) return;
    const auto known = by_id_.find(change.node_id);
    if (context->is_promote) {
      if (known != by_id_.end()) known->second.is_learner = false;
    } else if (change.type == raft::ConfChangeType::kUpdateNode) {
      if (known != by_id_.end()) known->second.peer_urls = std::move(context->member.peer_urls);
    } else if (known == by_id_.end()) {
      context->member.is_learner = change.type == raft::ConfChangeType::kAddLearnerNode;
      by_id_[change.node_id] = std::move(context->member);
    }
  }

  void TakeAttributes(const apply::InternalRequest& request) {
    uint64_t id = 0;
    Member attributes;
    if (request.kind == apply::RequestKind::kClusterMemberAttrSet) {
      membershippb::ClusterMemberAttrSetRequest set;
      if (!proto::ParseKnownFields(request.body, &set)) return;
      id = set.member_id();
      attributes.name = set.member_attributes().name();
      attributes.client_urls = {set.member_attributes().client_urls().begin(),
                                set.member_attributes().client_urls().end()};
    } else if (request.kind == apply::RequestKind::kV2) {
      const auto put = apply::ParseV2Request(request.body);
      if (!put || put->method != "PUT") return;
      id = membership::MemberIdFromAttributesPath(put->path).value_or(0);
      auto parsed = membership::AttributesFromJson(put->value);
      if (id == 0 || !parsed.ok()) return;
      attributes = *std::move(parsed);
    }
    const auto known = by_id_.find(id);
    if (known == by_id_.end()) return;
    known->second.name = std::move(attributes.name);
    known->second.client_urls = std::move(attributes.client_urls);
  }

  std::map<uint64_t, Member> by_id_;
};

}  // namespace

absl::StatusOr<bool> MayHaveOldMembers(const mvcc::View& database) {
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(database));
  const auto version = membership::ParseVersion(cluster.version());
  return !version.has_value() || *version < kFirstWithAllInTheDatabase;
}

absl::StatusOr<std::vector<Member>> MembersOfSnapshot(std::string_view document) {
  ETCDD_ASSIGN_OR_RETURN(const snap::Membership read, snap::ParseMembershipJson(document));
  std::vector<Member> members;
  for (const snap::MemberDescription& one : read.members) {
    members.push_back({one.id, one.name, one.peer_urls, one.client_urls, one.is_learner});
  }
  return members;
}

absl::StatusOr<std::vector<Member>> MembersAt(base::FileSystem& fs, const server::DataDir& dir,
                                              uint64_t applied) {
  ETCDD_ASSIGN_OR_RETURN(auto marks, wal::ValidSnapshotRecords(fs, dir.WalDir()));
  std::vector<Member> begin;
  // As etcd, which starts from the newest snapshot that it can read.
  for (; !marks.empty() && marks.back().index > 0; marks.pop_back()) {
    const std::string name = snap::FormatSnapshotName({marks.back().term, marks.back().index});
    const auto content = base::ReadFile(fs, JoinPath(dir.SnapDir(), name));
    const auto snapshot = content.ok() ? snap::DecodeSnapshotFile(*content) : content.status();
    auto members = snapshot.ok() ? MembersOfSnapshot(snapshot->data) : snapshot.status();
    if (members.ok()) {
      begin = *std::move(members);
      break;
    }
    ETCDD_LOG(kWarn, "skipped a snapshot file", {{"path", name}, base::LogField(members.status())});
  }
  // A later entry may take the place of one that was never committed.
  std::map<uint64_t, std::pair<wal::EntryView, std::string>> changes;
  const auto visit = [&](const wal::EntryView& entry, const wal::Place&) {
    changes.erase(changes.lower_bound(entry.index), changes.end());
    if (entry.index > applied) return;
    if (entry.type == static_cast<int32_t>(raft::EntryType::kNormal)) {
      const auto request = apply::ParseInternalRequest(entry.data);
      if (!request || (request->kind != apply::RequestKind::kV2 &&
                       request->kind != apply::RequestKind::kClusterMemberAttrSet)) {
        return;
      }
    }
    changes.emplace(entry.index, std::pair(entry, std::string(entry.data)));
  };
  const wal::SnapshotRecord start = marks.empty() ? wal::SnapshotRecord() : marks.back();
  ETCDD_RETURN_IF_ERROR(wal::ReadLog(fs, dir.WalDir(), start, visit).status());
  Members members(std::move(begin));
  for (auto& [index, change] : changes) {
    change.first.data = change.second;
    members.Take(change.first);
  }
  return members.List();
}

std::unique_ptr<const mvcc::View> WithMembers(std::unique_ptr<const mvcc::View> view,
                                              const std::vector<Member>& members) {
  mvcc::BucketRecords records;
  for (const Member& one : members) records[base::LogId(one.id)] = membership::MemberToJson(one);
  return mvcc::WithBucket(std::move(view), Bucket::kMembers, std::move(records));
}

}  // namespace etcdd::backup
