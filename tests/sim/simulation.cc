#include "tests/sim/simulation.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/auth/password_hash.h"
#include "server/rpc/range_stream.h"
#include "tests/sim/access_checker.h"
#include "tests/sim/chaos.h"
#include "tests/sim/convergence.h"
#include "tests/sim/diagnosis_checker.h"
#include "tests/sim/health_log.h"
#include "tests/sim/kv_checker.h"
#include "tests/sim/lease_checker.h"
#include "tests/sim/lock_checker.h"
#include "tests/sim/quota_operator.h"
#include "tests/sim/watch_checker.h"

namespace etcdd::sim {
namespace {

// After everything is repaired: how long until each member has taken a write. Elections may split
// a few times, and a member may have much to catch up with.
constexpr int kElectionTimeoutsToHeal = 20;
constexpr absl::Duration kSettleMax = absl::Seconds(30);
// A repair waits half a minute for an image that broke off, and 20 s for an answer that was lost.
constexpr absl::Duration kRepairMax = absl::Seconds(90);
// Longer than an election may take (progress_checker.h).
constexpr absl::Duration kSparedFor = absl::Seconds(30);
constexpr uint64_t kSeedsPerSeedWithQuotas = 8;
constexpr size_t kFailuresMax = 20;
constexpr int kDeepTxnLevels = 50;  // protobuf reads no more by default
// The numbers of clients.
constexpr int kFirstRival = 80;
constexpr int kAccountsClient = 98;
constexpr int kProbeClient = 99;

Operation AsRoot(Operation operation) {
  operation.caller = {kRoot};
  return operation;
}

// The probe for an answer of a rare kind; null for the others.
const char* RareAnswer(const Operation& operation) {
  if (operation.error == "context deadline exceeded") return "deadline passed at the member";
  if (operation.error.ends_with("or raise the quota")) {
    const bool for_history = operation.error.find("the history") != std::string::npos;
    return for_history ? "write refused for its prefix's history" : "write refused for its prefix";
  }
  if (operation.result != Result::kOk) return nullptr;
  if (operation.kind == OperationKind::kObserve) return "leader observed";
  if (operation.kind == OperationKind::kAuthChange && operation.answer.in_long_read) {
    return "users changed during a long read";
  }
  if (operation.read_only && operation.answer.in_long_entry) {
    return operation.kind == OperationKind::kLeaseList ? "leases listed during a long entry"
                                                       : "read answered during a long entry";
  }
  if (operation.answer.in_sweep) {
    return operation.read_only ? "read answered during a sweep" : "write answered during a sweep";
  }
  if (operation.with_keys && !operation.names.empty()) return "lease shown with its keys";
  if (operation.streamed &&
      operation.response.responses(0).response_range().kvs_size() > rpc::kFirstChunkKeysMax) {
    return "RangeStream in several chunks";
  }
  int levels = 1;
  for (const auto* txn = &operation.response;
       !txn->responses().empty() && txn->responses(0).has_response_txn();
       txn = &txn->responses(0).response_txn()) {
    ++levels;
  }
  return levels > kDeepTxnLevels ? "deep Txn carried out" : nullptr;
}

// The probe for a write that is sent again; null for other requests.
const char* RepeatedWrite(const Operation& attempt) {
  if (attempt.kind != OperationKind::kKv || attempt.read_only) return nullptr;
  switch (attempt.retry) {
    case Retry::kTransparent: return "write repeated by gRPC";
    case Retry::kByLibrary: return "write repeated by its library";
    case Retry::kAfterLogin:
      return attempt.from_jetcd ? "write repeated by jetcd after a login"
                                : "write repeated by the Go client after a login";
    default: return nullptr;
  }
}

}  // namespace

Simulation::Simulation(SimulationOptions options) : options_(std::move(options)) {
  trace_.set_printer(options_.printer);
  scheduler_ = std::make_unique<Scheduler>(options_.seed);
  world_ = std::make_unique<SimStrand>(scheduler_.get(), nullptr);
  base::Random& random = scheduler_->random();
  int members = options_.members;
  if (members == 0) {
    const uint64_t draw = random.Uniform(10);
    members = draw == 0 ? 1 : (draw < 8 ? 3 : 5);
  }
  if (options_.chaos) DrawWork();
  if (options_.chaos) DrawDistance();
  distance_ = options_.distance.value_or(distance_);
  SimCluster::World world;
  world.scheduler = scheduler_.get();
  world.strand = world_.get();
  network_ = std::make_unique<SimNetwork>(scheduler_.get(), world_.get(), &trace_, random.Next());
  network_->set_round_trip(distance_.round_trip);
  world.network = network_.get();
  world.trace = &trace_;
  world.fail = [this](std::string text) { Fail(std::move(text)); };
  world.on_recorded = [this](SimMember* member, const etcdserverpb::WatchResponse& response) {
    OnRecorded(member, response);
  };
  world.mixed_flags = options_.chaos;
  world.adjust = [this](MemberSettings* settings) { Adjust(settings); };
  cluster_ = std::make_unique<SimCluster>(std::move(world), members, random.Next());
  probe_ = std::make_unique<Sender>(kProbeClient, random.Next(), MakeClientWorld());
  accounts_ = std::make_unique<Accounts>(kAccountsClient, random.Next(), MakeClientWorld(),
                                         &auth_log_);
  chaos_ = std::make_unique<Chaos>(random.Next(), scheduler_.get(), world_.get(), cluster_.get(),
                                   network_.get(), &trace_, pace());
  network_->set_doubles_proposals(options_.planted.doubled_proposals);
  scheduler_->set_after_task([this](SimStrand* strand) { AfterTask(strand); });
}

// Not all at once: that would take longer, and refusals would crowd out the rest.
void Simulation::DrawWork() {
  base::Random& random = scheduler_->random();
  with_accounts_ = random.Uniform(2) == 0;
  requests_.jwt = random.Uniform(2) == 0;
  if (random.Uniform(4) == 0) requests_.token_ttl = absl::Seconds(15);
  rivals_wanted_ = random.Uniform(2) == 0 ? 3 : 0;
  if (random.Uniform(4) != 0) requests_.work_max = absl::Milliseconds(1 + random.Uniform(30));
}

void Simulation::DrawDistance() {
  constexpr Distance kFar[] = {{absl::Milliseconds(200), absl::Seconds(1)},
                               {absl::Milliseconds(350), absl::Milliseconds(3500)},
                               {absl::Seconds(1), absl::Seconds(5)},
                               {absl::Seconds(2), absl::Seconds(10)}};
  base::Random& random = scheduler_->random();
  if (random.Uniform(6) != 0) return;
  distance_ = kFar[random.Uniform(std::size(kFar))];
  // Rarely, because the members' timers make each simulated second cost time.
  if (random.Uniform(16) == 0) distance_ = {absl::Seconds(2), absl::Seconds(50)};
  trace_.Count("members are far apart");
}

// One disk or all of them, each sync in up to a tenth of the election timeout.
void Simulation::DrawDisks() {
  base::Random& random = scheduler_->random();
  if (random.Uniform(5) != 0) return;
  const absl::Duration sync = absl::Milliseconds(5 + random.Uniform(96)) * pace();
  const bool all = random.Uniform(2) == 0;
  for (const auto& member : cluster_->members()) {
    if (all || member->index() == 0) member->disk().SetUsualSync(sync);
  }
  trace_.Add(scheduler_->Now(), absl::StrCat(all ? "all disks sync in " : "m0 syncs in ",
                                             absl::FormatDuration(sync)));
  trace_.Count("disk is slow for good");
}

void Simulation::Adjust(MemberSettings* settings) {
  settings->requests = requests_;
  settings->flags.bcrypt_cost = auth::kBcryptCostMin;
  settings->flags.client_tls.client_cert_auth = true;
  const auto slower = [this](uint64_t ms) {
    return std::min(static_cast<uint64_t>(static_cast<double>(ms) * pace()),
                    server::kElectionTimeoutMaxMs);
  };
  settings->flags.heartbeat_interval_ms = slower(settings->flags.heartbeat_interval_ms);
  settings->flags.election_timeout_ms = slower(settings->flags.election_timeout_ms);
  settings->flags.watch_progress_notify_interval = absl::Milliseconds(300) * pace();
  if (options_.adjust) options_.adjust(settings);
}

ClientWorld Simulation::MakeClientWorld() {
  return {scheduler_.get(), world_.get(), &cluster_->members(), &history_, options_.planted,
          pace()};
}

void Simulation::AfterTask(SimStrand* strand) {
  cluster_->Observe(strand);
  for (const auto& member : cluster_->members()) {
    if (!member->running() || &member->strand() != strand) continue;
    if (auto error = member_checks_.AfterTask(*member, scheduler_->Now())) {
      Fail(absl::StrCat(member->name(), ": ", *error));
    }
  }
}

Simulation::~Simulation() {
  chaos_.reset();
  watchers_.clear();
  clients_.clear();
  cluster_.reset();
}

void Simulation::Fail(std::string text) {
  if (failures_.size() >= kFailuresMax) return;
  trace_.Add(scheduler_->Now(), absl::StrCat("FAILURE ", text));
  failures_.push_back(std::move(text));
}

void Simulation::OnRecorded(SimMember* member, const etcdserverpb::WatchResponse& response) {
  for (int i = 0; i < response.events_size();) {
    const int64_t revision = response.events(i).kv().mod_revision();
    Events events;
    while (i < response.events_size() && response.events(i).kv().mod_revision() == revision) {
      events.push_back(response.events(i++));
    }
    trace_.Add(scheduler_->Now(), absl::StrCat(member->name(), " has revision ", revision));
    if (auto error = log_.Add(revision, events, scheduler_->Now())) {
      Fail(absl::StrCat(member->name(), ": ", *error));
    }
  }
  if (response.canceled()) trace_.Count("recorder overtaken by a compaction");
}

void Simulation::StartCluster() {
  for (const auto& member : cluster_->members()) cluster_->Start(member.get());
}

void Simulation::StartClients() {
  base::Random& random = scheduler_->random();
  for (int i = 0; i < options_.clients; ++i) {
    ClientSettings settings;
    settings.number = i;
    settings.think_max = options_.think_max;
    clients_.push_back(
        std::make_unique<Client>(settings, random.Next(), MakeClientWorld(), accounts_.get()));
    clients_.back()->Start();
  }
  for (int i = 0; i < options_.watchers; ++i) {
    watchers_.push_back(std::make_unique<Watcher>(i, random.Next(), MakeClientWorld(),
                                                  accounts_.get(), &watch_runs_));
    watchers_.back()->Start();
  }
  const bool campaigns = random.Uniform(2) == 0;
  for (int i = 0; i < rivals_wanted_; ++i) {
    rivals_.push_back(std::make_unique<Rival>(kFirstRival + i, random.Next(), MakeClientWorld(),
                                              accounts_.get(), campaigns));
    rivals_.back()->Start();
  }
  if (with_accounts_) accounts_->Start();
}

void Simulation::JudgeProgress() {
  health_ =
      std::make_unique<HealthLog>(scheduler_.get(), world_.get(), cluster_.get(), network_.get());
  health_->Start(distance_.election_timeout / 4);
  diagnosis_ = std::make_unique<DiagnosisChecker>(scheduler_.get(), world_.get(), cluster_.get());
  diagnosis_->Start(distance_.election_timeout);
}

void Simulation::RunFor(absl::Duration duration) {
  RunUntil(duration, [] { return false; });
}

bool Simulation::RunUntil(absl::Duration at_most, const std::function<bool()>& done) {
  scheduler_->RunUntil(scheduler_->Now() + at_most,
                       [&] { return !failures_.empty() || done(); });
  return failures_.empty() && done();
}

void Simulation::Run() {
  trace_.Add(scheduler_->Now(),
             absl::StrCat("round trip ", absl::FormatDuration(distance_.round_trip),
                          ", election timeout ", absl::FormatDuration(distance_.election_timeout)));
  if (options_.chaos) DrawDisks();
  StartCluster();
  StartClients();
  JudgeProgress();
  if (options_.chaos) chaos_->Start();
  if (options_.chaos && options_.seed % kSeedsPerSeedWithQuotas == 0) {
    quota_operator_ = std::make_unique<QuotaOperator>(options_.seed, MakeClientWorld(), &trace_);
  }
  RunFor(options_.length * pace());
  if (options_.chaos && failures_.empty() && scheduler_->random().Uniform(3) == 0) {
    trace_.Add(scheduler_->Now(), "a majority is spared");
    chaos_->SpareAMajority();
    RunFor(kSparedFor * pace());
  }
  if (failures_.empty()) Heal();
  if (failures_.empty()) Settle();
  if (failures_.empty()) WaitForHealth();
  if (failures_.empty()) Check();
  trace_.Add(scheduler_->Now(),
             absl::StrCat("end: ", scheduler_->tasks_run(), " tasks, ",
                          history_.operations.size(), " requests, revision ", log_.revision()));
}

void Simulation::Heal() {
  trace_.Add(scheduler_->Now(), "everything is repaired");
  for (const auto& client : clients_) client->Stop();
  for (const auto& rival : rivals_) rival->Stop();
  accounts_->Stop();
  if (quota_operator_ != nullptr) quota_operator_->Stop();
  for (const auto& watcher : watchers_) watcher->Settle();
  chaos_->Heal();
}

Operation Simulation::Ask(SimMember* member, Operation operation, absl::Duration patience) {
  std::optional<Operation> answered;
  probe_->Send(member, std::move(operation),
               [&answered](const Operation& done) { answered = done; });
  RunUntil(patience * pace(), [&answered] { return answered.has_value(); });
  ETCDD_CHECK_MSG(answered.has_value() || !failures_.empty() || patience < absl::Seconds(10),
                  "a client always comes back");
  return answered.value_or(Operation());
}

// Liveness: a write through each member is taken within a few election timeouts.
void Simulation::WaitForWrites() {
  const server::Config& flags = cluster_->member(0).settings().flags;
  const absl::Duration at_most =
      kElectionTimeoutsToHeal * absl::Milliseconds(flags.election_timeout_ms);
  const absl::Duration begin = scheduler_->Now();
  for (SimMember* const member : cluster_->Active()) {
    // It may still be healing, or hear only now that it was removed.
    RunUntil(at_most, [member] { return member->running() || member->retired(); });
    if (member->retired()) continue;
    if (!member->running()) return Fail(absl::StrCat(member->name(), " does not come back"));
    if (member->server().is_learner()) continue;
    bool taken = false;
    while (!taken && !member->retired() && failures_.empty() &&
           scheduler_->Now() < begin + at_most) {
      const Operation put =
          Ask(member, AsRoot(Client::Put("probe", absl::StrCat("p", ++probe_values_))));
      taken = put.result == Result::kOk;
      if (!taken) RunFor(absl::Milliseconds(flags.heartbeat_interval_ms));
    }
    if (!taken && !member->retired() && failures_.empty()) {
      Fail(absl::StrCat(member->name(), " takes no write ", absl::FormatDuration(at_most),
                        " after everything was repaired; ", DescribeProgress(*cluster_)));
    }
  }
}

void Simulation::WaitForEqualState() {
  std::string difference;
  const bool equal = RunUntil(kSettleMax * pace(), [&] {
    if (!ProgressEqual(*cluster_)) return false;
    difference = FindDifference(*cluster_);
    return difference.empty();
  });
  if (!equal && failures_.empty()) {
    Fail(absl::StrCat("the members do not come together: ",
                      difference.empty() ? DescribeProgress(*cluster_) : difference));
  }
}

// Nobody renews any more, so all leases have to end.
void Simulation::WaitForLeases() {
  const bool gone = RunUntil(kSettleMax * pace(), [this] {
    const std::vector<SimMember*> members = cluster_->Active();
    return std::all_of(members.begin(), members.end(), [](SimMember* member) {
      return member->running() && member->server().leases().List().empty();
    });
  });
  if (!gone && failures_.empty()) {
    Fail(absl::StrCat("leases that nobody renews do not end; ", DescribeProgress(*cluster_)));
  }
}

void Simulation::WaitForHealth() {
  std::vector<std::string> left;
  const bool is_well = RunUntil(kSettleMax * pace(), [&] {
    return std::ranges::all_of(cluster_->Active(), [&left](SimMember* member) {
      if (member->running()) left = ConditionsOfFaults(*member);
      return member->running() && left.empty();
    });
  });
  if (!is_well && failures_.empty()) {
    Fail("conditions stay after everything was repaired: " + absl::StrJoin(left, ", "));
  }
}

void Simulation::CheckFinalReads() {
  for (SimMember* const member : cluster_->Active()) {
    const bool serializable = member->server().is_learner();  // CLUS-031
    const std::string zero(1, '\0');
    const Operation all = Ask(member, AsRoot(Client::Read(zero, zero, serializable)));
    if (all.result != Result::kOk && failures_.empty()) {
      Fail(absl::StrCat("no read at the end: ", all.Describe()));
    }
  }
}

void Simulation::Settle() {
  for (const auto& member : cluster_->members()) {
    const SimDisk& disk = member->disk();
    while ((disk.stalled() || disk.flushes_stalled()) && failures_.empty()) {
      RunFor(absl::Seconds(1));
    }
  }
  const bool resolved = RunUntil(kRepairMax * pace(), [this] { return chaos_->ResolveMembers(); });
  if (!resolved && failures_.empty()) {
    Fail(absl::StrCat("joins and repairs do not end; ", DescribeProgress(*cluster_)));
  }
  if (failures_.empty()) WaitForWrites();
  if (failures_.empty()) WaitForLeases();
  if (failures_.empty()) WaitForEqualState();
  if (failures_.empty()) CheckFinalReads();
  // Slow watchers get what is still on its way.
  RunFor(absl::Seconds(10));
  if (failures_.empty()) WaitForEqualState();
}

void Simulation::Check() {
  for (const auto& watcher : watchers_) watcher->MarkOpen();
  for (const Operation& operation : history_.operations) {
    const SimMember& member = cluster_->member(operation.member);
    if (operation.patience == absl::InfiniteDuration() && operation.result == Result::kPending &&
        member.running() && member.life() == operation.member_life) {
      Fail("a request without a deadline gets no answer: " + operation.Describe());
    }
  }
  KvFacts kv;
  for (std::string& text : CheckKv(history_, log_, &kv)) Fail(std::move(text));
  LeaseFacts leases;
  for (std::string& text : CheckLeases(history_, log_, &leases)) Fail(std::move(text));
  for (const WatchRun& run : watch_runs_) {
    for (std::string& text : CheckWatch(run, history_, log_)) Fail(std::move(text));
  }
  if (std::string text = FindHashDifference(*cluster_); !text.empty()) Fail(std::move(text));
  LockFacts locks;
  for (std::string& text : CheckLocks(history_, log_, &locks)) Fail(std::move(text));
  kv.askers.merge(locks.askers);
  const RequestSettings& tokens = cluster_->member(0).settings().requests;
  const AccessRecords records{history_,    log_,       auth_log_,       kv.askers,
                              watch_runs_, tokens.jwt, tokens.token_ttl};
  AccessFacts access;
  for (std::string& text : CheckAccess(records, &access)) Fail(std::move(text));
  for (const auto& [probe, count] : access) trace_.Count(probe, count);
  CountFacts(kv, leases, locks);
  if (health_ == nullptr) return;
  ProgressFacts progress;
  for (std::string& text : CheckProgress(history_, health_->stretches(), &progress)) {
    Fail(std::move(text));
  }
  for (const auto& [probe, count] : progress) trace_.Count(probe, count);
  int64_t judged = 0;
  for (std::string& text : diagnosis_->Check(history_, &judged)) Fail(std::move(text));
  if (judged > 0) trace_.Count("diagnosis judged while requests fail", judged);
}

void Simulation::CountFacts(const KvFacts& kv, const LeaseFacts& leases, const LockFacts& locks) {
  const auto count = [this](const char* probe, int64_t by) {
    if (by > 0) trace_.Count(probe, by);
  };
  count("write without an answer that happened", kv.open_happened);
  count("lease ended by time", leases.ended_by_time);
  count("lease prolonged by a new leader", leases.prolonged);
  count("lock granted after a wait", locks.waited);
  count("lock granted again through another member", locks.granted_again_elsewhere);
  count("lock lost with its lease", locks.lost_with_lease);
  count("holder asked again and gave up", locks.holder_asked_and_gave_up);
  count("key withdrawn from a queue", locks.withdrawn);
  for (const Operation& operation : history_.operations) {
    if (const char* probe = RareAnswer(operation)) trace_.Count(probe);
    if (const char* probe = RepeatedWrite(operation)) trace_.Count(probe);
    count("repeated write acknowledged", operation.call_id != operation.id && operation.Changed());
    count("request answered", operation.result == Result::kOk ? 1 : 0);
    const bool open =
        operation.result == Result::kUnknown || operation.result == Result::kPending;
    count("request with an unknown outcome", open ? 1 : 0);
  }
  for (const WatchRun& run : watch_runs_) {
    count("watch response", static_cast<int64_t>(run.responses.size()));
    if (run.responses.empty()) continue;
    const auto& last = run.responses.back().response;
    count("watch cancelled by a compaction", last.compact_revision() > 0 ? 1 : 0);
  }
}

}  // namespace etcdd::sim
