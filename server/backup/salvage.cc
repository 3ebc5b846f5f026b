#include "server/backup/salvage.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/rocks_rescue.h"
#include "mvcc/index/inventory.h"
#include "mvcc/revision.h"
#include "proto/wal_metadata.pb.h"
#include "raft/codec.h"
#include "server/backup/apply_wal.h"
#include "server/backup/damaged_log.h"
#include "server/backup/damaged_store.h"
#include "server/backup/data_dir_draft.h"
#include "server/backup/salvage_loss.h"
#include "server/base/coding.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/disk/volume.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/reuse_note.h"
#include "server/health/advice.h"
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
// In the new member directory. Only the operator reads them.
constexpr char kDoubtfulKeysName[] = "doubtful-keys.txt";
constexpr char kRootPasswordName[] = "root-password.txt";

// Stands for a database of which no file is left.
class NoRecords final : public mvcc::Rescue {
 public:
  absl::StatusOr<std::string> Get(Bucket, std::string_view) const override {
    return absl::NotFoundError("no such record");
  }
  absl::Status Scan(Bucket, std::string_view, std::string_view,
                    absl::FunctionRef<bool(std::string_view, std::string_view)>) const override {
    return absl::OkStatus();
  }
  const std::vector<mvcc::Damage>& damages() const override { return damages_; }
  uint64_t bytes() const override { return 0; }

 private:
  const std::vector<mvcc::Damage> damages_ = {
      {.what = "the storage is missing", .hides = mvcc::Damage::Hides::kKeys}};
};

bool HidesData(const std::vector<Finding>& findings) {
  return std::ranges::any_of(findings, [](const Finding& one) { return !one.lost.empty(); });
}

absl::Status OtherHistory() {
  return absl::AbortedError("the WAL does not lead to the records of the database");
}

class Salvager {
 public:
  Salvager(const Offline& offline, const DataDir& from, const DataDir& to)
      : offline_(offline), fs_(*offline.fs), from_(from), to_(to) {}

  // Aborted: the database was to be rebuilt, but the WAL is not its whole history.
  absl::StatusOr<SalvageReport> Run(bool may_rebuild) {
    ETCDD_RETURN_IF_ERROR(Look(may_rebuild));
    ETCDD_RETURN_IF_ERROR(CheckSpace());
    ETCDD_ASSIGN_OR_RETURN(DataDirDraft draft, DataDirDraft::Begin(fs_, to_));
    absl::Status status = Fill(draft);
    if (status.ok()) status = WriteNotes(draft.dir());
    if (status.ok()) status = draft.Publish();
    if (!status.ok()) {
      draft.Abandon();
      return status;
    }
    return std::move(report_);
  }

 private:
  // Finds out what there is, and what it takes.
  absl::Status Look(bool may_rebuild) {
    ETCDD_ASSIGN_OR_RETURN(const server::BackendDir current,
                           server::CurrentBackendDir(fs_, from_.SnapDir()));
    auto opened = mvcc::Rescue::Open(current.path);
    absl::Status found = opened.status();
    const bool is_missing = !current.exists || absl::IsNotFound(found);
    if (!found.ok() && !(is_missing && fs_.Exists(from_.VersionFile()))) return found;
    rescue_ = found.ok() ? *std::move(opened) : std::make_unique<NoRecords>();
    ETCDD_ASSIGN_OR_RETURN(store_, ReviewStore(*rescue_, current.path));
    ETCDD_RETURN_IF_ERROR(ReadLogAfter(facts_.index));
    if (facts_.index == 0 && log_.newest.index > 0 && !HidesData(store_.findings)) {
      store_.findings.push_back({current.path, "it is older than the log", "all its records"});
      store_.lacks_auth_records = true;
    }
    if (may_rebuild && !store_.findings.empty()) {
      ETCDD_RETURN_IF_ERROR(ReadLogAfter(0));
      rebuilds_ = applies_log_ = HasWholeHistory();
      if (rebuilds_) return ReadIdentity();
      ETCDD_RETURN_IF_ERROR(ReadLogAfter(facts_.index));
    }
    if (!found.ok()) {
      return absl::NotFoundError(
          absl::StrCat("the database ", current.path,
                       " is missing or empty, and the WAL does not have the whole history. See ",
                       server::kPageOnRestoring));
    }
    report_.lost.insert(report_.lost.end(), store_.findings.begin(), store_.findings.end());
    if (log_.last_index > facts_.index) ETCDD_RETURN_IF_ERROR(FindLastRevision());
    index_ = applies_log_ ? facts_.index : std::max(facts_.index, log_.end_index);
    ReportLog();
    report_.is_lossy = HidesData(report_.lost) || LacksRecords();
    ETCDD_RETURN_IF_ERROR(cluster_.Restore(*rescue_));
    return ReadIdentity();
  }

