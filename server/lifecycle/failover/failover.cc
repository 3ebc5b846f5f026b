#include "server/lifecycle/failover/failover.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/reuse_note.h"
#include "server/lifecycle/failover/revision_bump.h"
#include "server/lifecycle/failover/rivals.h"
#include "server/lifecycle/failover/sources.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/start/cluster_release.h"

namespace etcdd::server {
namespace {

// A peer that boots or stalls gets so many Timeouts::QuestionAtStart to answer.
constexpr int kQuestionsBeforeForcing = 5;
constexpr absl::Duration kRivalPollInterval = absl::Milliseconds(250);
constexpr char kLooksForQuorum[] = "it looks for a quorum before it forces a cluster";
// After this time a failover that was never started counts as forgotten. Without an archive,
// nothing else shows that its former cluster has gone on and is down again.
constexpr absl::Duration kFailoverExpiry = absl::Hours(1);

absl::StatusOr<Survey> AskFormerPeers(Host& host, const Config& config,
                                      const FailoverRecord& record) {
  return AwaitSurvey(host, PeersToSurvey(config, record.others), config.timeouts(),
                     /*asks_for_quorum=*/true);
}

absl::StatusOr<ArchivedHistory> AskArchive(const ArchiveReader& read_archive,
                                           const FailoverRecord& record) {
  if (!read_archive) return ArchivedHistory();
  return read_archive({record.cluster_id, record.bootstrap_id, record.last_removal_index});
}

bool AllAnswer(const FailoverRecord& record, const Survey& peers) {
  return record.others.empty() ||
         std::ranges::count(peers, SurveyedPeer::Kind::kSilent, &SurveyedPeer::kind) == 0;
}

FailoverRecord NewRecord(const DirectoryState& state, const LogFacts& log,
                         const FailoverRequest& request) {
  FailoverRecord record;
  record.bump_revisions = record.bump_step = request.bump_revisions;
  record.asks_peers = request.asks_peers;
  record.member_id = log.member_id;
  record.cluster_id = log.cluster_id;
  record.bootstrap_id = state.history.known() ? state.history.value : 0;
  record.others = log.others;
  record.removed_ids = log.removed_ids;
  record.raft_term = std::max(log.raft_term, kFoundingTerm);
  record.log_term = log.last_term;
  record.log_index = log.last_index;
  record.last_removal_index = log.last_removal_index;
  record.highest_revision = request.set_aside_revision;
  if (state.note == DirectoryState::Note::kRemoved) {
    record.raft_term = std::max(record.raft_term, state.noted.newer_term);
    record.highest_revision = std::max(record.highest_revision, state.noted.newer_revision);
    // The failover that has removed this member has probably taken the same step.
    if (state.noted.newer_term == 0) record.bump_revisions += record.bump_step;
  }
  return record;
}

// Asks until a peer rules the failover out, all have answered, or the time is over.
absl::Status LookForRivals(Host& host, const Config& config, const std::set<uint64_t>& voters,
                           FailoverPlan* plan) {
  const absl::Duration end =
      host.clock().Monotonic() + kQuestionsBeforeForcing * config.timeouts().QuestionAtStart();
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(plan->peers, AskFormerPeers(host, config, plan->record));
    plan->refusal = CheckMayFailOver(plan->record, voters, plan->peers);
    if (!plan->refusal.ok() || AllAnswer(plan->record, plan->peers) ||
        host.clock().Monotonic() >= end) {
      return absl::OkStatus();
    }
    if (!host.Wait(joining::kRetryInterval)) return absl::CancelledError("asked to stop");
  }
}

// Asks until a peer rules out serving, or so many rounds have found no rival and no quorum. A peer
// that refuses connections may be booting, so such a round takes its time too.
absl::Status AskBeforeServing(Host& host, const Config& config, const FailoverRecord& record,
                              int rounds, absl::Status* verdict) {
  const absl::Duration round_time = config.timeouts().QuestionAtStart();
  joining::LogRateLimiter limiter(host.clock());
  while (rounds > 0) {
    const absl::Duration began = host.clock().Monotonic();
    ETCDD_ASSIGN_OR_RETURN(const Survey peers, AskFormerPeers(host, config, record));
    *verdict = CheckMayServe(record, peers);
    verdict->Update(CheckNothingNew(record, peers, {}));
    if (verdict->ok()) {
      const absl::Duration took = host.clock().Monotonic() - began;
      // If this process was paused, a rival may have begun to serve meanwhile.
      if (took < 2 * round_time) --rounds;
      if (rounds > 0 && !AllAnswer(record, peers) && !host.Wait(round_time - took)) {
        return absl::CancelledError("asked to stop");
      }
      continue;
    }
    if (!absl::IsUnavailable(*verdict)) break;
    rounds = kQuestionsBeforeForcing;  // the rival may stall instead of giving up
    if (limiter.IsDue())
      ETCDD_LOG(kWarn, "failover: this member waits", {base::LogField(*verdict)});
    if (!host.Wait(kRivalPollInterval)) return absl::CancelledError("asked to stop");
  }
  return absl::OkStatus();
}

// What the clock and the archive say about a failover that another process has written.
absl::Status CheckNotOutdated(Host& host, const ArchiveReader& read_archive,
                              const FailoverRecord& record) {
  if (record.written_at_seconds != 0 &&
      host.clock().Wall() - absl::FromUnixSeconds(record.written_at_seconds) > kFailoverExpiry) {
    return absl::FailedPreconditionError("the member was not started within " +
                                         absl::FormatDuration(kFailoverExpiry));
  }
  const absl::StatusOr<ArchivedHistory> archive = AskArchive(read_archive, record);
  if (archive.ok()) return CheckNothingNew(record, {}, *archive);
  WarnOfUnreadArchive(archive.status());
  return absl::OkStatus();
}

// Patroni distrusts a member whose term is below one that it has seen.
absl::Status RaiseTerm(Bootstrapped& log, uint64_t term) {
  const raft::HardState state = log.storage->hard_state();
  if (state.term >= term) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(log.wal->Save({term, /*vote=*/0, state.commit}, {}).status());
  return log.wal->Sync();
}

absl::Status ChooseBump(FailoverRecord* record) {
  const auto step = static_cast<int64_t>(record->bump_step);
  const std::optional<int64_t> next = membership::NextRevision(
      record->last_revision, step, record->highest_revision, /*margin=*/step / 2);
  if (!next.has_value()) {
    return absl::InvalidArgumentError(
        absl::StrCat("revision ", std::max(record->last_revision, record->highest_revision),
                     " cannot be raised by ", step));
  }
  record->bump_revisions =
      std::max(record->bump_revisions, static_cast<uint64_t>(*next - record->last_revision));
  return absl::OkStatus();
}

// A member that was alone chooses its data over nobody's. The flag may just be left over.
std::optional<membership::Origin> OriginAfter(const Config& config, const FailoverRecord& record) {
  if (record.others.empty()) return std::nullopt;
  return config.force_new_cluster ? membership::Origin::kForced : membership::Origin::kFailedOver;
}

}  // namespace

