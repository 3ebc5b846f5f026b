#include "server/lifecycle/failover/failover.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/lifecycle/failover/revision_bump.h"
#include "server/lifecycle/failover/rivals.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/start/cluster_release.h"

namespace etcdd::server {
namespace {

// A peer that boots or stalls gets so many Timeouts::QuestionAtStart to answer.
constexpr int kQuestionsBeforeForcing = 5;
constexpr absl::Duration kRivalPollInterval = absl::Milliseconds(250);

// Tells every peer that asks from now on.
absl::Status Announce(Host& host, const Config& config, const FailoverRecord& record,
                      membership::Activity activity) {
  ETCDD_RETURN_IF_ERROR(host.Listen(config));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host, DataDir(config.data_dir, config.wal_dir),
                                         record.cluster_id, record.member_id));
  membership::PeerIdentity self = host.peer_client()->IdentityFor(0);
  self.log_term = record.log_term;
  self.log_index = record.log_index;
  host.peer_client()->Identify(self);
  host.RefuseWith(activity,
                  absl::StrCat(kWaitsWithData, "it looks for a quorum before it forces a cluster"));
  return absl::OkStatus();
}

absl::StatusOr<Survey> AskFormerPeers(Host& host, const Config& config,
                                      const FailoverRecord& record) {
  return AwaitSurvey(host, PeersToSurvey(config, record.others), config.timeouts(),
                     /*asks_for_quorum=*/true);
}

FailoverRecord NewRecord(const DirectoryState& state, const LogFacts& log,
                         const FailoverRequest& request) {
  FailoverRecord record;
  record.bump_revisions = request.bump_revisions;
  record.asks_peers = request.asks_peers;
  record.member_id = log.member_id;
  record.cluster_id = log.cluster_id;
  record.bootstrap_id = state.history.known() ? state.history.value : 0;
  record.others = log.others;
  record.removed_ids = log.removed_ids;
  record.raft_term = std::max(log.raft_term, kFoundingTerm);
  record.log_term = log.last_term;
  record.log_index = log.last_index;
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
    const bool all_answer =
        std::ranges::count(plan->peers, SurveyedPeer::Kind::kSilent, &SurveyedPeer::kind) == 0;
    if (!plan->refusal.ok() || all_answer || plan->record.others.empty() ||
        host.clock().Monotonic() >= end) {
      return absl::OkStatus();
    }
    if (!host.Wait(joining::kRetryInterval)) return absl::CancelledError("asked to stop");
  }
}

