#include "server/member/etcd_server.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "mvcc/backend/backend.h"
#include "mvcc/watch/store_history.h"
#include "mvcc/watch/watch_hub.h"
#include "server/apply/quota.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/images/snapshot_provider.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/disk_plan.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/standbys.h"
#include "server/member/cluster/versions.h"
#include "server/member/entry_proposer.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/leases/leases.h"
#include "server/member/memory_accounting.h"
#include "server/member/proposals.h"
#include "server/member/raft_log.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/quota_changes.h"
#include "server/member/requests/users.h"
#include "server/member/requests/writes.h"
#include "server/member/space_check.h"
#include "server/member/state/applier_parts.h"
#include "server/member/status/disk_watch.h"
#include "server/member/status/overview.h"
#include "server/member/status/serving.h"
#include "server/member/status/top.h"
#include "server/start/applied_revision.h"
#include "server/upkeep/compaction_runner.h"
#include "server/upkeep/defragmenter.h"

namespace etcdd::server {
namespace {

// Append messages to one follower: bytes of one, and how many may be in flight.
constexpr uint64_t kAppendBytesMax = 1 << 20;
constexpr uint64_t kInflightAppendsMax = 512;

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

absl::Status EtcdServer::Restore(Bootstrapped bootstrapped) {
  own_.identity = {bootstrapped.cluster_id, bootstrapped.member_id};
  own_.request_ids = RequestIdGenerator(own_.identity.member_id, parts_.clock->Wall());
  own_.remotes = bootstrapped.remotes;
  const uint64_t applied = bootstrapped.applied;
  own_.state = std::make_unique<ReplicatedState>(parts_, options_, own_.metrics, own_.identity);
  ETCDD_RETURN_IF_ERROR(own_.state->Restore({std::move(parts_.backend), applied, nullptr}));
  ETCDD_LOG(kInfo, "kvstore restored", {{"current-rev", store().revision()}});
  MakeWatchHub();
  own_.quota = std::make_unique<apply::Quota>(*own_.state->backend(), options_.quota_bytes, [this] {
    return apply::StoredData{store().UsageOf({}).all_bytes(), store().records(), lessor().size()};
  });
  own_.users = std::make_unique<Users>(Users::Parts{.strand = parts_.strand,
                                                    .passwords = parts_.passwords,
                                                    .random = parts_.random,
                                                    .auth = &auth(),
                                                    .member = this},
                                       options_.bcrypt_cost);
  own_.read_admission =
      std::make_unique<ReadAdmission>(parts_.strand, parts_.clock, parts_.clients, &own_.budget,
                                      options_.RequestTimeout(), parts_.processors);
  own_.leases = std::make_unique<Leases>(
      Leases::Parts{
          .strand = parts_.strand,
          .clock = parts_.clock,
          .random = parts_.random,
          .metrics = own_.metrics,
          .lessor = &own_.state->lessor(),
          .auth = &auth(),
          .member = this,
          .admission = own_.read_admission.get(),
          .readers = parts_.reader,
          .cluster = &cluster(),
          .network = &own_.network,
          .progress =
              [this] {
                return LogProgress{own_.raft->node().committed(), applied_index(), applied_term()};
              },
          .confirm = [this](auto ready) { own_.reader->ConfirmLeader(std::move(ready)); }},
      Leases::Options{.member_id = own_.identity.member_id,
                      .heartbeat_interval = options_.tick_interval,
                      .election_timeout = options_.timeouts().election,
                      .request_timeout = options_.RequestTimeout(),
                      .fast_keep_alive = options_.fast_lease_keep_alive});
  MakeClusterParts();

  const uint64_t log_term = bootstrapped.storage->Term(applied).value_or(0);
  const uint64_t snapshot_index = bootstrapped.snapshot_index;
  ETCDD_RETURN_IF_ERROR(MakeRaft(std::move(bootstrapped)));
  own_.memory = std::make_unique<MemoryAccounting>(MemoryAccounting::Dependencies{
      .member = this,
      .budget = &own_.budget,
      .state = own_.state.get(),
      .watch_hub = own_.watch_hub.get(),
      .raft = own_.raft.get(),
      .read_admission = own_.read_admission.get(),
      .process_bytes = parts_.process_bytes,
      .is_awaited = [this](ProposalId id) { return IsAwaited(id); },
      .raise_no_space = [this] { own_.no_space->Raise(/*cost=*/0, [] {}); }});
  MakeApplyLoop(applied, log_term);
  MakeRequestPath();
  MakePolicies(snapshot_index);
  MakeProposalPath();
  AddGauges();
  return absl::OkStatus();
}

void EtcdServer::MakeClusterParts() {
  own_.members = std::make_unique<Members>(
      Members::Parts{
          .strand = parts_.strand,
          .clock = parts_.clock,
          .cluster = &own_.state->cluster(),
          .network = &own_.network,
          .metrics = own_.metrics,
          .member = this,
          .standbys = [this] { return UncountedLearners(); },
          .cannot_catch_up =
              [this](uint64_t id) { return own_.overview->facts().Of(id).MayNotCatchUp(); }},
      Members::Options{.name = options_.name,
                       .client_urls = options_.client_urls,
                       .strict_reconfig_check = options_.strict_reconfig_check,
                       .tick_interval = options_.tick_interval,
                       .request_timeout = options_.RequestTimeout(),
                       .joined_release = options_.joined_release,
                       .replaced_etcd = options_.replaced_etcd,
                       .learners_max = options_.learners_max,
                       .keeps_removed_out = options_.join_rules.has_value()});
  own_.leadership = std::make_unique<Leadership>(
      Leadership::Parts{
          .strand = parts_.strand,
          .clock = parts_.clock,
          .cluster = &cluster(),
          .network = &own_.network,
          .metrics = own_.metrics,
          .member = this,
          .await_leases =
              [this](auto done) { own_.leases->WhenTimesAreHandedOver(std::move(done)); },
          .raft_status = [this] { return own_.raft->Status(); },
          .storage_wait = [this] { return own_.apply->HeldByStorage(); },
          .rank = [this](uint64_t id) { return own_.leader_priority->RankOf(id); },
          .serves =
              [this](uint64_t id) {
                using enum Leadership::Serves;
                const MemberFacts& member = own_.overview->facts().Of(id);
                if (!member.cannot_serve && !member.disk_is_out_of_space) return kAll;
                return member.takes_deletes ? kDeletes : kNothing;
              }},
      Leadership::Options{.election_timeout = options_.election_ticks * options_.tick_interval,
                          .request_timeout = options_.RequestTimeout()});
  own_.versions = std::make_unique<Versions>(
      Versions::Parts{.strand = parts_.strand,
                      .cluster = &cluster(),
                      .network = &own_.network,
                      .member = this,
                      .on_etcd = [this] { own_.members->NoteEtcd(/*beside_etcd=*/true); },
                      .on_no_bootstrap_id = [this] { own_.bootstrap->OnOlderPeer(); }},
      options_.joined_release, options_.timeouts());
  const auto publish = [this](std::optional<uint64_t> founding_id) {
    own_.members->Publish([this] { BecomeReady(); }, founding_id);
  };
  own_.bootstrap = std::make_unique<BootstrapAgreement>(
      BootstrapAgreement::Parts{.strand = parts_.strand,
                                .background = parts_.background,
                                .random = parts_.random,
                                .cluster = &cluster(),
                                .network = &own_.network,
                                .member = this,
                                .save = parts_.save_identity,
                                .publish = publish,
                                .leader = [this] { return leader(); },
                                .ready = [this] { return own_.members->published(); }},
      options_.bootstrap_id, options_.timeouts());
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
  const consensus::WalWriter::Parts writer{.strand = parts_.strand,
                                           .thread = parts_.wal_strand,
                                           .quick = parts_.quick_wal,
                                           .clock = parts_.clock,
                                           .save_snapshot = save_snapshot,
                                           .job_seconds = &own_.metrics->wal_write_seconds};
  const auto kept_bytes = [this]() -> uint64_t {
    if (options_.snapshot_catchup_entries > 0) return 0;
    // Release 1.0.0 catches up faster than it compacts, and must stay within the quota.
    return std::min(store().UsageOf({}).all_bytes(), own_.quota->free_bytes() / 2);
  };
  own_.raft = std::make_unique<consensus::RaftLoop>(
      consensus::RaftLoop::Parts{.strand = parts_.strand,
                                 .clock = parts_.clock,
                                 .application = this,
                                 .writer = writer,
                                 .reader = parts_.cold_reader,
                                 .late_ticks = &own_.metrics->late_heartbeats,
                                 .progress = parts_.progress,
                                 .disk_free_bytes = parts_.disk_free_bytes,
                                 .kept_bytes = kept_bytes,
                                 .has_puts = EntryHasPuts},
      consensus::RaftLoopOptions{
          .tick_interval = options_.tick_interval,
          .request_timeout = own_.request_timeout,
          .stall_timeout = options_.timeouts().election,
          .catch_up_entries = CatchUpEntries(options_.snapshot_catchup_entries),
          .write_window = options_.write_window},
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
  own_.installer =
      std::make_unique<SnapshotInstaller>(SnapshotInstaller::Parts{.strand = parts_.strand,
                                                                   .background = parts_.background,
                                                                   .store = &store(),
                                                                   .save = parts_.save_image,
                                                                   .install = parts_.install_image,
                                                                   .room_bytes = room_bytes});
  apply::ApplierParts applier = ApplierPartsOf(*own_.state);
  applier.quota = own_.quota.get();
  applier.metrics = own_.metrics;
  applier.identity = own_.identity;
  applier.joined_release = options_.joined_release;
  applier.short_range_keys_max = options_.short_range_keys_max;
  applier.changes_at_once_max = options_.changes_at_once_max;
  own_.apply = std::make_unique<ApplyLoop>(ApplyLoop::Parts{.strand = parts_.strand,
                                                            .worker = parts_.decider,
                                                            .background = parts_.background,
                                                            .clock = parts_.clock,
                                                            .options = &options_,
                                                            .memory = &own_.budget,
                                                            .metrics = own_.metrics,
                                                            .state = own_.state.get(),
                                                            .raft = own_.raft.get(),
                                                            .installer = own_.installer.get(),
                                                            .members = own_.members.get(),
                                                            .versions = own_.versions.get(),
                                                            .host = this},
                                           applier, index, log_term);
}

void EtcdServer::MakeRequestPath() {
  own_.reader = std::make_unique<LinearizableReader>(
      own_.request_ids.Next(), parts_.strand, parts_.clock, options_.timeouts(), own_.metrics,
      [this](base::Bytes context) { own_.raft->ReadIndex(std::move(context)); });
  own_.reader->SetForesee([this](absl::Span<const std::string_view> keys) {
    store().Foresee(keys, mvcc::Store::Access::kRead);
  });
  own_.reader->SetObserver(parts_.progress);
  own_.reader->OnApplied(applied_index());
  own_.reads = std::make_unique<Reads>(Reads::Parts{.process = &parts_,
                                                    .options = &options_,
                                                    .metrics = own_.metrics,
                                                    .store = &store(),
                                                    .linearizable = own_.reader.get(),
                                                    .admission = own_.read_admission.get(),
                                                    .member = this,
                                                    .applied_term = &own_.apply->term()},
                                       own_.identity);
  const auto set_owner = [this](ProposalId id, base::MemoryOwner* owner) {
    own_.proposals->SetOwner(id, owner);
  };
  own_.writes =
      std::make_unique<Writes>(Writes::Parts{.store = &store(),
                                             .auth = &auth(),
                                             .lessor = &own_.state->lessor(),
                                             .alarms = &alarms(),
                                             .index_guard = &own_.memory->index_guard(),
                                             .memory = &own_.budget,
                                             .reads = own_.reads.get(),
                                             .versions = own_.versions.get(),
                                             .member = this,
                                             .process_bytes = parts_.process_bytes,
                                             .strand = parts_.strand,
                                             .reader = parts_.reader,
                                             .quotas = &prefix_quotas(),
                                             .deletions = &own_.memory->deletions(),
                                             .decider = parts_.decider,
                                             .set_owner = set_owner},
                               Writes::Options{.small_deletion_keys = options_.changes_at_once_max,
                                               .value_bytes_max = options_.request_bytes_max});
  own_.maintenance = std::make_unique<Maintenance>(Maintenance::Parts{
      .strand = parts_.strand,
      .hasher = parts_.hasher,
      .clock = parts_.clock,
      .metrics = own_.metrics,
      .store = &store(),
      .backend = &own_.state->backend(),
      .member = this,
      .when_stored = [this](ApplyLoop::Stored then) { own_.apply->WhenStored(std::move(then)); }});
  own_.key_usage = std::make_unique<KeyUsage>(KeyUsage::Parts{
      .strand = parts_.strand, .store = &store(), .await_commit = [this](KeyUsage::Ready ready) {
        if (store().holds_writes()) return own_.apply->WhenStored(std::move(ready));
        own_.reader->WhenApplied(applied_index() + 1, own_.request_timeout, std::move(ready));
      }});
  own_.quota_changes =
      std::make_unique<QuotaChanges>(QuotaChanges::Parts{.clock = parts_.clock,
                                                         .quotas = &prefix_quotas(),
                                                         .store = &store(),
                                                         .cluster = &cluster(),
                                                         .versions = own_.versions.get(),
                                                         .member = this,
                                                         .registry = &own_.metrics->registry});
  own_.overview = std::make_unique<Overview>(this, &own_);
  own_.top = std::make_unique<Top>(Top::Parts{.clock = parts_.clock,
                                              .cluster = &cluster(),
                                              .network = &own_.network,
                                              .watch_hub = own_.watch_hub.get(),
                                              .clients = parts_.clients},
                                   Top::Options{.cluster_id = own_.identity.cluster_id,
                                                .member_id = own_.identity.member_id,
                                                .peer_timeout = options_.timeouts().Question()});
}

void EtcdServer::MakePolicies(uint64_t snapshot_index) {
  const auto flush_fits = [measure = parts_.measure_disks,
                           free = parts_.database_free_bytes](const mvcc::Backend& backend) {
    if (measure == nullptr) return true;
    measure();
    return base::FlushFits(free(), backend.Memtables().all_bytes);
  };
  own_.snapshots = std::make_unique<SnapshotPolicy>(
      SnapshotPolicy::Parts{.strand = parts_.strand,
                            .background = parts_.background,
                            .save_snapshot = parts_.save_snapshot,
                            .purge = parts_.purge_files,
                            .on_fatal = [this](const absl::Status& status) { Fail(status); },
                            .flush_fits = flush_fits},
      options_.snapshot_count, snapshot_index);
  own_.snapshots->set_raft_loop(own_.raft.get());
  const auto state_to_send = [this]() -> absl::StatusOr<SnapshotPoint> {
    if (own_.standbys->is_corrupt()) return absl::UnavailableError("this standby is corrupt");
    if (!own_.stopped && !own_.installer->installing() && !store().holds_writes())
      return PresentState();
    return absl::UnavailableError("this member cannot send an image now");
  };
  own_.images = std::make_unique<SnapshotProvider>(
      SnapshotProvider::Parts{.strand = parts_.strand,
                              .clock = parts_.clock,
                              .cluster = &cluster(),
                              .raft = own_.raft.get(),
                              .state = state_to_send},
      CatchUpEntries(options_.snapshot_catchup_entries), options_.timeouts());
  MakeCompactionRunner();
  const auto when_removed = [this](int64_t revision, base::Task done) {
    own_.compactions->WhenFinished(revision, [this, done = std::move(done)]() mutable {
      own_.compactions->WhenIndexWritten(std::move(done));
    });
  };
  own_.defragmenter = std::make_unique<Defragmenter>(Defragmenter::Parts{
      .strand = parts_.strand,
      .store = &store(),
      .has_leader = [this] { return has_leader(); },
      .linearizable_read = [this](Defragmenter::Done done) { LinearizableRead(std::move(done)); },
      .when_removed = when_removed});
  MakeDiskGuard();
  own_.no_space =
      std::make_unique<NoSpaceAlarm>(NoSpaceAlarm::Parts{.clock = parts_.clock,
                                                         .options = &options_,
                                                         .alarms = &alarms(),
                                                         .cluster = &cluster(),
                                                         .quota = own_.quota.get(),
                                                         .index = &own_.memory->index_guard(),
                                                         .member = this,
                                                         .disk = own_.disk_guard.get(),
                                                         .store = &store()});
  own_.disk = std::make_unique<DiskWatch>(
      DiskWatch::Parts{.clock = parts_.clock,
                       .metrics = &own_.metrics->registry,
                       .wal_wait = [this] { return own_.raft->WalWait(); },
                       .storage_wait = [this] { return own_.apply->StorageWait(); }},
      options_.timeouts().election);
  own_.leader_priority = std::make_unique<LeaderPriority>(
      LeaderPriority::Parts{.clock = parts_.clock,
                            .member = this,
                            .facts = &own_.overview->facts(),
                            .can_lead = [this] { return CanLead(); }},
      LeaderPriority::Options{.member_id = own_.identity.member_id,
                              .priority = options_.leader_priority,
                              .election_timeout = options_.timeouts().election});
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

void EtcdServer::MakeCompactionRunner() {
  own_.compactions = std::make_unique<CompactionRunner>(
      CompactionRunner::Parts{
          .strand = parts_.strand,
          .background = parts_.background,
          .clock = parts_.clock,
          .store = &store(),
          .backend = own_.state->backend().get(),
          .metrics = own_.metrics,
          .on_fatal = [this](const absl::Status& status) { Fail(status); },
          .put_progress =
              [this](mvcc::Batch* batch) { PutAppliedRevision(applied_index(), store(), batch); },
          .database_free_bytes = parts_.database_free_bytes},
      options_.compaction_pause_max, options_.compaction_pause);
}

void EtcdServer::MakeProposalPath() {
  own_.proposals = std::make_unique<Proposals>(Proposals::Parts{.member = this,
                                                                .ids = &own_.request_ids,
                                                                .progress = parts_.progress,
                                                                .leadership = own_.leadership.get(),
                                                                .apply = own_.apply.get(),
                                                                .reads = own_.reads.get(),
                                                                .no_space = own_.no_space.get(),
                                                                .compactions = &own_.compactions},
                                               own_.request_timeout);
  own_.proposer = std::make_unique<EntryProposer>(
      EntryProposer::Parts{.member = this,
                           .options = &options_,
                           .memory = &own_.budget,
                           .index_guard = &own_.memory->index_guard(),
                           .state = own_.state.get(),
                           .versions = own_.versions.get(),
                           .apply = own_.apply.get(),
                           .raft = own_.raft.get(),
                           .proposals = own_.proposals.get()});
  own_.space_check =
      std::make_unique<SpaceCheck>(SpaceCheck::Parts{.member = this,
                                                     .quota = own_.quota.get(),
                                                     .alarms = &alarms(),
                                                     .index_guard = &own_.memory->index_guard(),
                                                     .disk_guard = own_.disk_guard.get(),
                                                     .no_space = own_.no_space.get()});
}

void EtcdServer::MakeDiskGuard() {
  const auto purge_files = [this] {
    parts_.background->Post(
        [purge = parts_.purge_files, seq = own_.raft->first_segment_seq()] { purge(seq); });
  };
  const auto take_due_snapshot = [this] {
    if (own_.apply->suspended() || own_.installer->installing() || store().holds_writes()) return;
    if (own_.snapshots->Due(applied_index())) own_.snapshots->Start(PresentState());
  };
  const auto fail_unsent = [this](uint64_t id, absl::Status status) {
    apply::ApplyResult refusal;
    refusal.status = std::move(status);
    own_.proposals->Finish(id, std::move(refusal), parts_.clock->Monotonic());
  };
  const auto restart = [this](const absl::Status& reason) {
    parts_.strand->Post(lifetime_.Guard([this, reason] { Fail(reason); }));
  };
  const bool measures = parts_.measure_disks != nullptr;
  own_.disk_guard = std::make_unique<DiskGuard>(
      DiskGuard::Parts{
          .clock = parts_.clock,
          .metrics = &own_.metrics->registry,
          .state = own_.state.get(),
          .apply = own_.apply.get(),
          .raft = own_.raft.get(),
          .snapshots = own_.snapshots.get(),
          .cluster = &own_.overview->facts(),
          .wal_free_bytes = measures ? parts_.disk_free_bytes : nullptr,
          .database_free_bytes = parts_.database_free_bytes,
          .wal_shares_blocks = parts_.wal_shares_blocks,
          .purge_files = purge_files,
          .take_due_snapshot = take_due_snapshot,
          .transfer_leadership =
              [this](base::Task done) { own_.leadership->HandOver(std::move(done)); },
          .raise_alarm =
              [this](base::Task done) { own_.no_space->Raise(/*cost=*/0, std::move(done)); },
          .fail_unsent = fail_unsent,
          .restart = restart},
      DiskGuard::Options{.member_id = own_.identity.member_id,
                         .overview_interval = options_.timeouts().Question()});
}

bool EtcdServer::CanLead() const {
  const absl::Duration disk_wait = std::max(own_.raft->WalWait(), own_.apply->HeldByStorage());
  return serving().obstacle() == Obstacle::kNone && !is_learner() && !NeverCampaigns(options_) &&
         !own_.disk_guard->is_out_of_space() && disk_wait < options_.timeouts().election / 2;
}

}  // namespace etcdd::server
