#include "server/member/etcd_server.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "mvcc/backend/backend.h"
#include "mvcc/watch/store_history.h"
#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/config/version.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/disk_plan.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/standbys.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/member_events.h"
#include "server/member/memory_accounting.h"
#include "server/member/raft_log.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/quota_changes.h"
#include "server/member/requests/users.h"
#include "server/member/requests/writes.h"
#include "server/member/state/applier_parts.h"
#include "server/member/status/disk_watch.h"
#include "server/member/status/overview.h"
#include "server/member/status/serving.h"
#include "server/member/status/top.h"
#include "server/start/damage.h"
#include "server/start/stop_reason.h"
#include "server/upkeep/compaction_runner.h"
#include "server/upkeep/defragmenter.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;

// Append messages to one follower: bytes of one, and how many may be in flight.
constexpr uint64_t kAppendBytesMax = 1 << 20;
constexpr uint64_t kInflightAppendsMax = 512;
// In this time connections to the others stand, if they run.
constexpr absl::Duration kPeersAwaited = absl::Seconds(5);

bool NeverCampaigns(const EtcdServerOptions& options) {
  return options.joined_release && options.joined_release->level == membership::kEtcd34;
}

}  // namespace

Components::Components(EtcdServerParts given, EtcdServerOptions settings)
    : host(std::move(given)), options(std::move(settings)) {}

Components::~Components() = default;

absl::StatusOr<std::unique_ptr<EtcdServer>> EtcdServer::Create(Parts parts,
                                                               EtcdServerOptions options,
                                                               Bootstrapped bootstrapped) {
  std::unique_ptr<EtcdServer> server(new EtcdServer(std::move(parts), std::move(options)));
  ETCDD_RETURN_IF_ERROR(server->Restore(std::move(bootstrapped)));
  return server;
}

EtcdServer::EtcdServer(Parts parts, EtcdServerOptions options)
    : LocalMember(std::move(parts), std::move(options)) {
  if (parts_.clients == nullptr) parts_.clients = &own_.fallback_clients;
  if (own_.metrics != nullptr) return;
  own_.fallback_registry = std::make_unique<base::Metrics>();
  own_.fallback_metrics = std::make_unique<ServerMetrics>(own_.fallback_registry.get());
  own_.metrics = own_.fallback_metrics.get();
}

consensus::TransportEvents& EtcdServer::events() const { return *own_.events; }

