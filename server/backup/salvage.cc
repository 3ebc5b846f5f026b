#include "server/backup/salvage.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/index/inventory.h"
#include "mvcc/revision.h"
#include "proto/wal_metadata.pb.h"
#include "raft/codec.h"
#include "server/backup/damaged_log.h"
#include "server/backup/damaged_store.h"
#include "server/backup/data_dir_draft.h"
#include "server/base/coding.h"
#include "server/base/disk/files.h"
#include "server/base/disk/volume.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/membership/cluster.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"
#include "server/start/downgrade_in_log.h"
#include "snap/membership_json.h"
#include "snap/snapshotter.h"
#include "wal/wal.h"

namespace etcdd::backup {
namespace {

using mvcc::Bucket;
using server::DataDir;

// Of a member whose records and log no longer say who it was.
constexpr char kUnknownUrl[] = "http://localhost:2380";

class Salvager {
 public:
  Salvager(const Offline& offline, const DataDir& from, const DataDir& to)
      : offline_(offline), fs_(*offline.fs), from_(from), to_(to) {}

  // Finds out what there is, and what it takes.
  absl::Status Look() {
    ETCDD_ASSIGN_OR_RETURN(const server::BackendDir current,
                           server::CurrentBackendDir(fs_, from_.SnapDir()));
    store_path_ = current.path;
    ETCDD_ASSIGN_OR_RETURN(rescue_, mvcc::Rescue::Open(current.path));
    ETCDD_ASSIGN_OR_RETURN(facts_, ReadFacts(*rescue_));
    absl::StatusOr<DamagedLog> log = ReadDamagedLog(
        fs_, from_, facts_.index, [](const wal::EntryView&) { return absl::OkStatus(); });
    if (!log.ok() && !absl::IsNotFound(log.status())) return log.status();
    if (log.ok()) {
      log_ = *std::move(log);
    } else {
      report_.lost.push_back({from_.WalDir(), "the log is missing", "what only it held"});
    }
    if (log_.last_index > facts_.index) ETCDD_RETURN_IF_ERROR(FindLastRevision());
    index_ = applies_log_ ? facts_.index : std::max(facts_.index, log_.end_index);
    ETCDD_RETURN_IF_ERROR(cluster_.Restore(*rescue_));
    return ReadIdentity();
  }

  uint64_t bytes() const {
    return rescue_->bytes() + log_.bytes + 2 * wal::Options().segment_bytes;
  }

  absl::StatusOr<SalvageReport> Write() {
    ETCDD_ASSIGN_OR_RETURN(DataDirDraft draft, DataDirDraft::Begin(fs_, to_));
    absl::Status status = WriteStore(draft.BackendDir());
    Report();
    if (status.ok()) status = WriteLog(draft.dir());
    if (const std::string id = server::BootstrapIdPath(from_); status.ok() && fs_.Exists(id)) {
      status = base::WriteDurably(fs_, server::BootstrapIdPath(draft.dir()),
                                  base::ReadFile(fs_, id).value_or(""));
    }
    if (status.ok()) status = draft.Publish();
    if (!status.ok()) {
      draft.Abandon();
      return status;
    }
    return std::move(report_);
  }

 private:
  // Damage may have left an older state of the progress than of the keys. What is behind it comes
  // from the log then, and must not be there twice.
  absl::Status FindLastRevision() {
    applies_log_ = true;
    if (facts_.index == 0) {
      last_revision_ = 0;
      return absl::OkStatus();
    }
    const auto value = rescue_->Get(Bucket::kMeta, mvcc::kProgressKey);
    if (!value.ok() && !absl::IsNotFound(value.status())) return value.status();
    const auto progress = value.ok() ? mvcc::Progress::Decode(*value) : std::nullopt;
    if (progress && progress->index == facts_.index) {
      last_revision_ = progress->revision;
      return absl::OkStatus();
    }
    // Of a release that did not write the revision down.
    applies_log_ = std::none_of(
        rescue_->damages().begin(), rescue_->damages().end(),
        [](const mvcc::Damage& damage) { return damage.hides == mvcc::Damage::Hides::kOthers; });
    if (applies_log_) return absl::OkStatus();
    report_.lost.push_back(
        {from_.WalDir(), "cannot tell which entries the storage holds",
         absl::StrCat("what only entries ", facts_.index + 1, " to ", log_.last_index, " held")});
    return absl::OkStatus();
  }

