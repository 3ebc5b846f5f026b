#include "server/member/etcd_server.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "mvcc/watch/store_history.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/version.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/bootstrap_agreement.h"
#include "server/member/raft_log.h"
#include "server/member/requests/key_usage.h"
#include "server/member/requests/quota_changes.h"
#include "server/member/state/applier_parts.h"
#include "server/member/status/overview.h"
#include "server/member/status/top.h"
#include "server/start/damage.h"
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

}  // namespace

absl::StatusOr<std::unique_ptr<EtcdServer>> EtcdServer::Create(Parts parts,
                                                               EtcdServerOptions options,
                                                               Bootstrapped bootstrapped) {
  std::unique_ptr<EtcdServer> server(new EtcdServer(std::move(parts), std::move(options)));
  ETCDD_RETURN_IF_ERROR(server->Restore(std::move(bootstrapped)));
  return server;
}

EtcdServer::EtcdServer(Parts parts, EtcdServerOptions options)
    : parts_(std::move(parts)), options_(std::move(options)), metrics_(parts_.metrics) {
  if (parts_.clients == nullptr) parts_.clients = &own_clients_;
  if (metrics_ != nullptr) return;
  own_registry_ = std::make_unique<base::Metrics>();
  own_metrics_ = std::make_unique<ServerMetrics>(own_registry_.get());
  metrics_ = own_metrics_.get();
}

EtcdServer::~EtcdServer() = default;

