#include "server/backup/restore.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/bolt/file_view.h"
#include "raft/codec.h"
#include "server/apply/alarm_store.h"
#include "server/backup/data_dir_draft.h"
#include "server/backup/interop/newer_etcd.h"
#include "server/backup/new_members.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/consensus/raft_loop.h"
#include "server/datadir/reuse_note.h"
#include "server/membership/cluster.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"
#include "snap/membership_json.h"
#include "snap/snapshotter.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

using membership::Member;
using mvcc::Bucket;

constexpr uint64_t kFirstTerm = 1;

server::BootstrapOptions NewCluster(const RestoreOptions& options, mvcc::FeatureLevel level,
                                    const std::string& wal_dir, const base::Clock& clock) {
  server::BootstrapOptions bootstrap;
  bootstrap.name = options.name;
  bootstrap.wal_dir = wal_dir;
  bootstrap.peer_urls = options.peer_urls;
  bootstrap.others = options.others;
  bootstrap.cluster_token = options.cluster_token;
  bootstrap.member_id = options.member_id;
  bootstrap.is_restored = true;
  // Other programs restore this backup without etcdd's own state. With other ids, their members and
  // this one never take each other for one cluster.
  if (level > 0) absl::StrAppend(&bootstrap.cluster_token, "/etcdd-feature-level-", level);
  bootstrap.wal.clock = &clock;
  return bootstrap;
}

// Returns the members of the new cluster with their ids and roles, and puts them into `bootstrap`.
absl::StatusOr<std::vector<Member>> ChooseMembers(const RestoreOptions& options,
                                                  const mvcc::View& backup,
                                                  server::BootstrapOptions* bootstrap) {
  if (!options.choose_members) return server::InitialMembers(*bootstrap);
  membership::Cluster source(options.source_cluster_id, 0);
  ETCDD_RETURN_IF_ERROR(source.Restore(backup));
  ETCDD_ASSIGN_OR_RETURN(std::vector<Member> chosen,
                         options.choose_members(source, options.is_newest));
  std::set<std::string> learners;
  bootstrap->others.clear();
  for (Member& member : chosen) {
    if (member.is_learner) learners.insert(member.name);
    std::ranges::sort(member.peer_urls);
    if (member.HasAnyOf(options.peer_urls)) {
      bootstrap->name = member.name;
    } else {
      bootstrap->others.push_back({0, member.name, member.peer_urls, {}});
    }
  }
  // Members that disagree on who votes get different ids, and never form one cluster.
  for (const std::string& name : learners) {
    absl::StrAppend(&bootstrap->cluster_token, "/learner-", name);
  }
  std::vector<Member> members = server::InitialMembers(*bootstrap);
  for (Member& member : members) member.is_learner = learners.contains(member.name);
  return members;
}

// The new cluster takes the place of the one that the backup is from.
absl::Status RewriteBackend(const RestoreOptions& options, const std::vector<Member>& members,
                            mvcc::Backend& backend) {
  const std::unique_ptr<mvcc::View> view = backend.NewView();
  const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
  ETCDD_RETURN_IF_ERROR(ReplaceMembers(*view, members, *batch));
  // CORRUPT says that members differ, and all new members begin with the same data.
  apply::AlarmStore alarms;
  ETCDD_RETURN_IF_ERROR(alarms.Restore(*view));
  for (const apply::Alarm& alarm : alarms.List(apply::kAlarmCorrupt)) {
    ETCDD_LOG(kWarn, "cleared the backup's CORRUPT alarm; check the restored data",
              {{"member-id", base::LogId(alarm.member_id)}});
    alarms.Deactivate(alarm, *batch, apply::AlarmSender::kClient);
  }
  batch->Put(Bucket::kMeta, server::kConsistentIndexKey, base::BigEndian64(members.size()));
  server::DropAppliedRevision(batch.get());
  batch->Put(Bucket::kMeta, server::kTermKey, base::BigEndian64(kFirstTerm));
  if (options.bump_revisions > 0) {
    ETCDD_RETURN_IF_ERROR(server::BumpRevision(*view, options.bump_revisions, *batch));
  }
  return backend.Write(*batch);
}

