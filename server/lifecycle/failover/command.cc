#include "server/lifecycle/failover/command.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/metrics.h"
#include "server/base/status_macros.h"
#include "server/datadir/reuse_note.h"
#include "server/health/advice.h"
#include "server/lifecycle/failover/sources.h"
#include "server/lifecycle/options.h"

namespace etcdd::server {
namespace {

// A copy of the member's own history.
struct NamedSource {
  std::string name;
  membership::DataCopy data;
  const char* advice = "";
};

std::string TermText(uint64_t term) { return term == 0 ? "" : absl::StrCat(", term ", term); }

std::string BestSourceText(const std::vector<NamedSource>& sources) {
  const NamedSource* best = &sources.front();
  for (const NamedSource& one : sources) {
    // At an equal index, a source that hides its term is no better as far as anyone can tell.
    const bool is_ahead = one.data.term != 0 || one.data.index > best->data.index;
    if (is_ahead && CompareData(one.data, best->data) == membership::DataOrder::kNewer) best = &one;
  }
  for (const NamedSource& one : sources) {
    const membership::DataOrder order = CompareData(one.data, best->data);
    if (order == membership::DataOrder::kOlder || order == membership::DataOrder::kSame) continue;
    return absl::StrCat("not known, because ", one.data.term == 0 ? one.name : best->name,
                        " does not tell its term. Run this command on each member: the highest "
                        "term counts, and then the highest index");
  }
  return best->name + best->advice;
}

class FailoverCommand {
 public:
  FailoverCommand(Host& host, const Config& config, const FailoverCommandParts& parts)
      : host_(host), config_(config), parts_(parts) {}

  absl::Status Run(const FailoverRequest& request) {
    ETCDD_ASSIGN_OR_RETURN(const DirectoryState state, LockAndRead());
    ETCDD_ASSIGN_OR_RETURN(FailoverPlan plan, PlanFailover(host_, config_, state, request));
    FailoverRecord& record = plan.record;
    if (!plan.refusal.ok()) {
      return absl::FailedPreconditionError(absl::StrCat(
          config_.name, " does not fail over: ", plan.refusal.message(), ". Nothing was changed. ",
          plan.may_overrule ? "To give up the other cluster's writes, stop it and " +
                                  Advice(Remedy::kOverruleFailover, {}) + "; otherwise see "
                            : "See ",
          kPageOnRefusedFailover));
    }
    if (!state.failover && !state.noted.removed && record.others.empty() &&
        fs_.Exists(FailoverRecordPath(dir_))) {
      Say(config_.name + " has failed over already, and is the only member. Nothing was changed.");
      return absl::OkStatus();
    }
    ListSources(plan, /*has_read_archive=*/request.read_archive != nullptr);
    if (request.is_dry_run && record.stage == FailoverRecord::Stage::kWritten) {
      Say(config_.name + " has failed over already. Start it with the same settings.");
      Say("If that was over an hour ago, first run this command without --dry-run.");
      return absl::OkStatus();
    }
    if (request.is_dry_run) {
      Say(absl::StrCat("Dry run: ", config_.name,
                       " would become the only voter, and bump its revision by ",
                       record.bump_revisions, ". Nothing was changed."));
      if (record.highest_revision != 0) {
        Say(absl::StrCat("It repeats that bump until it is well above revision ",
                         record.highest_revision, "."));
      }
      WarnOfReuse(record);
      return absl::OkStatus();
    }
    // The others cannot be brought back once they are removed.
    ETCDD_CHECK(lock_ != nullptr && plan.refusal.ok() && !request.is_dry_run);
    ETCDD_CHECK(state.log == DirectoryState::Log::kPresent && !state.yielded.has_value());
    ETCDD_RETURN_IF_ERROR(Write(&record));
    if (record.last_revision != 0) {
      Say(absl::StrCat("last revision: ", record.last_revision));
      Say(absl::StrCat("new revision: ",
                       static_cast<uint64_t>(record.last_revision) + record.bump_revisions));
      Say("The new cluster lacks all writes after the last revision.");
    }
    if (record.archived_revision > record.last_revision) {
      Say("The archive holds newer writes. After the start, `etcddutl backup lost-writes` fetches "
          "them.");
    }
    WarnOfReuse(record);
    if (record.accepts_later_writes) Say("It also gives up all later writes of the old site.");
    Say(config_.name +
        " is the only voter. Start it with the same settings, and keep the other members stopped.");
    if (record.asks_peers) Say("If you do not start it within an hour, run this command again.");
    return absl::OkStatus();
  }