absl::Status AnnounceFailover(Host& host, const Config& config, const FailoverRecord& record,
                              membership::Activity activity, absl::string_view reason) {
  ETCDD_RETURN_IF_ERROR(host.Listen(config));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host, DataDir(config.data_dir, config.wal_dir),
                                         record.cluster_id, record.member_id));
  membership::PeerIdentity self = host.peer_client()->IdentityFor(0);
  self.activity = activity;
  self.log_term = record.log_term;
  self.log_index = record.log_index;
  self.raft_term = record.raft_term;
  if (activity != membership::Activity::kClaimsFailover) {
    // The new history has no write yet.
    if (record.bootstrap_id != 0) self.bootstrap.value = record.bootstrap_id;
    self.data = membership::DataStatus::kYields;
  }
  host.peer_client()->Identify(self);
  host.RefuseWith(activity, absl::StrCat(kWaitsWithData, reason));
  return absl::OkStatus();
}

absl::StatusOr<FailoverPlan> PlanFailover(Host& host, const Config& config,
                                          const DirectoryState& state,
                                          const FailoverRequest& request) {
  ETCDD_CHECK(state.is_locked && state.log == DirectoryState::Log::kPresent);
  ETCDD_ASSIGN_OR_RETURN(LogFacts log,
                         ReadLogFacts(host.fs(), DataDir(config.data_dir, config.wal_dir)));
  FailoverPlan plan;
  plan.record = state.failover.value_or(NewRecord(state, log, request));
  if (!state.failover.has_value()) plan.commit_index = log.commit_index;
  // A log that reaches the member's own addition has all writes from before its join.
  const bool has_caught_up =
      !log.own_urls.empty() || !log.knows_all_others || log.removed_ids.contains(log.member_id);
  if (config.standby && !has_caught_up) {
    plan.refusal = absl::FailedPreconditionError("this standby has never caught up");
    return plan;
  }
  // The first entries of a cluster have term 1, and a leader's have a higher one.
  if (request.asks_peers && !log.has_writes && log.last_term <= 1 && !log.others.empty()) {
    plan.refusal = absl::FailedPreconditionError(
        "it is empty, and has never had a leader. Check that its disk is mounted, choose a member "
        "that has data, or restore the backup");
    return plan;
  }
  if (state.yielded.has_value()) {
    plan.refusal = absl::FailedPreconditionError(
        absl::StrCat("it has yielded to another cluster, so choose a member of that one. It holds ",
                     state.yielded->evidence,
                     ". If that cluster is gone for good, start this "
                     "member once with --serve-bootstrap-id=",
                     base::LogId(state.history.value)));
    return plan;
  }
  if (request.asks_peers && state.history.origin == membership::Origin::kCreatedEmpty &&
      log.knows_all_others && log.others.empty() && log.removed_ids.empty() &&
      config.initial_cluster.size() > 1) {
    plan.refusal = absl::FailedPreconditionError(
        "its data has never had the other members of --initial-cluster, so it may have begun on an "
        "empty disk. Check that its disk is mounted, choose another member, or restore the backup. "
        "If it is the right one, list only this member");
    return plan;
  }
  // A member that cannot vote in its former cluster any more does not complete a quorum there.
  const bool has_left = state.failover.has_value() || state.note == DirectoryState::Note::kRemoved;
  if (has_left || !log.knows_all_others) log.voters.clear();
  if (request.asks_peers) {
    using enum membership::Activity;
    ETCDD_RETURN_IF_ERROR(AnnounceFailover(host, config, plan.record,
                                           request.is_dry_run ? kWaitsWithData : kPlansFailover,
                                           kLooksForQuorum));
    ETCDD_RETURN_IF_ERROR(LookForRivals(host, config, log.voters, &plan));
  }
  if (!plan.refusal.ok()) return plan;
  plan.archive = AskArchive(request.read_archive, plan.record);
  if (!host.Wait(absl::ZeroDuration())) return absl::CancelledError("asked to stop");
  const ArchivedHistory archive = plan.archive.value_or(ArchivedHistory());
  NoteSources(plan.peers, archive, &plan.record);
  plan.record.has_heard_all = log.knows_all_others && HasHeardAll(plan.record, plan.peers);
  // Only an operator who has seen a start give up can mean an old site that still writes.
  plan.record.accepts_later_writes =
      request.gives_up_others &&
      (plan.record.accepts_later_writes || plan.record.stage == FailoverRecord::Stage::kGivenUp);
  plan.record.written_at_seconds = absl::ToUnixSeconds(host.clock().Wall());
  if (!request.asks_peers || request.gives_up_others) return plan;
  plan.refusal =
      CheckNoOtherCluster(plan.record, state.history.first_revision, plan.peers, archive);
  if (state.note == DirectoryState::Note::kRemoved) {
    plan.refusal.Update(
        absl::FailedPreconditionError("an operator or a failover has removed it from its cluster"));
  }
  plan.may_overrule = !plan.refusal.ok();
  return plan;
}