  absl::Status ReadLogAfter(uint64_t index) {
    absl::StatusOr<DamagedLog> log =
        ReadDamagedLog(fs_, from_, index, [](const wal::EntryView&) { return absl::OkStatus(); });
    if (!absl::IsNotFound(log.status())) ETCDD_RETURN_IF_ERROR(log.status());
    if (log.ok()) {
      log_ = *std::move(log);
    } else {
      report_.lost = {{from_.WalDir(), "the log is missing", "what only it held"}};
    }
    return absl::OkStatus();
  }

  // The log of a restored member has the first entry too, but not the backup's data. The entries of
  // etcd do not say by which rules it has applied them.
  bool HasWholeHistory() const {
    const auto& marks = log_.snapshot_terms;
    const bool is_restored = !marks.empty() && marks.begin()->second == server::kFoundingTerm;
    return !is_restored && !fs_.Exists(from_.EtcdLogEndFile()) && log_.damages.empty() &&
           log_.first_behind_gap == 0 &&
           log_.last_index >= std::max({log_.end_index, facts_.index, uint64_t{1}});
  }

  bool LacksRecords() const {
    return HidesData(store_.findings) || store_.last_lost_revision > 0 || store_.lacks_auth_records;
  }

  absl::Status CheckSpace() const {
    // The entries go into both the WAL and the database.
    const uint64_t bytes = rescue_->bytes() + 2 * log_.bytes + 2 * wal::Options().segment_bytes;
    const uint64_t free = base::VolumeFreeBytes(server::BackendHome(fs_, to_.SnapDir()));
    if (free >= bytes) return absl::OkStatus();
    return absl::ResourceExhaustedError(absl::StrCat("No space left on device: ", free,
                                                     " bytes are free for ", to_.root(),
                                                     ", and it may take ", bytes));
  }

  // The revision that the database had at its index.
  std::optional<int64_t> StoredRevision() const {
    const auto progress =
        mvcc::Progress::Decode(rescue_->Get(Bucket::kMeta, mvcc::kProgressKey).value_or(""));
    if (!progress || progress->index != facts_.index) return std::nullopt;
    return progress->revision;
  }

  // Damage may have left an older state of the progress than of the keys. What is behind it comes
  // from the log then, and must not be there twice.
  absl::Status FindLastRevision() {
    last_revision_ = StoredRevision();
    // A restore and early releases do not write the revision down.
    const bool knows_index =
        facts_.index == 0 ? store_.records == 0
                          : std::ranges::count(rescue_->damages(), mvcc::Damage::Hides::kOthers,
                                               &mvcc::Damage::hides) == 0;
    applies_log_ = last_revision_.has_value() || knows_index;
    if (applies_log_) return absl::OkStatus();
    report_.lost.push_back(
        {from_.WalDir(), "cannot tell which entries the storage holds",
         absl::StrCat("what only entries ", facts_.index + 1, " to ", log_.last_index, " held")});
    return absl::OkStatus();
  }

  absl::Status ReadIdentity() {
    if (ids_.ParseFromString(log_.metadata) && ids_.nodeid() != 0) return absl::OkStatus();
    const std::vector<membership::Member> members = cluster_.members();
    ids_.set_nodeid(members.empty() ? membership::MakeMemberId({kUnknownUrl}, "")
                                    : members.front().id);
    ids_.set_clusterid(membership::MakeClusterId({ids_.nodeid()}));
    return absl::OkStatus();
  }