 private:
  void Say(const std::string& line) const { parts_.print(line); }

  void WarnOfReuse(const FailoverRecord& record) const {
    const membership::RevisionReuse reuse = ReuseAfter(record);
    if (reuse != membership::RevisionReuse::kNone) Say("Warning: " + ReuseText(reuse) + ".");
  }

  absl::StatusOr<DirectoryState> LockAndRead() {
    using State = DirectoryState;
    const absl::Status no_data = absl::FailedPreconditionError(
        absl::StrCat(dir_.root(),
                     " holds no member with a WAL. Give the member's settings with --env-file or "
                     "--config-file, and check that its disks are mounted"));
    ETCDD_ASSIGN_OR_RETURN(State state, ReadDirectory(fs_, config_, /*is_locked=*/false));
    if (state.layout == State::Layout::kVersionLost) {
      return absl::DataLossError(dir_.VersionFile() + " is missing or corrupt");
    }
    if (state.layout == State::Layout::kEtcd) {
      return absl::FailedPreconditionError(absl::StrCat(
          dir_.root(),
          " belongs to etcd. To make that member the only voter, start etcd once with "
          "--force-new-cluster, and then restart all clients that watch or cache keys. "
          "Nothing was changed. See ",
          kPageOnQuorumLoss));
    }
    ETCDD_RETURN_IF_ERROR(state.problem);
    if (state.layout != State::Layout::kOurs) return no_data;
    ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(fs_, dir_));
    if (lock_ == nullptr) {
      return absl::FailedPreconditionError(
          absl::StrCat("another process uses ", dir_.root(), ": stop the member first"));
    }
    ETCDD_ASSIGN_OR_RETURN(state, ReadDirectory(fs_, config_, /*is_locked=*/true));
    if (state.log != State::Log::kPresent) return no_data;
    if (state.note == State::Note::kDeleting || state.note == State::Note::kSettingAside) {
      return absl::FailedPreconditionError(
          "a repair has begun to replace this member's files. Fail over to another member");
    }
    return state;
  }