absl::Status EtcdServer::Restore(Bootstrapped bootstrapped) {
  own_.identity = {bootstrapped.cluster_id, bootstrapped.member_id};
  own_.proposals = std::make_unique<Proposals>(this, &own_);
  own_.memory = std::make_unique<MemoryAccounting>(this, &own_);
  own_.events = std::make_unique<MemberEvents>(this, &own_, [this] { StopAsRemoved(); });
  own_.remotes = bootstrapped.remotes;
  const uint64_t applied = bootstrapped.applied;
  own_.state = std::make_unique<ReplicatedState>(parts_, options_, own_.metrics, own_.identity);
  ETCDD_RETURN_IF_ERROR(own_.state->Restore({std::move(parts_.backend), applied, nullptr}));
  ETCDD_LOG(kInfo, "kvstore restored", {{"current-rev", store().revision()}});
  MakeWatchHub();
  own_.quota = std::make_unique<apply::Quota>(*own_.state->backend(), options_.quota_bytes, [this] {
    return apply::StoredData{store().UsageOf({}).all_bytes(), store().records(), lessor().size()};
  });
  own_.users = std::make_unique<Users>(
      Users::Parts{parts_.strand, parts_.passwords, parts_.random, &auth(), this},
      options_.bcrypt_cost);
  own_.read_admission = std::make_unique<ReadAdmission>(parts_.strand, parts_.clock, parts_.clients,
                                                        &own_.budget, parts_.processors);
  own_.leases = std::make_unique<Leases>(
      Leases::Parts{
          parts_.strand, parts_.clock, parts_.random, own_.metrics, &own_.state->lessor(), &auth(),
          this, own_.read_admission.get(), parts_.reader, &cluster(), &own_.network,
          [this] {
            return LogProgress{own_.raft->node().committed(), applied_index(), applied_term()};
          },
          [this](auto ready) { own_.reader->ConfirmLeader(std::move(ready)); }},
      Leases::Options{own_.identity.member_id, options_.tick_interval, options_.timeouts().election,
                      options_.RequestTimeout(), options_.fast_lease_keep_alive});
  own_.members = std::make_unique<Members>(
      Members::Parts{parts_.strand, parts_.clock, &own_.state->cluster(), &own_.network,
                     own_.metrics, this, [this] { return UncountedLearners(); }},
      Members::Options{options_.name, options_.client_urls, options_.strict_reconfig_check,
                       options_.tick_interval, options_.RequestTimeout(), options_.joined_release,
                       options_.learners_max, options_.join_rules.has_value()});
  own_.leadership = std::make_unique<Leadership>(
      Leadership::Parts{parts_.strand, parts_.clock, &cluster(), &own_.network, own_.metrics, this,
                        [this](auto done) { own_.leases->WhenTimesAreHandedOver(std::move(done)); },
                        [this] { return own_.raft->Status(); },
                        [this] { return own_.apply->HeldByStorage(); },
                        [this](uint64_t id) { return own_.leader_priority->RankOf(id); },
                        [this](uint64_t id) {
                          const MemberFacts& member = own_.overview->facts().Of(id);
                          return !member.cannot_serve && !member.disk_is_out_of_space;
                        }},
      Leadership::Options{options_.election_ticks * options_.tick_interval,
                          options_.RequestTimeout()});
  own_.versions = std::make_unique<Versions>(
      Versions::Parts{parts_.strand, &cluster(), &own_.network, this,
                      [this] { own_.members->NoteEtcd(/*beside_etcd=*/true); },
                      [this] { own_.bootstrap->OnOlderPeer(); }, options_.join_rules.has_value()},
      options_.joined_release, options_.timeouts());
  const auto publish = [this](std::optional<uint64_t> founding_id) {
    own_.members->Publish([this] { BecomeReady(); }, founding_id);
  };
  own_.bootstrap = std::make_unique<BootstrapAgreement>(
      BootstrapAgreement::Parts{parts_.strand, parts_.background, parts_.random, &cluster(),
                                &own_.network, this, parts_.save_identity, publish,
                                [this] { return leader(); },
                                [this] { return own_.members->published(); }},
      options_.bootstrap_id, options_.timeouts());

  const uint64_t log_term = bootstrapped.storage->Term(applied).value_or(0);
  const uint64_t snapshot_index = bootstrapped.snapshot_index;
  ETCDD_RETURN_IF_ERROR(MakeRaft(std::move(bootstrapped)));
  MakeApplyLoop(applied, log_term);
  MakeRequestPath();
  MakePolicies(snapshot_index);
  AddGauges();
  return absl::OkStatus();
}

absl::Status EtcdServer::MakeRaft(Bootstrapped bootstrapped) {
  own_.raft_log = std::make_unique<RaftLog>(parts_.clock);
  raft::Config config;
  config.id = own_.identity.member_id;
  config.election_ticks = options_.election_ticks;
  config.heartbeat_ticks = 1;
  config.applied = bootstrapped.applied;
  config.async_storage_writes = true;
  const consensus::LogLimits& limits = bootstrapped.storage->limits();
  config.message_bytes_max = std::min(kAppendBytesMax, limits.inflight_bytes);
  config.committed_bytes_max = limits.apply_bytes;
  config.inflight_messages_max = kInflightAppendsMax;
  config.inflight_bytes_max = limits.inflight_bytes;
  config.check_quorum = true;
  config.pre_vote = options_.pre_vote;
  config.never_campaigns = NeverCampaigns(options_);
  config.proposals_carry_term = true;
  config.step_down_on_removal = true;
  config.random = parts_.random;
  config.logger = own_.raft_log.get();
  ETCDD_ASSIGN_OR_RETURN(auto node, raft::RawNode::Create(config, bootstrapped.storage.get()));
  const auto save_snapshot = [save = parts_.save_snapshot](const raft::Snapshot& snapshot) {
    return save({snapshot.index, snapshot.term, snapshot.conf_state,
                 std::string(snapshot.data.view()), nullptr});
  };
  const consensus::WalWriter::Parts writer{parts_.strand,    parts_.wal_strand,
                                           parts_.quick_wal, parts_.clock,
                                           save_snapshot,    &own_.metrics->wal_write_seconds};
  const auto kept_bytes = [this]() -> uint64_t {
    if (options_.snapshot_catchup_entries > 0) return 0;
    // Release 1.0.0 catches up faster than it compacts, and must stay within the quota.
    return std::min(store().UsageOf({}).all_bytes(), own_.quota->free_bytes() / 2);
  };
  own_.raft = std::make_unique<consensus::RaftLoop>(
      consensus::RaftLoop::Parts{parts_.strand, parts_.clock, own_.events.get(), writer,
                                 parts_.cold_reader, &own_.metrics->late_heartbeats,
                                 parts_.progress, parts_.disk_free_bytes, kept_bytes, EntryHasPuts},
      consensus::RaftLoopOptions{
          options_.tick_interval, own_.request_timeout, options_.timeouts().election,
          CatchUpEntries(options_.snapshot_catchup_entries), options_.write_window},
      std::move(node), std::move(bootstrapped.storage), std::move(bootstrapped.wal));
  return absl::OkStatus();
}