absl::Status WriteFailover(Host& host, const Config& config, StoppedMember member,
                           FailoverRecord* record) {
  base::FileSystem& fs = host.fs();
  const DataDir dir(config.data_dir, config.wal_dir);
  ETCDD_CHECK(record->stage != FailoverRecord::Stage::kClaimed);
  record->stage = FailoverRecord::Stage::kPrepared;
  // No repair runs between the removal of the others and the bump.
  if (record->bump_revisions > 0 && record->last_revision == 0) {
    ETCDD_RETURN_IF_ERROR(CheckDatabaseLoads(host, member.server, *record, member.backend));
  }
  ETCDD_RETURN_IF_ERROR(WriteFailoverRecord(fs, dir, *record));
  // The step that decides. A second call finds nothing to append.
  member.log.force_new_cluster = true;
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped log, Bootstrap(fs, member.log, *member.backend));
  ETCDD_CHECK(log.member_id == record->member_id && log.cluster_id == record->cluster_id);
  ETCDD_RETURN_IF_ERROR(RaiseTerm(log, record->raft_term));
  ETCDD_RETURN_IF_ERROR(log.wal->Close());
  ETCDD_ASSIGN_OR_RETURN(const std::optional<Damage> note, ReadDamageNote(fs, dir));
  if (note.has_value() && note->removed) ETCDD_RETURN_IF_ERROR(RemoveDamageNote(fs, dir));
  ETCDD_RETURN_IF_ERROR(RenewBootstrapId(host, dir, log, OriginAfter(config, *record)));
  ETCDD_ASSIGN_OR_RETURN(const FoundReleases releases,
                         ReleaseAtStart(host, config, log, *member.backend->NewView(), std::nullopt,
                                        /*is_forced=*/true));
  member.server.joined_release = releases.joined;
  if (record->bump_revisions > 0) {
    if (record->last_revision == 0) {
      ETCDD_ASSIGN_OR_RETURN(record->last_revision,
                             ApplyWholeLog(host, dir, member.server, log, member.backend));
    }
    ETCDD_RETURN_IF_ERROR(ChooseBump(record));
    ETCDD_RETURN_IF_ERROR(WriteFailoverRecord(fs, dir, *record));
    ETCDD_RETURN_IF_ERROR(BumpForcedRevision(host, dir, *record, log, *member.backend));
  }
  record->stage = FailoverRecord::Stage::kWritten;
  return WriteFailoverRecord(fs, dir, *record);
}