  void ListSources(const FailoverPlan& plan, bool has_read_archive) {
    const FailoverRecord& record = plan.record;
    std::vector<NamedSource> sources = {
        {"this member",
         {.term = record.log_term, .index = record.log_index, .commit_index = plan.commit_index}}};
    Say(absl::StrCat(config_.name, " (this member): raft index ", record.log_index,
                     TermText(record.log_term)));
    std::string untold;
    for (const SurveyedPeer& peer : plan.peers) {
      if (peer.kind == SurveyedPeer::Kind::kSilent) {
        Say(absl::StrCat(peer.Label(), ": no answer, so it may still run",
                         peer.error.empty() ? "" : ": ", peer.error));
      } else if (!HasSameHistory(FormerData(record), peer) || HasBegunAnew(record, peer) ||
                 record.removed_ids.contains(peer.MemberId())) {
        Say(peer.Label() + ": has no data of this cluster");
      } else if (const uint64_t index = peer.identity.log_index; index == 0) {
        Say(peer.Label() +
            ": runs, and does not tell its raft index. It may run an etcdd that is too old");
        untold = peer.Label();
      } else {
        Say(absl::StrCat(peer.Label(), ": raft index ", index, TermText(peer.identity.log_term)));
        sources.push_back({peer.Label(),
                           {.term = peer.identity.log_term, .index = index},
                           ". A failover there loses less"});
      }
    }
    if (!plan.archive.ok()) {
      Say(absl::StrCat("the archive: not checked: ", plan.archive.status().message()));
    } else if (const auto& own = plan.archive->own) {
      Say(absl::StrCat("the archive: raft index ", own->index, ", revision ", own->revision,
                       ", timeline ", own->name, TermText(own->term)));
      sources.push_back(
          {"the archive", {.term = own->term, .index = own->index, .commit_index = own->index}});
    } else if (has_read_archive) {
      Say("the archive: has no data of this cluster");
    }
    for (const ArchivedTimeline& other : plan.archive.value_or(ArchivedHistory()).others) {
      Say(absl::StrCat("the archive also has timeline ", other.name, ", up to revision ",
                       other.revision,
                       other.is_abandoned ? ", which ended while this cluster went on" : "",
                       ". This failover does not keep its writes"));
    }
    if (untold.empty()) return Say("most writes: " + BestSourceText(sources));
    Say(absl::StrCat("most writes: not known, because ", untold,
                     " does not tell its raft index. `etcdctl endpoint status` shows it. If it is "
                     "above this member's commit index, ",
                     plan.commit_index, ", that member has more writes"));
  }

  // An operator who takes the error for a refusal might start this member beside its old cluster.
  absl::Status WithEffect(const absl::Status& error) const {
    const auto stored = ReadFailoverRecord(fs_, dir_).value_or(std::nullopt);
    if (!stored.has_value() || stored->stage != FailoverRecord::Stage::kPrepared) return error;
    return {error.code(),
            absl::StrCat(error.message(), ". The failover has begun, and the next start of ",
                         config_.name, " may complete it. Fix the cause, and repeat this command. ",
                         "If the former cluster is to go on instead, keep this member stopped, ",
                         "and replace it (docs/membership.md)")};
  }

  absl::Status Write(FailoverRecord* record) {
    const MemoryBudget& memory = parts_.memory;
    ServerMetrics counts(&metrics_);
    const EtcdServerParts no_server;
    MemberStorage storage({&config_, &fs_, &host_.clock(), &counts, parts_.open_backend, nullptr,
                           [](const absl::Status&) {}, &no_server});
    ETCDD_RETURN_IF_ERROR(storage.Open());
    StoppedMember member{storage.backend(), LogOptions(config_, memory, &counts),
                         ServerOptions(config_, memory)};
    member.log.backend_existed = storage.backend_existed();
    member.log.backend_path = storage.backend_path();
    member.log.wal.clock = &host_.clock();
    member.log.wal.disk_free_bytes = parts_.wal_free_bytes;
    absl::Status written = WriteFailover(host_, config_, std::move(member), record);
    if (!absl::IsFailedPrecondition(written) || !record->removed_ids.contains(record->member_id)) {
      return written.ok() ? written : WithEffect(written);
    }
    // The server's error names a flag that this command lacks.
    return absl::FailedPreconditionError(absl::StrCat(
        "member ", base::LogId(record->member_id),
        " was removed from its cluster, so it cannot fail over. See ", kPageOnQuorumLoss));
  }

  Host& host_;
  const Config& config_;
  const FailoverCommandParts& parts_;
  base::FileSystem& fs_ = host_.fs();
  const DataDir dir_{config_.data_dir, config_.wal_dir};
  std::unique_ptr<base::File> lock_;
  base::Metrics metrics_;  // nobody reads them
};

}  // namespace

absl::Status RunFailoverCommand(Host& host, const Config& config, const FailoverRequest& request,
                                const FailoverCommandParts& parts) {
  return FailoverCommand(host, config, parts).Run(request);
}

}  // namespace etcdd::server