// Asks until a peer rules out serving, or so many rounds have found no rival and no quorum. Rounds
// are counted and not timed, so a peer that refuses connections causes no delay.
absl::Status AskBeforeServing(Host& host, const Config& config, const FailoverRecord& record,
                              int rounds, absl::Status* verdict) {
  joining::LogRateLimiter limiter(host.clock());
  while (rounds > 0) {
    const absl::Duration stale_at =
        host.clock().Monotonic() + 2 * config.timeouts().QuestionAtStart();
    ETCDD_ASSIGN_OR_RETURN(const Survey peers, AskFormerPeers(host, config, record));
    *verdict = CheckMayServe(record, peers);
    if (verdict->ok()) {
      // If this process was paused, a rival may have begun to serve meanwhile.
      if (host.clock().Monotonic() < stale_at) --rounds;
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

}  // namespace

absl::StatusOr<FailoverPlan> PlanFailover(Host& host, const Config& config,
                                          const DirectoryState& state,
                                          const FailoverRequest& request) {
  ETCDD_ASSIGN_OR_RETURN(LogFacts log,
                         ReadLogFacts(host.fs(), DataDir(config.data_dir, config.wal_dir)));
  FailoverPlan plan;
  plan.record = state.failover.value_or(NewRecord(state, log, request));
  // A log that reaches the member's own addition has all writes from before its join.
  const bool has_caught_up =
      !log.own_urls.empty() || !log.knows_all_others || log.removed_ids.contains(log.member_id);
  if (config.standby && !has_caught_up) {
    plan.refusal = absl::FailedPreconditionError(
        "this standby has never caught up. To force it anyway, remove --standby and run `etcddutl "
        "failover`");
    return plan;
  }
  if (state.failover.has_value() || !log.knows_all_others) log.voters.clear();
  if (request.asks_peers) {
    using enum membership::Activity;
    ETCDD_RETURN_IF_ERROR(
        Announce(host, config, plan.record, request.is_dry_run ? kWaitsWithData : kPlansFailover));
    ETCDD_RETURN_IF_ERROR(LookForRivals(host, config, log.voters, &plan));
  }
  if (!plan.refusal.ok() || !request.read_archive) return plan;
  plan.archive = request.read_archive(plan.record);
  if (!host.Wait(absl::ZeroDuration())) return absl::CancelledError("asked to stop");
  if (!plan.archive.ok()) return plan;
  plan.record.archived_revision = plan.archive->revision;
  if (request.asks_peers && !plan.archive->forced_timeline.empty()) {
    plan.refusal = absl::FailedPreconditionError(
        absl::StrCat("the archive shows a newer cluster, which a failover has made, in timeline ",
                     plan.archive->forced_timeline,
                     ". If that cluster runs, start this member with an empty data directory. If "
                     "it is lost, `etcddutl backup restore` keeps its writes, and `etcddutl "
                     "failover --ignore-archive` gives them up"));
  }
  return plan;
}

absl::Status WriteFailover(Host& host, const Config& config, StoppedMember member,
                           FailoverRecord* record) {
  base::FileSystem& fs = host.fs();
  const DataDir dir(config.data_dir, config.wal_dir);
  // No repair runs between the removal of the others and the bump.
  if (record->bump_revisions > 0 && record->last_revision == 0) {
    ETCDD_RETURN_IF_ERROR(CheckDatabaseLoads(host, member.server, *record, member.backend));
  }
  ETCDD_RETURN_IF_ERROR(WriteFailoverRecord(fs, dir, *record));
  // The step that decides. A second call finds nothing to append.
  member.log.force_new_cluster = true;
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped log, Bootstrap(fs, member.log, *member.backend));
  ETCDD_RETURN_IF_ERROR(log.wal->Close());
  ETCDD_RETURN_IF_ERROR(
      OpenBootstrapId(fs, dir, log, *member.backend->NewView(), /*forced=*/true, host.random())
          .status());
  Config forced = config;
  forced.force_new_cluster = true;  // so it asks no peer for the release
  ETCDD_ASSIGN_OR_RETURN(
      member.server.joined_release,
      ReleaseAtStart(host, forced, log, *member.backend->NewView(), std::nullopt));
  if (record->bump_revisions > 0) {
    if (record->last_revision == 0) {
      ETCDD_ASSIGN_OR_RETURN(record->last_revision,
                             ApplyWholeLog(host, member.server, log, member.backend));
      ETCDD_RETURN_IF_ERROR(WriteFailoverRecord(fs, dir, *record));
    }
    ETCDD_RETURN_IF_ERROR(BumpForcedRevision(host, dir, *record, log, *member.backend));
  }
  record->stage = FailoverRecord::Stage::kWritten;
  return WriteFailoverRecord(fs, dir, *record);
}

absl::Status ClaimFailover(Host& host, const Config& config, bool follows_plan,
                           FailoverRecord* record) {
  absl::Status verdict;
  if (record->asks_peers) {
    ETCDD_RETURN_IF_ERROR(Announce(host, config, *record, membership::Activity::kClaimsFailover));
    ETCDD_RETURN_IF_ERROR(AskBeforeServing(host, config, *record,
                                           follows_plan ? 1 : kQuestionsBeforeForcing, &verdict));
  }
  if (!verdict.ok()) {
    ETCDD_LOG(kWarn, "failover: this member gives up", {base::LogField(verdict)});
  } else if (record->last_revision != 0) {
    WarnOfLostWrites(*record, record->last_revision);
  }
  record->stage = verdict.ok() ? FailoverRecord::Stage::kClaimed : FailoverRecord::Stage::kGivenUp;
  return WriteFailoverRecord(host.fs(), DataDir(config.data_dir), *record);
}

void WarnOfLostWrites(const FailoverRecord& record, int64_t last_revision) {
  if (record.asks_peers) {
    ETCDD_LOG(kWarn,
              "failover: writes after last-revision are lost; keep the old site stopped, since it "
              "may have its own quorum",
              {{"last-revision", last_revision}});
  }
  if (record.archived_revision <= last_revision) return;
  ETCDD_LOG(kWarn,
            "the archive holds newer writes than this forced member; to keep them, stop it and run "
            "`etcddutl backup restore --timeline NAME` with the timeline that ends at this "
            "archive-revision in `etcddutl backup list`",
            {{"archive-revision", record.archived_revision},
             {"revision", last_revision},
             {"remedy", "`etcddutl backup lost-writes` fetches them while the member runs"}});
}

}  // namespace etcdd::server