void EtcdServer::MakeWatchHub() {
  own_.history = std::make_unique<mvcc::StoreHistory>(&store());
  mvcc::WatchWorld world;
  world.apply = parts_.strand;
  world.worker = parts_.history;
  world.random = parts_.random;
  world.history = own_.history.get();
  world.header = [this](int64_t revision) {
    return apply::EncodeHeader(own_.identity, revision, applied_term());
  };
  world.has_room = [this] { return parts_.clients->RoomForEvents() > 0; };
  world.removal_is_awaited = [this] { return own_.compactions->awaited(); };
  world.on_failure = [this](absl::Status status) { Fail(status); };
  mvcc::WatchHubOptions options;
  options.fragment_bytes = options_.request_bytes_max + (512u << 10);
  options.progress_interval = options_.watch_progress_interval;
  options.ring_bytes_max = options_.memory.watch_ring_bytes_max;
  // Each client that does not read holds one response.
  options.catch_up_response_bytes_max = std::min<size_t>(options.catch_up_response_bytes_max,
                                                         options_.memory.replies_bytes_max / 128);
  options.history_read_bytes_max =
      std::clamp<size_t>(options_.memory.replies_bytes_max / 8, 1, options.history_read_bytes_max);
  options.response_bytes_max = WatchResponseBytesMax(options_.memory);
  own_.watch_hub = std::make_unique<mvcc::WatchHub>(std::move(world), options, store().revision());
  store().SetObserver(own_.watch_hub.get());
}

void EtcdServer::MakeApplyLoop(uint64_t index, uint64_t log_term) {
  const auto room_bytes = [this] {
    const uint64_t held = own_.memory->index_guard().bytes() + auth().bytes() +
                          Positive(parts_.clients->lasting.bytes());
    // A restart is not worth it if it frees little.
    return held < own_.budget.pool_bytes / 16 ? UINT64_MAX : Less(own_.budget.pool_bytes, held);
  };
  own_.installer = std::make_unique<SnapshotInstaller>(
      SnapshotInstaller::Parts{parts_.strand, parts_.background, &store(), parts_.save_image,
                               parts_.install_image, room_bytes});
  apply::ApplierParts applier = ApplierPartsOf(*own_.state);
  applier.quota = own_.quota.get();
  applier.metrics = own_.metrics;
  applier.identity = own_.identity;
  applier.joined_release = options_.joined_release;
  applier.short_range_keys_max = options_.short_range_keys_max;
  applier.changes_at_once_max = options_.changes_at_once_max;
  own_.apply = std::make_unique<ApplyLoop>(
      ApplyLoop::Parts{parts_.strand, parts_.decider, parts_.background, parts_.clock, &options_,
                       &own_.budget, own_.metrics, own_.state.get(), own_.raft.get(),
                       own_.installer.get(), own_.members.get(), own_.versions.get(),
                       own_.events.get()},
      applier, index, log_term);
}