absl::Status ClaimFailover(Host& host, const Config& config, const ArchiveReader& read_archive,
                           bool follows_plan, FailoverRecord* record) {
  ETCDD_CHECK(record->stage == FailoverRecord::Stage::kWritten);
  absl::Status verdict;
  if (record->asks_peers) {
    ETCDD_RETURN_IF_ERROR(AnnounceFailover(host, config, *record,
                                           membership::Activity::kClaimsFailover, kLooksForQuorum));
    if (!follows_plan) verdict = CheckNotOutdated(host, read_archive, *record);
    if (verdict.ok()) {
      ETCDD_RETURN_IF_ERROR(AskBeforeServing(host, config, *record,
                                             follows_plan ? 1 : kQuestionsBeforeForcing, &verdict));
    }
  }
  if (!verdict.ok()) {
    ETCDD_LOG(kWarn, "failover: this member gives up", {base::LogField(verdict)});
    record->stage = FailoverRecord::Stage::kGivenUp;
    return WriteFailoverRecord(host.fs(), DataDir(config.data_dir), *record);
  }
  if (record->last_revision != 0) WarnOfLostWrites(*record, record->last_revision);
  ETCDD_RETURN_IF_ERROR(
      NoteRevisionReuse(host.fs(), DataDir(config.data_dir), ReuseAfter(*record)));
  record->stage = FailoverRecord::Stage::kClaimed;
  return absl::OkStatus();
}

void WarnOfUnreadArchive(const absl::Status& error) {
  ETCDD_LOG(kWarn, "cannot compare the forced member with the archive; see `etcddutl backup list`",
            {base::LogField(error)});
}

void WarnOfLostWrites(const FailoverRecord& record, int64_t last_revision) {
  if (record.asks_peers) {
    ETCDD_LOG(kWarn,
              "failover: writes after last-revision are lost; keep the old site stopped, since it "
              "may have its own quorum",
              {{"last-revision", last_revision}});
  }
  if (record.archived_revision <= last_revision) return;
  ETCDD_LOG(kWarn, "the archive holds newer writes than this forced member",
            {{"archive-revision", record.archived_revision},
             {"revision", last_revision},
             {"remedy", "`etcddutl backup lost-writes` fetches them while the member runs"}});
}

}  // namespace etcdd::server