  absl::Status ReadIdentity() {
    const std::vector<membership::Member> members = cluster_.members();
    etcdserverpb::Metadata metadata;
    if (!metadata.ParseFromString(log_.metadata) || metadata.nodeid() == 0) {
      metadata.set_nodeid(members.empty() ? membership::MakeMemberId({kUnknownUrl}, "")
                                          : members.front().id);
      metadata.set_clusterid(membership::MakeClusterId({metadata.nodeid()}));
    }
    metadata_ = metadata.SerializeAsString();
    member_id_ = metadata.nodeid();
    report_.had_others = members.size() != 1 || members.front().id != member_id_;
    return absl::OkStatus();
  }

  absl::Status WriteStore(const std::string& path) {
    ETCDD_ASSIGN_OR_RETURN(const auto backend, offline_.open_backend(path));
    // The log begins with the first entry, and makes everything anew.
    const bool from_log_alone = last_revision_ == 0;
    if (!from_log_alone) {
      const std::unique_ptr<mvcc::Loader> loader = backend->NewLoader();
      for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
        ETCDD_RETURN_IF_ERROR(CopyBucket(bucket, *loader));
      }
      ETCDD_RETURN_IF_ERROR(loader->Finish());
      const std::unique_ptr<mvcc::Batch> batch = backend->NewBatch();
      Amend(*batch);
      ETCDD_RETURN_IF_ERROR(backend->Write(*batch));
    }
    return backend->Flush();
  }

  absl::Status CopyBucket(Bucket bucket, mvcc::Loader& loader) {
    RecordReview review(facts_.compact_revision, store_path_);
    const std::string end = last_revision_ == std::numeric_limits<int64_t>::max()
                                ? std::string()
                                : mvcc::EncodeRevision({last_revision_ + 1, 0});
    absl::Status status;
    ETCDD_RETURN_IF_ERROR(rescue_->Scan(bucket, {}, bucket == Bucket::kKey ? end : std::string(),
                                        [&](std::string_view key, std::string_view value) {
                                          if (bucket == Bucket::kKey) review.Add(key, value);
                                          copied_bytes_ += key.size() + value.size();
                                          status = loader.Add(bucket, key, value);
                                          if (status.ok()) status = TellProgress();
                                          return status.ok();
                                        }));
    ETCDD_RETURN_IF_ERROR(status);
    if (bucket != Bucket::kKey) return status;
    report_.records = review.inventory().records;
    report_.revision = std::max(review.revision(), facts_.compact_revision);
    if (rescue_->damages().empty()) {
      for (Finding& finding : review.TakeFindings()) report_.lost.push_back(std::move(finding));
    }
    return status;
  }

  absl::Status TellProgress() {
    if (copied_bytes_ < told_bytes_ + (1 << 20)) return absl::OkStatus();
    told_bytes_ = copied_bytes_;
    return offline_.progress(copied_bytes_, std::max(copied_bytes_, rescue_->bytes()));
  }

  void Amend(mvcc::Batch& batch) {
    server::DropAppliedRevision(&batch);
    batch.Put(Bucket::kMeta, server::kConsistentIndexKey, base::BigEndian64(index_));
    batch.Put(Bucket::kMeta, server::kTermKey, base::BigEndian64(Term()));
    if (facts_.compact_revision < 0 || rescue_->damages().empty()) return;
    // Damage may have brought back what was compacted: the first start removes it again.
    batch.Put(Bucket::kMeta, "scheduledCompactRev",
              mvcc::EncodeRevision({facts_.compact_revision, 0}));
    batch.Delete(Bucket::kMeta, "finishedCompactRev");
  }

  uint64_t Term() const {
    return facts_.term > 0 ? facts_.term : std::max<uint64_t>(log_.hard_state.term, 1);
  }