void EtcdServer::MakeRequestPath() {
  own_.reader = std::make_unique<LinearizableReader>(
      own_.proposals->ids().Next(), parts_.strand, parts_.clock, options_.timeouts(), own_.metrics,
      [this](base::Bytes context) { own_.raft->ReadIndex(std::move(context)); });
  own_.reader->SetForesee([this](absl::Span<const std::string_view> keys) {
    store().Foresee(keys, mvcc::Store::Access::kRead);
  });
  own_.reader->SetObserver(parts_.progress);
  own_.reader->OnApplied(applied_index());
  own_.reads = std::make_unique<Reads>(
      Reads::Parts{&parts_, &options_, own_.metrics, &store(), own_.reader.get(),
                   own_.read_admission.get(), this, &own_.apply->term()},
      own_.identity);
  own_.writes = std::make_unique<Writes>(
      Writes::Parts{&store(), &auth(), &own_.state->lessor(), &own_.memory->index_guard(),
                    &own_.budget, own_.reads.get(), own_.versions.get(), this, parts_.process_bytes,
                    parts_.strand, parts_.reader, &prefix_quotas(), &own_.memory->deletions()},
      Writes::Options{options_.changes_at_once_max, options_.request_bytes_max});
  own_.maintenance = std::make_unique<Maintenance>(Maintenance::Parts{
      parts_.strand, parts_.hasher, parts_.clock, own_.metrics, &store(), &own_.state->backend(),
      this, [this](ApplyLoop::Stored then) { own_.apply->WhenStored(std::move(then)); }});
  own_.key_usage = std::make_unique<KeyUsage>(KeyUsage::Parts{
      parts_.strand, &store(), [this](KeyUsage::Ready ready) {
        if (store().holds_writes()) return own_.apply->WhenStored(std::move(ready));
        own_.reader->WhenApplied(applied_index() + 1, own_.request_timeout, std::move(ready));
      }});
  own_.quota_changes = std::make_unique<QuotaChanges>(
      QuotaChanges::Parts{parts_.clock, &prefix_quotas(), &store(), &cluster(), own_.versions.get(),
                          this, &own_.metrics->registry});
  own_.overview = std::make_unique<Overview>(this, &own_);
  own_.top = std::make_unique<Top>(
      Top::Parts{parts_.clock, &cluster(), &own_.network, own_.watch_hub.get(), parts_.clients},
      Top::Options{own_.identity.cluster_id, own_.identity.member_id,
                   options_.timeouts().Question()});
}

void EtcdServer::MakePolicies(uint64_t snapshot_index) {
  const auto flush_fits = [measure = parts_.measure_disks,
                           free = parts_.database_free_bytes](const mvcc::Backend& backend) {
    if (measure == nullptr) return true;
    measure();
    return FlushMayFit(free(), backend.Memtables().all_bytes);
  };
  own_.snapshots = std::make_unique<SnapshotPolicy>(
      SnapshotPolicy::Parts{parts_.strand, parts_.background, parts_.save_snapshot,
                            parts_.purge_files,
                            [this](const absl::Status& status) { Fail(status); }, flush_fits},
      options_.snapshot_count, snapshot_index);
  own_.snapshots->set_raft_loop(own_.raft.get());
  const auto state_to_send = [this]() -> absl::StatusOr<SnapshotPoint> {
    if (own_.standbys->is_corrupt()) return absl::UnavailableError("this standby is corrupt");
    if (!own_.stopped && !own_.installer->installing() && !store().holds_writes())
      return own_.events->PresentState();
    return absl::UnavailableError("this member cannot send an image now");
  };
  own_.images = std::make_unique<SnapshotProvider>(
      SnapshotProvider::Parts{parts_.strand, parts_.clock, &cluster(), own_.raft.get(),
                              state_to_send},
      CatchUpEntries(options_.snapshot_catchup_entries), options_.timeouts());
  own_.events->MakeCompactionRunner();
  const auto when_removed = [this](int64_t revision, base::Task done) {
    own_.compactions->WhenFinished(revision, [this, done = std::move(done)]() mutable {
      own_.compactions->WhenIndexWritten(std::move(done));
    });
  };
  own_.defragmenter = std::make_unique<Defragmenter>(Defragmenter::Parts{
      parts_.strand, &store(), [this] { return has_leader(); },
      [this](Defragmenter::Done done) { LinearizableRead(std::move(done)); }, when_removed});
  MakeDiskGuard();
  own_.no_space = std::make_unique<NoSpaceAlarm>(
      NoSpaceAlarm::Parts{parts_.clock, &options_, &alarms(), &cluster(), own_.quota.get(),
                          &own_.memory->index_guard(), this, own_.disk_guard.get(), &store()});
  own_.disk =
      std::make_unique<DiskWatch>(DiskWatch::Parts{parts_.clock, &own_.metrics->registry,
                                                   [this] { return own_.raft->WalWait(); },
                                                   [this] { return own_.apply->StorageWait(); }},
                                  options_.timeouts().election);
  own_.leader_priority = std::make_unique<LeaderPriority>(
      LeaderPriority::Parts{parts_.clock, this, &own_.overview->facts(),
                            [this] { return CanLead(); }},
      LeaderPriority::Options{own_.identity.member_id, options_.leader_priority,
                              options_.timeouts().election});
  own_.standbys = std::make_unique<Standbys>(this, &own_.overview->facts());
  own_.serving = std::make_unique<Serving>(
      Serving::Parts{.clock = parts_.clock,
                     .member = this,
                     .facts = [this] { return GatherServingFacts(); },
                     .applied_index = [this] { return applied_index(); },
                     .leaders_applied_index =
                         [this] { return own_.overview->facts().Of(leader()).applied_index; }},
      options_.timeouts().election);
}