absl::Status EtcdServer::Restore(Bootstrapped bootstrapped) {
  identity_ = {bootstrapped.cluster_id, bootstrapped.member_id};
  request_ids_ = RequestIdGenerator(identity_.member_id, parts_.clock->Wall());
  remotes_ = bootstrapped.remotes;
  const uint64_t applied = bootstrapped.applied;
  state_ = std::make_unique<ReplicatedState>(parts_, options_, metrics_, identity_);
  ETCDD_RETURN_IF_ERROR(state_->Restore({std::move(parts_.backend), applied, nullptr}));
  ETCDD_LOG(kInfo, "kvstore restored", {{"current-rev", store().revision()}});
  MakeWatchHub();
  quota_ = std::make_unique<apply::Quota>(*state_->backend(), options_.quota_bytes);
  users_ = std::make_unique<Users>(
      Users::Parts{parts_.strand, parts_.passwords, parts_.random, &auth(), this},
      options_.bcrypt_cost);
  read_admission_ = std::make_unique<ReadAdmission>(
      parts_.strand, parts_.clients,
      ReadAdmission::Limits{options_.memory.replies_bytes_max, options_.memory.reply_bytes_max});
  leases_ = std::make_unique<Leases>(
      Leases::Parts{
          parts_.strand, parts_.clock, parts_.random, metrics_, &state_->lessor(), &auth(), this,
          read_admission_.get(), parts_.reader, &cluster(), &network_,
          [this] {
            return LogProgress{raft_->node().committed(), applied_index(), applied_term()};
          },
          [this] { return leadership_->LacksMajority(); },
          [this](auto ready) { reader_->ConfirmLeader(std::move(ready)); }},
      Leases::Options{identity_.member_id, options_.tick_interval, options_.timeouts().election,
                      options_.RequestTimeout(), options_.fast_lease_keep_alive});
  members_ = std::make_unique<Members>(
      Members::Parts{parts_.strand, parts_.clock, &state_->cluster(), &network_, metrics_, this},
      Members::Options{options_.name, options_.client_urls, options_.strict_reconfig_check,
                       options_.tick_interval, options_.RequestTimeout(), options_.joined_release,
                       options_.learners_max});
  leadership_ = std::make_unique<Leadership>(
      Leadership::Parts{parts_.strand, parts_.clock, &cluster(), &network_, metrics_, this,
                        [this](auto done) { leases_->WhenTimesAreHandedOver(std::move(done)); },
                        [this] { return raft_->Status(); },
                        [this] { return apply_->HeldByStorage(); }},
      Leadership::Options{options_.election_ticks * options_.tick_interval,
                          options_.RequestTimeout()});
  versions_ = std::make_unique<Versions>(
      Versions::Parts{parts_.strand, &cluster(), &network_, this,
                      [this] { members_->NoteEtcd(/*beside_etcd=*/true); },
                      [this] { bootstrap_->OnOlderPeer(); }},
      options_.joined_release, options_.timeouts());
  const auto publish = [this](std::optional<uint64_t> founding_id) {
    members_->Publish([this] { BecomeReady(); }, founding_id);
  };
  bootstrap_ = std::make_unique<BootstrapAgreement>(
      BootstrapAgreement::Parts{parts_.strand, parts_.background, parts_.random, &cluster(),
                                &network_, this, parts_.save_identity, publish,
                                [this] { return leader(); },
                                [this] { return members_->published(); }},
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
  raft_log_ = std::make_unique<RaftLog>(parts_.clock);
  raft::Config config;
  config.id = identity_.member_id;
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
  config.never_campaigns =
      options_.joined_release && options_.joined_release->level == membership::kEtcd34;
  config.proposals_carry_term = true;
  config.step_down_on_removal = true;
  config.random = parts_.random;
  config.logger = raft_log_.get();
  ETCDD_ASSIGN_OR_RETURN(auto node, raft::RawNode::Create(config, bootstrapped.storage.get()));
  const auto save_snapshot = [save = parts_.save_snapshot](const raft::Snapshot& snapshot) {
    return save({snapshot.index, snapshot.term, snapshot.conf_state,
                 std::string(snapshot.data.view()), nullptr});
  };
  const consensus::WalWriter::Parts writer{parts_.strand,
                                           parts_.wal_strand,
                                           parts_.quick_wal,
                                           parts_.clock,
                                           save_snapshot,
                                           parts_.disk_free_bytes,
                                           &metrics_->wal_write_seconds};
  raft_ = std::make_unique<consensus::RaftLoop>(
      consensus::RaftLoop::Parts{parts_.strand, parts_.clock, this, writer, parts_.cold_reader,
                                 &metrics_->late_heartbeats, parts_.progress},
      consensus::RaftLoopOptions{options_.tick_interval, request_timeout_,
                                 options_.timeouts().election},
      std::move(node), std::move(bootstrapped.storage), std::move(bootstrapped.wal));
  return absl::OkStatus();
}

void EtcdServer::MakeWatchHub() {
  history_ = std::make_unique<mvcc::BackendHistory>(mvcc::HistoryOf(store()));
  mvcc::WatchWorld world;
  world.apply = parts_.strand;
  world.worker = parts_.history;
  world.random = parts_.random;
  world.history = history_.get();
  world.header = [this](int64_t revision) {
    return apply::EncodeHeader(identity_, revision, applied_term());
  };
  world.has_room = [this] { return read_admission_->RoomForEvents() > 0; };
  world.removal_is_awaited = [this] { return compactions_->awaited(); };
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
  watch_hub_ = std::make_unique<mvcc::WatchHub>(std::move(world), options, store().revision());
  store().SetObserver(watch_hub_.get());
}

void EtcdServer::MakeApplyLoop(uint64_t index, uint64_t log_term) {
  installer_ = std::make_unique<SnapshotInstaller>(SnapshotInstaller::Parts{
      parts_.strand, parts_.background, &store(), parts_.save_image, parts_.install_image});
  apply::ApplierParts applier = ApplierPartsOf(*state_);
  applier.quota = quota_.get();
  applier.metrics = metrics_;
  applier.identity = identity_;
  applier.joined_release = options_.joined_release;
  applier.short_range_keys_max = options_.short_range_keys_max;
  applier.changes_at_once_max = options_.changes_at_once_max;
  apply_ = std::make_unique<ApplyLoop>(
      ApplyLoop::Parts{parts_.strand, parts_.decider, parts_.background, parts_.clock, &options_,
                       &memory_, metrics_, state_.get(), raft_.get(), installer_.get(),
                       members_.get(), versions_.get(), this},
      applier, index, log_term);
}

void EtcdServer::MakeRequestPath() {
  reader_ = std::make_unique<LinearizableReader>(
      request_ids_.Next(), parts_.strand, parts_.clock, options_.timeouts(), metrics_,
      [this](base::Bytes context) { raft_->ReadIndex(std::move(context)); });
  reader_->SetForesee([this](absl::Span<const std::string_view> keys) {
    store().Foresee(keys, mvcc::Store::Access::kRead);
  });
  reader_->SetObserver(parts_.progress);
  reader_->OnApplied(applied_index());
  reads_ =
      std::make_unique<Reads>(Reads::Parts{&parts_, &options_, metrics_, &store(), reader_.get(),
                                           read_admission_.get(), this, &apply_->term()},
                              identity_);
  writes_ = std::make_unique<Writes>(
      Writes::Parts{&store(), &auth(), &state_->lessor(), &index_guard_, &memory_, reads_.get(),
                    versions_.get(), this, parts_.process_bytes, parts_.strand, parts_.reader,
                    &prefix_quotas()},
      Writes::Options{options_.changes_at_once_max, options_.request_bytes_max});
  maintenance_ = std::make_unique<Maintenance>(Maintenance::Parts{
      parts_.strand, parts_.hasher, parts_.clock, metrics_, &store(), &state_->backend(), this,
      [this](ApplyLoop::Stored then) { apply_->WhenStored(std::move(then)); }});
  key_usage_ = std::make_unique<KeyUsage>(KeyUsage::Parts{
      parts_.strand, &store(), [this](KeyUsage::Ready ready) {
        if (store().holds_writes()) return apply_->WhenStored(std::move(ready));
        reader_->WhenApplied(applied_index() + 1, request_timeout_, std::move(ready));
      }});
  quota_changes_ = std::make_unique<QuotaChanges>(
      QuotaChanges::Parts{parts_.clock, &prefix_quotas(), &store(), &cluster(), versions_.get(),
                          this, &metrics_->registry});
  overview_ = std::make_unique<Overview>(this, &network_);
  top_ = std::make_unique<Top>(
      Top::Parts{parts_.clock, &cluster(), &network_, watch_hub_.get()},
      Top::Options{identity_.cluster_id, identity_.member_id, options_.timeouts().Question()});
}

void EtcdServer::MakePolicies(uint64_t snapshot_index) {
  snapshots_ = std::make_unique<SnapshotPolicy>(
      SnapshotPolicy::Parts{parts_.strand, parts_.background, parts_.save_snapshot,
                            parts_.purge_files,
                            [this](const absl::Status& status) { Fail(status); }},
      options_.snapshot_count, options_.snapshot_catchup_entries, snapshot_index);
  snapshots_->set_raft_loop(raft_.get());
  const auto state_to_send = [this]() -> absl::StatusOr<SnapshotPoint> {
    if (!stopped_ && !installer_->installing() && !store().holds_writes()) return PresentState();
    return absl::UnavailableError("this member cannot send an image now");
  };
  images_ = std::make_unique<SnapshotProvider>(
      SnapshotProvider::Parts{parts_.strand, parts_.clock, &cluster(), raft_.get(), state_to_send},
      options_.snapshot_catchup_entries, options_.timeouts());
  MakeCompactionRunner();
  defragmenter_ = std::make_unique<Defragmenter>(
      Defragmenter::Parts{parts_.strand, &store(), [this] { return has_leader(); },
                          [this](Defragmenter::Done done) { LinearizableRead(std::move(done)); },
                          [this](int64_t revision, base::Task done) {
                            compactions_->WhenFinished(revision, std::move(done));
                          }});
  no_space_ = std::make_unique<NoSpaceAlarm>(
      NoSpaceAlarm::Parts{parts_.clock, &options_, &alarms(), &cluster(), quota_.get(),
                          &index_guard_, this, parts_.disk_free_bytes});
  disk_ = std::make_unique<DiskWatch>(
      DiskWatch::Parts{parts_.clock, &metrics_->registry, [this] { return raft_->WalWait(); },
                       [this] { return apply_->StorageWait(); }},
      options_.timeouts().election);
}

void EtcdServer::SetNetwork(consensus::Transport* transport, PeerClient* peers) {
  network_ = {transport, peers};
  if (peers != nullptr) {
    peers->Identify([this](uint64_t to) { return bootstrap_->IdentityFor(to); });
  }
  raft_->SetTransport(transport);
  images_->SetNetwork(transport, peers);
  for (const membership::Member& remote : remotes_) {
    if (remote.id != identity_.member_id) transport->AddRemote(remote.id, remote.peer_urls);
  }
  // etcd counts a member among its own peers.
  metrics_->SetKnownPeer(identity_.member_id, identity_.member_id, true);
  members_->Connect({});
}

void EtcdServer::Start(absl::AnyInvocable<void()> on_ready) {
  on_ready_ = std::move(on_ready);
  ETCDD_LOG(
      kInfo, "starting etcd server",
      {{"local-member-id", base::LogId(identity_.member_id)},
       {"local-server-version", kEtcdVersion},
       {"cluster-id", base::LogId(identity_.cluster_id)},
       {"cluster-version", cluster().version().empty() ? "to_be_decided" : cluster().version()}});
  WithholdOldLog();
  leadership_->Start();
  bootstrap_->Start();
  raft_->Start();
  compactions_->Kick();
  Housekeeping();
  versions_->Start();
  if (!options_.initial_election_tick_advance) return;
  parts_.strand->PostAfter(kPeersAwaited, lifetime_.Guard([this] {
    if (!stopped_) FastForwardElection();
  }));
}

// A member that has had its time to hear of a leader and has not need not wait out a whole election
// timeout on top (--initial-election-tick-advance).
void EtcdServer::FastForwardElection() {
  if (has_leader() || network_.transport == nullptr || options_.election_ticks <= 2) return;
  bool any = false;
  for (uint64_t id : cluster().Voters()) any |= network_.ActiveSince(id).has_value();
  if (!any) return;
  const int ticks = options_.election_ticks - 2;
  ETCDD_LOG(
      kInfo, "initialized peer connections; fast-forwarding election ticks",
      {{"local-member-id", base::LogId(identity_.member_id)},
       {"forward-ticks", ticks},
       {"forward-duration", base::LogDuration(ticks * options_.tick_interval)},
       {"election-ticks", options_.election_ticks},
       {"election-timeout", base::LogDuration(options_.election_ticks * options_.tick_interval)}});
  raft_->AdvanceTicks(ticks);
}

void EtcdServer::Stop(const absl::Status& status) {
  raft_->Stop();
  EndService(status);
}

void EtcdServer::EndService(const absl::Status& status) {
  if (stopped_) return;
  stopped_ = true;
  apply_->Stop();
  parts_.strand->Cancel(housekeeping_timer_);
  leases_->Stop();
  versions_->Stop();
  compactions_->Stop();
  defragmenter_->Stop(status);
  key_usage_->Stop(status);
  reader_->Stop(status);
  for (auto& [id, late] : std::exchange(late_replies_, {})) late.done(status, {});
  read_admission_->Stop(status);
  users_->Stop(status);
  store().EndReads();
  for (Done& done : waiter_.TakeAll()) done(status, {});
  images_->Stop();
  installer_->Stop();
  leadership_->OnStop();
}

void EtcdServer::CheckInvariants() const {
  raft_->node().CheckInvariants();
  state_->CheckInvariants();
  apply_->CheckInvariants();
  waiter_.CheckInvariants();
  reader_->CheckInvariants(applied_index());
  ETCDD_CHECK(snapshots_->last_index() <= applied_index());
  ETCDD_CHECK(!stopped_ || waiter_.size() == 0);
}

// --- Raft and the other members ------------------------------------------------------------------

void EtcdServer::OnMessage(raft::Message message) {
  if (stopped_ && !leadership_->giving_up()) return;
  if (message.type == raft::MessageType::kHeartbeatResp && message.term == raft_term()) {
    leases_->OnHeartbeatAnswer(message.from);
    leadership_->OnHeartbeatAnswer(message.from);
  }
  raft_->Step(std::move(message));
}

void EtcdServer::OnUnreachable(raft::NodeId id) {
  if (!stopped_) raft_->ReportUnreachable(id);
}

void EtcdServer::OnGone(raft::NodeId id) {
  if (!stopped_) raft_->ReportGone(id);
}

void EtcdServer::OnReadStates(absl::Span<const raft::ReadState> states) {
  if (stopped_) return;
  const bool overtakes = apply_->suspended() && apply_->IsSoleSourceOfReplies();
  if (!overtakes) return reader_->OnReadStates(states);
  // So nobody has heard of what waits for a long entry, and reads need not wait for it either.
  std::vector<raft::ReadState> seen(states.begin(), states.end());
  for (raft::ReadState& state : seen) state.index = std::min(state.index, applied_index());
  reader_->OnReadStates(seen);
}

void EtcdServer::OnSoftState(const raft::SoftState& state) {
  const bool leads = state.state == raft::StateType::kLeader;
  if (stopped_) {
    if (!leads) leadership_->OnSuccessor();
    return;
  }
  leases_->OnLeader(state.leader);
  if (state.leader == leader()) return;
  leadership_->OnLeader(state.leader);
  if (has_leader()) reader_->OnNewLeader();
  if (has_leader()) bootstrap_->OnLeader();
}

void EtcdServer::BecomeReady() {
  MeasureIndex();
  versions_->Ask();
  if (on_ready_) std::exchange(on_ready_, nullptr)();
}

void EtcdServer::AskLeader(PeerRequest request, PeerClient::Done done) {
  const membership::Member* leading = cluster().member(leader());
  if (leading == nullptr || network_.peers == nullptr) return done(ApiError(ErrorId::kNoLeader));
  network_.peers->AskMember(*leading, std::move(request), options_.RequestTimeout(),
                            [done = std::move(done)](absl::StatusOr<PeerReply> reply) mutable {
                              // Whatever kept the leader from answering, the client may try again.
                              if (!reply.ok()) return done(ApiError(ErrorId::kTimeout));
                              done(std::move(reply));
                            });
}

double EtcdServer::LogPartOf(uint64_t id) const {
  uint64_t own = 0;
  uint64_t theirs = 0;
  for (const raft::PeerStatus& peer : raft_->node().Status().peers) {
    if (peer.id == identity_.member_id) own = peer.match;
    if (peer.id == id) theirs = peer.match;
  }
  return own == 0 ? 0 : static_cast<double>(theirs) / static_cast<double>(own);
}

// --- The end -------------------------------------------------------------------------------------

void EtcdServer::OnSelfRemoved() {
  parts_.strand->PostAfter(kRemovalGrace, lifetime_.Guard([this] { StopAsRemoved(); }));
}

// The others send this member nothing more, so it may never apply its own removal.
void EtcdServer::OnRemovedByOthers() {
  std::optional<RequestWaiter::Waiter> removal = waiter_.Take(own_removal_);
  if (removal) removal->done(absl::OkStatus(), {});
  const bool has_replies = own_removal_ != 0 || raft_->node().committed() > applied_index();
  has_replies ? OnSelfRemoved() : StopAsRemoved();
}

void EtcdServer::StopAsRemoved() {
  leases_->WhenTimesAreHandedOver([this] {
    if (stopped_) return;
    ETCDD_LOG(kWarn, "server error",
              {{"error", "the member has been permanently removed from the cluster"}});
    ETCDD_LOG(kWarn, "data-dir used by this member must be removed",
              {{"advice",
                "or add the member again. If another member was started with "
                "--force-new-cluster, keep a copy: this data may be newer"}});
    Stop(ApiError(ErrorId::kStopped));
    parts_.on_removed();
  });
}

// Of the raft loop: whatever is lost there is the log's.
void EtcdServer::OnFatal(const absl::Status& status) {
  Fail(absl::IsDataLoss(status) ? DamageOf(DamagedPart::kLog, status) : status);
}

void EtcdServer::Fail(const absl::Status& status) {
  if (stopped_) return;
  ETCDD_LOG(kFatal, "this member cannot go on and stops", {base::LogField(status)});
  // With a damaged log it must not say anything more.
  if (PartDamagedBy(status) == DamagedPart::kStorage && is_leader()) {
    EndService(ApiError(ErrorId::kStopped));
    return leadership_->GiveUp([this, status] {
      raft_->Stop();
      parts_.on_fatal(status);
    });
  }
  Stop(ApiError(ErrorId::kStopped));
  parts_.on_fatal(status);
}

// --- Timers --------------------------------------------------------------------------------------

void EtcdServer::Housekeeping() {
  housekeeping_timer_ = parts_.strand->PostAfter(kHousekeepingInterval, lifetime_.Guard([this] {
    if (stopped_) return;
    reader_->OnTick();
    disk_->OnTick();
    leadership_->OnTick();
    members_->NoteEtcd(versions_->beside_etcd());
    compactions_->Kick();  // a read may have held one up
    defragmenter_->OnTick();
    WatchIndex();
    no_space_->OnTick();
    quota_changes_->OnTick();
    overview_->OnTick();
    absl::Duration deadline = parts_.clock->Monotonic();
    if (apply_->blocked_by_wal()) {
      // Requests time out early, so that their clients turn to another member. A proposal still
      // gets an election timeout to reach the leader: it may release a lock.
      reader_->TimeOutUnapplied();
      deadline += request_timeout_ - options_.timeouts().election;
    }
    for (auto& expired : waiter_.TakeExpired(deadline)) {
      metrics_->proposals_failed.Add();
      expired.done(leadership_->TimeoutStatus(expired.started), {});
    }
    Housekeeping();
  }));
}

}  // namespace etcdd::server