  // A log that begins behind what the storage has.
  absl::Status WriteLog(const DataDir& dir) {
    wal::Options options;
    options.clock = offline_.clock;
    ETCDD_ASSIGN_OR_RETURN(const auto log, wal::Wal::Create(fs_, options, dir.WalDir(), metadata_));
    if (index_ > 0) ETCDD_RETURN_IF_ERROR(WriteMark(dir, *log));
    wal::HardState state = log->hard_state();
    server::DowngradeInLog downgrade(cluster_, index_);
    const auto save = [&](const wal::EntryView& entry) {
      downgrade.Take(entry);
      ++report_.entries;
      state.term = std::max(state.term, entry.term);
      return log->Save({}, absl::MakeConstSpan(&entry, 1)).status();
    };
    if (applies_log_) {
      ETCDD_RETURN_IF_ERROR(ReadDamagedLog(fs_, from_, index_, save).status());
    }
    if (log_.hard_state.term >= state.term) {
      state.term = log_.hard_state.term;
      state.vote = log_.hard_state.vote;
    }
    state.commit = std::max(state.commit, std::min(log_.hard_state.commit, log->last_index()));
    // What is lost may have added a member. Where others may exist, the forced start cancels.
    const bool downgrading = downgrade.IsEnabledAt(log->last_index());
    const bool alone = downgrade.KnowsOnly(member_id_) && report_.lost.empty();
    if (downgrading && !alone) report_.had_others = true;
    if (downgrading && alone) {
      const base::Bytes cancel = server::CancelOfDowngrade();
      const wal::EntryView last{0, state.term, log->last_index() + 1, cancel.view()};
      ETCDD_RETURN_IF_ERROR(log->Save({}, absl::MakeConstSpan(&last, 1)).status());
    }
    ETCDD_RETURN_IF_ERROR(log->Save(state, {}).status());
    return log->Close();
  }

  absl::Status WriteMark(const DataDir& dir, wal::Wal& log) {
    raft::ConfState conf_state;
    conf_state.voters = cluster_.Voters();
    conf_state.learners = cluster_.Learners();
    if (conf_state.voters.empty()) conf_state.voters = {member_id_};
    const std::string encoded = raft::EncodeConfState(conf_state);
    snap::Membership document;
    for (const membership::Member& member : cluster_.members()) {
      document.members.push_back(
          {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
    }
    snap::Snapshotter snapshotter(fs_, *offline_.clock, dir.SnapDir());
    ETCDD_RETURN_IF_ERROR(
        snapshotter.Save({{Term(), index_}, encoded, snap::MembershipJson(document)}));
    ETCDD_RETURN_IF_ERROR(log.Save({Term(), 0, index_}, {}).status());
    return log.SaveSnapshot({index_, Term(), encoded});
  }

  void Report() {
    for (const mvcc::Damage& damage : rescue_->damages()) {
      report_.lost.push_back(Describe(damage, store_path_));
    }
    for (const DamagedLog::Damage& damage : log_.damages) {
      report_.lost.push_back({base::JoinPath(from_.WalDir(), damage.file), damage.what, ""});
    }
    if (log_.lacks_end) {
      report_.lost.push_back({from_.WalDir(), "the end of the log cannot be read",
                              absl::StrCat("entries behind ", log_.last_index, ", if any")});
    }
    if (log_.first_behind_gap > 0) {
      report_.lost.push_back(
          {from_.WalDir(), "entries behind a gap cannot be applied",
           absl::StrCat("entries from ", log_.last_index + 1, " to ", log_.end_index)});
    }
  }

  const Offline& offline_;
  base::FileSystem& fs_;
  const DataDir& from_;
  const DataDir& to_;
  std::string store_path_;
  std::unique_ptr<mvcc::Rescue> rescue_;
  StoreFacts facts_;
  DamagedLog log_;
  membership::Cluster cluster_{0, 0};
  std::string metadata_;
  uint64_t member_id_ = 0;
  uint64_t index_ = 0;  // the new storage has the log up to here
  bool applies_log_ = false;
  int64_t last_revision_ = std::numeric_limits<int64_t>::max();
  uint64_t copied_bytes_ = 0;
  uint64_t told_bytes_ = 0;
  SalvageReport report_;
};

}  // namespace

absl::StatusOr<SalvageReport> Salvage(const Offline& offline, const DataDir& from,
                                      const DataDir& to) {
  ETCDD_RETURN_IF_ERROR(CheckFree(*offline.fs, "to", to));
  ETCDD_ASSIGN_OR_RETURN(const auto lock, LockUnused(*offline.fs, from));
  Salvager salvager(offline, from, to);
  ETCDD_RETURN_IF_ERROR(salvager.Look());
  const uint64_t free = base::VolumeFreeBytes(server::BackendHome(*offline.fs, to.SnapDir()));
  if (free < salvager.bytes()) {
    return absl::ResourceExhaustedError(absl::StrCat("No space left on device: ", free,
                                                     " bytes are free for ", to.root(),
                                                     ", and it may take ", salvager.bytes()));
  }
  return salvager.Write();
}

}  // namespace etcdd::backup