ServingFacts EtcdServer::GatherServingFacts() const {
  return {.is_ready = ready(),
          .has_leader = has_leader(),
          .lacks_leader = own_.leadership->LacksLeader(),
          .is_leader = is_leader(),
          .is_standby = is_standby(),
          .is_corrupt = own_.standbys->is_corrupt(),
          .waits_for_wal = own_.apply->blocked_by_wal(),
          .disk_stall = own_.disk->Stall(),
          .disk_is_full = own_.disk_guard->is_full(),
          .disk_awaits_space = own_.disk_guard->awaits_space(),
          .needs_no_space_alarm = own_.disk_guard->NeedsAlarm(),
          .has_no_space_alarm = alarms().Active(apply::kAlarmNoSpace),
          .quota_is_reached = is_standby() && !quota().Available(apply::kPutCostBytes),
          .memory_is_full = memory().index_guard().state() >= IndexGuard::State::kRefusingLeases};
}

void EtcdServer::MakeDiskGuard() {
  const auto purge_files = [this] {
    parts_.background->Post(
        [purge = parts_.purge_files, seq = own_.raft->first_segment_seq()] { purge(seq); });
  };
  const auto take_due_snapshot = [this] {
    if (own_.apply->suspended() || own_.installer->installing() || store().holds_writes()) return;
    if (own_.snapshots->Due(applied_index())) own_.snapshots->Start(own_.events->PresentState());
  };
  const auto fail_unsent = [this](uint64_t id, absl::Status status) {
    apply::ApplyResult refusal;
    refusal.status = std::move(status);
    own_.proposals->Finish(id, std::move(refusal), parts_.clock->Monotonic());
  };
  const bool measures = parts_.measure_disks != nullptr;
  own_.disk_guard = std::make_unique<DiskGuard>(
      DiskGuard::Parts{
          parts_.clock, &own_.metrics->registry, own_.state.get(), own_.apply.get(),
          own_.raft.get(), own_.snapshots.get(), &own_.overview->facts(),
          measures ? parts_.disk_free_bytes : nullptr, parts_.database_free_bytes, purge_files,
          take_due_snapshot,
          [this](base::Task done) { own_.leadership->HandOver(std::move(done)); },
          [this](base::Task done) { own_.no_space->Raise(/*cost=*/0, std::move(done)); },
          fail_unsent},
      DiskGuard::Options{own_.identity.member_id, options_.timeouts().Question()});
}