absl::StatusOr<std::unique_ptr<bolt::FileView>> OpenSource(base::FileSystem& fs,
                                                           const RestoreOptions& options) {
  ETCDD_ASSIGN_OR_RETURN(auto reader, OpenBackup(fs, options.backup_path, options.skip_hash_check));
  if (!reader->HasBucket("key") || !reader->HasBucket("meta")) {
    return absl::FailedPreconditionError(
        absl::StrCat(options.backup_path, " is no backup of etcd: it has no keys or no meta data"));
  }
  auto view = std::make_unique<bolt::FileView>(std::move(reader));
  ETCDD_RETURN_IF_ERROR(CheckSnapshotVersion(*view));
  return view;
}

// The log begins behind a snapshot that contains the members' entries: whoever joins later is sent
// the whole state, and not only those entries.
absl::Status MakeLog(const Offline& offline, const server::BootstrapOptions& bootstrap,
                     const std::vector<Member>& members, const std::string& snap_dir) {
  snap::Membership document;
  for (const Member& member : members) {
    document.members.push_back({member.id, member.peer_urls, member.is_learner, member.name, {}});
  }
  const uint64_t index = members.size();
  const std::string conf_state = raft::EncodeConfState(ConfStateOf(members));
  snap::Snapshotter snapshotter(*offline.fs, *offline.clock, snap_dir);
  ETCDD_RETURN_IF_ERROR(
      snapshotter.Save({{kFirstTerm, index}, conf_state, snap::MembershipJson(document)}));
  ETCDD_RETURN_IF_ERROR(server::CreateFirstLog(*offline.fs, bootstrap));
  ETCDD_ASSIGN_OR_RETURN(auto opened, wal::Wal::Open(*offline.fs, bootstrap.wal, bootstrap.wal_dir,
                                                     {}, wal::IgnoreEntries));
  ETCDD_RETURN_IF_ERROR(opened.wal->SaveSnapshot({index, kFirstTerm, conf_state}));
  return opened.wal->Close();
}

}  // namespace

absl::Status Restore(const Offline& offline, const RestoreOptions& options,
                     const server::DataDir& target) {
  ETCDD_RETURN_IF_ERROR(CheckFree(*offline.fs, "data-dir", target));
  ETCDD_ASSIGN_OR_RETURN(const auto source, OpenSource(*offline.fs, options));
  ETCDD_RETURN_IF_ERROR(mvcc::ReadFeatureLevel(*source).status());
  return RestoreWith(offline, target, [&](const std::string& path, MakeMember make_member) {
    return MakeBackend(offline, *source, path,
                       [&](mvcc::Backend& backend) { return make_member(options, backend); });
  });
}

absl::Status RestoreWith(
    const Offline& offline, const server::DataDir& target,
    absl::FunctionRef<absl::Status(const std::string& path, MakeMember make_member)> make_backend) {
  ETCDD_ASSIGN_OR_RETURN(DataDirDraft draft, DataDirDraft::Begin(*offline.fs, target));
  server::BootstrapOptions bootstrap;
  std::vector<Member> members;
  const auto make_member = [&](const RestoreOptions& options, mvcc::Backend& backend) {
    ETCDD_ASSIGN_OR_RETURN(const mvcc::FeatureLevel level,
                           mvcc::ReadFeatureLevel(*backend.NewView()));
    bootstrap = NewCluster(options, level, draft.dir().WalDir(), *offline.clock);
    ETCDD_ASSIGN_OR_RETURN(members, ChooseMembers(options, *backend.NewView(), &bootstrap));
    ETCDD_RETURN_IF_ERROR(server::NoteRevisionReuse(*offline.fs, draft.dir(), options.reuse));
    return RewriteBackend(options, members, backend);
  };
  absl::Status status = make_backend(draft.BackendDir(), make_member);
  if (status.ok()) status = MakeLog(offline, bootstrap, members, draft.dir().SnapDir());
  if (status.ok()) status = draft.Publish();
  if (!status.ok()) draft.Abandon();
  return status;
}

}  // namespace etcdd::backup