  absl::Status Fill(const DataDirDraft& draft) {
    const DataDir& dir = draft.dir();
    ETCDD_ASSIGN_OR_RETURN(const std::shared_ptr<mvcc::Backend> backend,
                           offline_.open_backend(draft.BackendDir()));
    if (!rebuilds_) ETCDD_RETURN_IF_ERROR(CopyStore(*backend));
    ETCDD_RETURN_IF_ERROR(CopySmallFiles(dir));
    ETCDD_RETURN_IF_ERROR(WriteLog(dir));
    ETCDD_RETURN_IF_ERROR(rebuilds_ ? Rebuild(dir, backend) : ApplyLog(dir, backend, nullptr));
    ETCDD_RETURN_IF_ERROR(cluster_.Restore(*backend->NewView()));
    report_.had_others |=
        cluster_.members().size() != 1 || cluster_.member(ids_.nodeid()) == nullptr;
    if (report_.is_lossy) {
      ETCDD_RETURN_IF_ERROR(AssessLoss(*backend));
      ETCDD_RETURN_IF_ERROR(BeginNewCluster(dir, *backend));
    }
    return backend->Flush();
  }

  absl::Status CopySmallFiles(const DataDir& dir) {
    for (const auto& [from, to] :
         {std::pair(server::BootstrapIdPath(from_), server::BootstrapIdPath(dir)),
          std::pair(from_.EtcdClusterFile(), dir.EtcdClusterFile()),
          std::pair(from_.EtcdLogEndFile(), dir.EtcdLogEndFile())}) {
      const absl::StatusOr<std::string> content = base::ReadFile(fs_, from);
      if (content.ok()) ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs_, to, *content));
    }
    return absl::OkStatus();
  }

  // A member without a loss may return to its cluster, which decides about the other entries.
  absl::Status ApplyLog(const DataDir& dir, const std::shared_ptr<mvcc::Backend>& backend,
                        const AfterEntry& check) {
    const auto after_entry = [&](const raft::Entry& entry, int64_t revision) {
      copied_bytes_ += entry.data.size();
      ETCDD_RETURN_IF_ERROR(TellProgress());
      return check ? check(entry, revision) : absl::OkStatus();
    };
    const WalPart part = report_.is_lossy ? WalPart::kAllRequests : WalPart::kCommitted;
    ETCDD_ASSIGN_OR_RETURN(const AppliedWal applied,
                           ApplyWal(offline_, dir, backend, part, after_entry));
    index_ = applied.index;
    report_.revision = applied.revision;
    report_.records = applied.records;
    return absl::OkStatus();
  }

  // A failover's bump of the revision and a leader's snapshot change a database without an entry.
  // So the result counts only if it agrees with what can still be read.
  absl::Status Rebuild(const DataDir& dir, const std::shared_ptr<mvcc::Backend>& backend) {
    const std::optional<int64_t> stored = StoredRevision();
    report_.rebuilt = store_.findings;
    for (Finding& finding : report_.rebuilt) finding.lost.clear();
    report_.is_lossy = !stored.has_value() && store_.records == 0;
    if (report_.is_lossy) {
      report_.lost.push_back({from_.WalDir(), "no record is left to compare the log with",
                              "the revision that a failover has bumped, if any"});
    }
    const auto check = [&](const raft::Entry& entry, int64_t revision) {
      const auto mark = log_.snapshot_terms.find(entry.index);
      const bool differs = (mark != log_.snapshot_terms.end() && mark->second != entry.term) ||
                           (entry.index == facts_.index && stored.value_or(revision) != revision);
      return differs ? OtherHistory() : absl::OkStatus();
    };
    ETCDD_RETURN_IF_ERROR(ApplyLog(dir, backend, check));
    bool agrees = true;
    ETCDD_RETURN_IF_ERROR(
        rescue_->Scan(Bucket::kKey, {}, {}, [&](std::string_view key, std::string_view value) {
          const absl::StatusOr<std::string> rebuilt = backend->Get(Bucket::kKey, key);
          agrees = rebuilt.ok() && *rebuilt == value;
          return agrees;
        }));
    return agrees ? absl::OkStatus() : OtherHistory();
  }

  absl::Status AssessLoss(mvcc::Backend& backend) {
    Loss loss{.stored_index = facts_.index, .applied_index = applies_log_ ? index_ : facts_.index};
    if (!rebuilds_) {
      loss.last_revision = store_.last_lost_revision;
      loss.has_records = LacksRecords();
      loss.has_auth_records = store_.lacks_auth_records;
    }
    ETCDD_ASSIGN_OR_RETURN(report_.doubtful_keys, DoubtfulKeys(fs_, from_, *rescue_, loss));
    ETCDD_ASSIGN_OR_RETURN(SalvagedAuth access, CloseAccess(fs_, from_, *rescue_, loss, backend));
    report_.has_auth = access.is_enabled;
    report_.removed_users = std::move(access.removed_users);
    root_password_ = std::move(access.root_password);
    if (!report_.doubtful_keys.empty()) {
      report_.doubtful_keys_file = base::JoinPath(to_.MemberDir(), kDoubtfulKeysName);
    }
    if (!root_password_.empty()) {
      report_.root_password_file = base::JoinPath(to_.MemberDir(), kRootPasswordName);
    }
    return absl::OkStatus();
  }

  // Its log has no entries, so that nobody builds other data from them.
  absl::Status BeginNewCluster(const DataDir& dir, mvcc::Backend& backend) {
    ids_.set_clusterid(
        membership::MakeClusterId({ids_.clusterid(), base::NewSystemRandom()->Next()}));
    ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, server::BootstrapIdPath(dir)));
    ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, dir.EtcdLogEndFile()));
    ETCDD_RETURN_IF_ERROR(base::RemoveContents(fs_, dir.WalDir()));
    index_ = std::max<uint64_t>(index_, 1);
    const uint64_t term = std::max(Term(), log_.hard_state.term);
    const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
    PutPosition(term, *batch);
    if (cluster_.downgrade().enabled) cluster_.SetDowngrade({}, *batch);
    ETCDD_RETURN_IF_ERROR(backend.Write(*batch));
    ETCDD_ASSIGN_OR_RETURN(const auto log, CreateLog(dir));
    ETCDD_RETURN_IF_ERROR(WriteMark(dir, term, *log));
    return log->Close();
  }

  absl::Status WriteNotes(const DataDir& dir) {
    std::string keys;
    for (const std::string& key : report_.doubtful_keys) {
      absl::StrAppend(&keys, absl::CHexEscape(key), "\n");
    }
    const auto write = [&](const char* name, const std::string& text) {
      const std::string path = base::JoinPath(dir.MemberDir(), name);
      return text.empty() ? base::RemoveDurably(fs_, path) : base::WriteDurably(fs_, path, text);
    };
    ETCDD_RETURN_IF_ERROR(server::NoteRevisionReuse(
        fs_, dir, membership::FindRevisionReuse({.may_lack_writes = report_.is_lossy})));
    ETCDD_RETURN_IF_ERROR(write(kDoubtfulKeysName, keys));
    return write(kRootPasswordName, root_password_.empty() ? "" : root_password_ + "\n");
  }

  absl::Status CopyStore(mvcc::Backend& backend) {
    const std::unique_ptr<mvcc::Loader> loader = backend.NewLoader();
    for (const Bucket bucket : mvcc::ReplicatedBuckets()) {
      ETCDD_RETURN_IF_ERROR(CopyBucket(bucket, *loader));
    }
    ETCDD_RETURN_IF_ERROR(loader->Finish());
    const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
    Amend(*batch);
    return backend.Write(*batch);
  }

  absl::Status CopyBucket(Bucket bucket, mvcc::Loader& loader) {
    const std::string end = bucket == Bucket::kKey && last_revision_.has_value()
                                ? mvcc::EncodeRevision({*last_revision_ + 1, 0})
                                : std::string();
    absl::Status status;
    ETCDD_RETURN_IF_ERROR(
        rescue_->Scan(bucket, {}, end, [&](std::string_view key, std::string_view value) {
          copied_bytes_ += key.size() + value.size();
          status = loader.Add(bucket, key, value);
          if (status.ok()) status = TellProgress();
          return status.ok();
        }));
    return status;
  }

  absl::Status TellProgress() {
    if (copied_bytes_ < told_bytes_ + (1 << 20)) return absl::OkStatus();
    told_bytes_ = copied_bytes_;
    return offline_.progress(copied_bytes_, std::max(copied_bytes_, rescue_->bytes() + log_.bytes));
  }

  void PutPosition(uint64_t term, mvcc::Batch& batch) const {
    batch.Put(Bucket::kMeta, server::kConsistentIndexKey, base::BigEndian64(index_));
    batch.Put(Bucket::kMeta, server::kTermKey, base::BigEndian64(term));
  }

  void Amend(mvcc::Batch& batch) {
    server::DropAppliedRevision(&batch);
    if (index_ > 0) PutPosition(Term(), batch);
    if (facts_.compact_revision < 0 || rescue_->damages().empty()) return;
    // Damage may have brought back what was compacted: the first start removes it again.
    batch.Put(Bucket::kMeta, "scheduledCompactRev",
              mvcc::EncodeRevision({facts_.compact_revision, 0}));
    batch.Delete(Bucket::kMeta, "finishedCompactRev");
  }

  uint64_t Term() const {
    return facts_.term > 0 ? facts_.term : std::max<uint64_t>(log_.hard_state.term, 1);
  }

  absl::StatusOr<std::unique_ptr<wal::Wal>> CreateLog(const DataDir& dir) {
    wal::Options options;
    options.clock = offline_.clock;
    return wal::Wal::Create(fs_, options, dir.WalDir(), ids_.SerializeAsString());
  }

  // A log that begins behind what the storage has.
  absl::Status WriteLog(const DataDir& dir) {
    ETCDD_ASSIGN_OR_RETURN(const auto log, CreateLog(dir));
    if (index_ > 0) ETCDD_RETURN_IF_ERROR(WriteMark(dir, Term(), *log));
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
    state.commit =
        std::max({state.commit, facts_.index, std::min(log_.hard_state.commit, log->last_index())});
    const bool downgrading = downgrade.IsEnabledAt(log->last_index());
    // Where others may exist, the forced start cancels.
    const bool alone = downgrade.KnowsOnly(ids_.nodeid());
    if (alone) state.commit = log->last_index();  // its own WAL is a quorum
    if (downgrading && !alone) report_.had_others = true;
    if (downgrading && alone) {
      const base::Bytes cancel = server::CancelOfDowngrade();
      const wal::EntryView last{0, state.term, log->last_index() + 1, cancel.view()};
      ETCDD_RETURN_IF_ERROR(log->Save({}, absl::MakeConstSpan(&last, 1)).status());
    }
    ETCDD_RETURN_IF_ERROR(log->Save(state, {}).status());
    return log->Close();
  }

  absl::Status WriteMark(const DataDir& dir, uint64_t term, wal::Wal& log) {
    raft::ConfState conf_state;
    conf_state.voters = cluster_.Voters();
    conf_state.learners = cluster_.Learners();
    if (conf_state.voters.empty()) conf_state.voters = {ids_.nodeid()};
    const std::string encoded = raft::EncodeConfState(conf_state);
    snap::Membership document;
    for (const membership::Member& member : cluster_.members()) {
      document.members.push_back(
          {member.id, member.peer_urls, member.is_learner, member.name, member.client_urls});
    }
    snap::Snapshotter snapshotter(fs_, *offline_.clock, dir.SnapDir());
    ETCDD_RETURN_IF_ERROR(
        snapshotter.Save({{term, index_}, encoded, snap::MembershipJson(document)}));
    ETCDD_RETURN_IF_ERROR(log.Save({term, 0, index_}, {}).status());
    return log.SaveSnapshot({index_, term, encoded});
  }

  void ReportLog() {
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
  std::unique_ptr<mvcc::Rescue> rescue_;
  StoreReview store_;
  const StoreFacts& facts_ = store_.facts;
  DamagedLog log_;
  membership::Cluster cluster_{0, 0};
  etcdserverpb::Metadata ids_;
  uint64_t index_ = 0;  // the new storage has the log up to here
  bool applies_log_ = false;
  bool rebuilds_ = false;                 // from the log alone
  std::optional<int64_t> last_revision_;  // later records are not copied
  std::string root_password_;
  uint64_t copied_bytes_ = 0;
  uint64_t told_bytes_ = 0;
  SalvageReport report_;
};

}  // namespace

absl::StatusOr<SalvageReport> Salvage(const Offline& offline, const DataDir& from,
                                      const DataDir& to) {
  ETCDD_RETURN_IF_ERROR(CheckFree(*offline.fs, "to", to));
  ETCDD_ASSIGN_OR_RETURN(const auto lock, LockUnused(*offline.fs, from));
  auto report = Salvager(offline, from, to).Run(/*may_rebuild=*/true);
  if (report.status() != OtherHistory()) return report;
  return Salvager(offline, from, to).Run(/*may_rebuild=*/false);
}

}  // namespace etcdd::backup