bool EtcdServer::CanLead() const {
  const absl::Duration disk_wait = std::max(own_.raft->WalWait(), own_.apply->HeldByStorage());
  return serving().obstacle() == Obstacle::kNone && !is_learner() && !NeverCampaigns(options_) &&
         !own_.disk_guard->is_out_of_space() && disk_wait < options_.timeouts().election / 2;
}

// Older programs apply their own limit to an addition, and count every learner.
std::vector<uint64_t> EtcdServer::UncountedLearners() const {
  if (own_.versions->beside_etcd() || own_.versions->MayBeBesideFirstRelease()) return {};
  return own_.standbys->Ids();
}

void EtcdServer::SetNetwork(consensus::Transport* transport, PeerClient* peers) {
  own_.network = {transport, peers};
  if (peers != nullptr) {
    peers->Identify([this](uint64_t to) {
      membership::PeerIdentity self = own_.bootstrap->IdentityFor(to);
      self.log_index = own_.raft->node().last_index();
      self.log_term = own_.raft->node().EntryTerm(self.log_index).value_or(0);
      self.raft_term = raft_term();
      self.revision = store().revision();
      if (ready() && self.revision == 1 && lessor().size() == 0 && auth().revision() <= 1) {
        self.data = membership::DataStatus::kUnused;
      }
      return self;
    });
  }
  own_.raft->SetTransport(transport);
  own_.images->SetNetwork(transport, peers);
  for (const membership::Member& remote : own_.remotes) {
    if (remote.id != own_.identity.member_id) transport->AddRemote(remote.id, remote.peer_urls);
  }
  // etcd counts a member among its own peers.
  own_.metrics->SetKnownPeer(own_.identity.member_id, own_.identity.member_id, true);
  own_.members->Connect({});
}

void EtcdServer::Start(absl::AnyInvocable<void()> on_ready) {
  own_.on_ready = std::move(on_ready);
  ETCDD_LOG(
      kInfo, "starting etcd server",
      {{"local-member-id", base::LogId(own_.identity.member_id)},
       {"local-server-version", kEtcdVersion},
       {"cluster-id", base::LogId(own_.identity.cluster_id)},
       {"cluster-version", cluster().version().empty() ? "to_be_decided" : cluster().version()}});
  own_.events->WithholdOldLog();
  own_.leadership->Start();
  own_.bootstrap->Start();
  own_.raft->Start();
  Housekeeping(parts_.clock->Monotonic());
  own_.compactions->Kick();
  own_.disk_guard->OnTick();
  own_.versions->Start();
  if (!options_.initial_election_tick_advance) return;
  const auto fast_forward = lifetime_.Guard([this] {
    if (!own_.stopped) FastForwardElection();
  });
  parts_.strand->PostAfter(kPeersAwaited, fast_forward);
  // After a restart, clients may be waiting for the quorum. A pre-vote cannot disturb a leader.
  if (options_.pre_vote && raft_term() > 1) {
    parts_.strand->PostAfter(2 * options_.tick_interval, fast_forward);
  }
}

// A member that has had its time to hear of a leader and has not need not wait out a whole election
// timeout on top (--initial-election-tick-advance).
void EtcdServer::FastForwardElection() {
  if (has_leader() || own_.network.transport == nullptr || options_.election_ticks <= 2) return;
  bool any = false;
  for (uint64_t id : cluster().Voters()) any |= own_.network.ActiveSince(id).has_value();
  if (!any) return;
  const int ticks = options_.election_ticks - 2;
  ETCDD_LOG(
      kInfo, "initialized peer connections; fast-forwarding election ticks",
      {{"local-member-id", base::LogId(own_.identity.member_id)},
       {"forward-ticks", ticks},
       {"forward-duration", base::LogDuration(ticks * options_.tick_interval)},
       {"election-ticks", options_.election_ticks},
       {"election-timeout", base::LogDuration(options_.election_ticks * options_.tick_interval)}});
  own_.raft->AdvanceTicks(ticks);
}

void EtcdServer::Stop(const absl::Status& status) {
  own_.raft->Stop();
  EndService(status);
}

void EtcdServer::EndService(const absl::Status& status) {
  if (own_.stopped) return;
  own_.stopped = true;
  own_.apply->Stop();
  parts_.strand->Cancel(housekeeping_timer_);
  own_.leases->Stop();
  own_.versions->Stop();
  own_.compactions->Stop();
  own_.defragmenter->Stop(status);
  own_.key_usage->Stop(status);
  own_.reader->Stop(status);
  own_.proposals->FailLateReplies(status);
  own_.read_admission->Stop(status);
  own_.users->Stop(status);
  store().EndReads();
  own_.proposals->FailAll(status);
  own_.images->Stop();
  own_.installer->Stop();
  own_.leadership->OnStop();
}

void EtcdServer::BecomeReady() {
  own_.memory->Measure();
  own_.versions->Ask();
  if (own_.on_ready) std::exchange(own_.on_ready, nullptr)();
}

// --- The end -------------------------------------------------------------------------------------

void EtcdServer::StopAsRemoved() {
  own_.leases->WhenTimesAreHandedOver([this] {
    if (own_.stopped) return;
    ETCDD_LOG(kWarn, "server error",
              {{"error", "the member has been permanently removed from the cluster"}});
    if (!options_.join_rules.has_value()) {  // with `auto` it waits, and keeps its files
      ETCDD_LOG(kWarn, "data-dir used by this member must be removed",
                {{"advice",
                  "keep it, because it may be newer than the cluster's. The next start says how to "
                  "join again"}});
    }
    Stop(ApiError(ErrorId::kStopped));
    parts_.on_removed();
  });
}

void EtcdServer::Fail(const absl::Status& status) {
  if (own_.stopped) return;
  if (IsRestart(status)) {
    ETCDD_LOG(kWarn, "this member restarts", {base::LogField(status)});
  } else if (IsDiskFull(status)) {
    ETCDD_LOG(kError, "this member restarts", {base::LogField(status)});
  } else {
    ETCDD_LOG(kFatal, "this member cannot go on and stops", {base::LogField(status)});
  }
  // With a damaged log it must not say anything more.
  if (PartDamagedBy(status) == DamagedPart::kStorage && is_leader()) {
    EndService(ApiError(ErrorId::kStopped));
    return own_.leadership->GiveUp([this, status] {
      own_.raft->Stop();
      parts_.on_fatal(status);
    });
  }
  Stop(ApiError(ErrorId::kStopped));
  parts_.on_fatal(status);
}

// --- Timers --------------------------------------------------------------------------------------

// It keeps in step with raft's tick, so that the loop wakes up once for both.
void EtcdServer::Housekeeping(absl::Duration last_due) {
  const absl::Duration now = parts_.clock->Monotonic();
  const absl::Duration due = std::max(last_due + kHousekeepingInterval, now);
  housekeeping_timer_ = parts_.strand->PostAfter(due - now, lifetime_.Guard([this, due] {
    if (own_.stopped) return;
    own_.reader->OnTick();
    own_.disk->OnTick();
    own_.leadership->OnTick();
    own_.members->NoteEtcd(own_.versions->beside_etcd());
    own_.compactions->Kick();  // a read may have held one up
    own_.defragmenter->OnTick();
    own_.memory->OnTick();
    own_.disk_guard->OnTick();
    own_.no_space->OnTick();
    own_.quota_changes->OnTick();
    own_.overview->OnTick();
    own_.leader_priority->OnTick();
    own_.standbys->OnTick();
    own_.serving->OnTick();
    // These reads start again, and their clients may then be sent to another member.
    if (own_.apply->blocked_by_wal() || serving().obstacle() == Obstacle::kDiskFull) {
      own_.reader->TimeOutUnapplied();
    }
    own_.proposals->FailExpired(parts_.clock->Monotonic());
    Housekeeping(due);
  }));
}

void EtcdServer::CheckInvariants() const {
  own_.raft->node().CheckInvariants();
  own_.state->CheckInvariants();
  own_.apply->CheckInvariants();
  own_.proposals->waiter().CheckInvariants();
  own_.reader->CheckInvariants(applied_index());
  ETCDD_CHECK(own_.snapshots->last_index() <= applied_index());
  ETCDD_CHECK(!own_.stopped || own_.proposals->waiter().size() == 0);
}

}  // namespace etcdd::server
