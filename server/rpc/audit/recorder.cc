#include "server/rpc/audit/recorder.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/apply/auth_requests.h"
#include "server/rpc/audit/details.h"
#include "server/rpc/audit/error_kind.h"
#include "server/rpc/caller.h"

namespace etcdd::audit {
namespace {

using apply::RequestKind;
using rpc::KeyAct;

// What a waiting call holds beside its request.
constexpr size_t kBytesPerDoubt = 1024;
constexpr std::string_view kActNames[] = {"get", "put", "delete", "compare", "watch", "queue"};

const rpc::Method& MethodOf(const rpc::CallContext& call) {
  return *call.admission().route->method;
}

Outcome OutcomeOf(const absl::Status& status) {
  if (status.ok()) return Outcome::kOk;
  return KindOfError(status) == ErrorKind::kRefusal ? Outcome::kRefused : Outcome::kFailed;
}

// A certificate may name no user. Root gets the same error when it asks about a missing one.
Outcome OutcomeOf(const absl::Status& status, const rpc::CallContext& call,
                  const auth::AuthStore& users) {
  const bool is_stranger =
      KindOfError(status) == ErrorKind::kUserNotFound &&
      KindOfError(users.CheckAdmin(call.admission().who)) == ErrorKind::kUserNotFound;
  return is_stranger ? Outcome::kRefused : OutcomeOf(status);
}

// Whether a change that was answered so may happen all the same.
bool LeavesDoubt(const rpc::CallContext& call, const absl::Status& status) {
  const rpc::Effect effect = call.admission().effect;
  return (effect == rpc::Effect::kWrite || effect == rpc::Effect::kChange) &&
         KindOfError(status) == ErrorKind::kNoResult;
}

// The last field with this number.
rpc::WireField FieldIn(std::string_view message, uint32_t number) {
  rpc::WireField found;
  for (rpc::WireField field; rpc::TakeField(&message, &field);) {
    if (field.number == number) found = field;
  }
  return found;
}

int64_t RevisionIn(const base::Reply& reply) {
  std::string_view text = reply.text();
  rpc::WireField header;
  if (!rpc::TakeField(&text, &header) || header.number != 1) return 0;
  return static_cast<int64_t>(FieldIn(header.bytes, 3).value);
}

bool IsChange(const rpc::KeyUse& use) {
  return use.act == KeyAct::kPut || use.act == KeyAct::kDelete;
}

rpc::Keys KeysOf(RequestKind kind) {
  if (kind == RequestKind::kPut) return rpc::Keys::kPut;
  if (kind == RequestKind::kDeleteRange) return rpc::Keys::kDeleteRange;
  return kind == RequestKind::kTxn ? rpc::Keys::kTxn : rpc::Keys::kNone;
}

size_t DoubtBytesOf(const rpc::Call& call) { return kBytesPerDoubt + call.request().size(); }

// A listing of alarms goes through the log, but changes nothing.
bool IsListing(RequestKind kind, std::string_view body) {
  return kind == RequestKind::kAlarm && FieldIn(body, 1).value == 0;
}

// Logins, checkpoints of leases, what members say of themselves and etcd's reads do not count.
bool IsChangeBesideKeys(RequestKind kind) {
  using enum RequestKind;
  using enum apply::AuthRequestKind;
  constexpr RequestKind kOthers[] = {kCompaction, kLeaseGrant,       kLeaseRevoke,
                                     kAlarm,      kDowngradeInfoSet, kQuotaChange};
  constexpr apply::AuthRequestKind kOfUsers[] = {kEnable,
                                                 kDisable,
                                                 kUserAdd,
                                                 kUserDelete,
                                                 kUserChangePassword,
                                                 kUserGrantRole,
                                                 kUserRevokeRole,
                                                 kRoleAdd,
                                                 kRoleDelete,
                                                 kRoleGrantPermission,
                                                 kRoleRevokePermission};
  return std::ranges::count(kOthers, kind) +
             std::ranges::count(kOfUsers, kind, apply::ToRequestKind) >
         0;
}

// A Txn may succeed without one, and an empty one needs no login.
bool IsChangeOfState(const server::ApplyLoop::Observer::Applied& applied) {
  return applied.changed || (applied.happened && IsChangeBesideKeys(applied.request.kind));
}

void AddUse(rpc::Keys keys, const rpc::KeyUse& use, Event* event) {
  const bool shows_act = keys == rpc::Keys::kTxn;
  event->AddKey({shows_act ? kActNames[static_cast<size_t>(use.act)] : std::string_view(), use.key,
                 use.range_end});
}

std::string_view MessageOf(const absl::Status& status) {
  return {status.message().data(), status.message().size()};
}

}  // namespace

Recorder::Recorder(server::LocalMember* server, rpc::ServiceDispatcher* dispatcher, Queue* queue,
                   std::vector<std::string> read_prefixes, std::optional<uint64_t> logged_index)
    : server_(server),
      authorizer_(&dispatcher->authorizer()),
      queue_(queue),
      read_prefixes_(std::move(read_prefixes)),
      logged_(logged_index) {
  authorizer_->quorum_wait().SetAuditor(this);
  server_->apply_loop().SetObserver(this);
  server_->proposals().OnProposed(std::bind_front(&Recorder::OnProposed, this));
  // The database may have kept entries whose lines a crash has lost.
  if (logged_.has_value()) RecordGap(*logged_ + 1, "restart");
}

Recorder::~Recorder() {
  authorizer_->quorum_wait().SetAuditor(nullptr);
  server_->apply_loop().SetObserver(nullptr);
  server_->proposals().OnProposed(nullptr);
  for (auto next = proposals_.begin(); next != proposals_.end();) GiveUp((next++)->first);
}

// --- Calls ---------------------------------------------------------------------------------------

bool Recorder::IsAuditedRead(const rpc::KeyUse& use) const {
  const bool is_open = use.range_end == std::string_view("\0", 1);
  for (const std::string& prefix : read_prefixes_) {
    if (use.key.starts_with(prefix)) return true;
    if (use.key < prefix && (is_open || use.range_end > prefix)) return true;
    // A queue is the keys below its name.
    if (use.act == KeyAct::kQueue && prefix.starts_with(use.key)) return true;
  }
  return false;
}

bool Recorder::Records(const rpc::CallContext& call, std::string_view request) const {
  const rpc::Route& route = *call.admission().route;
  const rpc::Method& method = *route.method;
  if (method.keys != rpc::Keys::kTxn) {
    if (method.permission == rpc::Permission::kRootToChange) {
      return !IsListing(RequestKind::kAlarm, request);
    }
    // What the proxy may not repeat changes something. Of the streams a backup is root's.
    const bool may_change =
        method.proxy == rpc::Proxy::kOnce || method.proxy == rpc::Proxy::kOnceAndDrop;
    if (route.is_stream ? method.permission == rpc::Permission::kRoot : may_change) return true;
    if (read_prefixes_.empty()) return false;
    // It shows the names below its prefix, as a queue does.
    if (method.permission == rpc::Permission::kReadSomeOfPrefix) {
      return IsAuditedRead({KeyAct::kQueue, FieldIn(request, 1).bytes, {}});
    }
  }
  bool records = false;
  const bool is_whole = rpc::ForEachKey(method, request, [&](const rpc::KeyUse& use) {
    records = records || IsChange(use) || IsAuditedRead(use);
  });
  return records || !is_whole;
}

void Recorder::OnAnswer(rpc::Call& call, const absl::Status& status, const base::Reply& reply) {
  rpc::Admission& admission = call.admission();
  if (admission.has_line && (status.ok() || !MethodOf(call).is_recipe())) return;
  const bool is_open = admission.proposal != 0 && !status.ok();
  if (is_open && !MethodOf(call).is_recipe()) {
    Proposal& proposal = proposals_.at(admission.proposal);
    proposal.answer = status;
    proposal.last_sweep = sweeps_ + kDoubtSweeps;
    doubt_bytes_ += DoubtBytesOf(call);
    if (doubt_bytes_ > kDoubtBytesMax) GiveUp(admission.proposal);
    return;
  }
  Outcome outcome = OutcomeOf(status, call, authorizer_->auth());
  if (outcome != Outcome::kRefused && !Records(call, call.request())) return;
  authorizer_->LearnName(call);
  if (LeavesDoubt(call, status)) outcome = Outcome::kUnknown;
  RecordRequest(call, call.request(), status, outcome, status.ok() ? RevisionIn(reply) : 0);
}

void Recorder::OnVerdict(rpc::CallContext& stream, std::string_view message,
                         const absl::Status& verdict) {
  if (verdict.ok() && !Records(stream, message)) return;
  RecordRequest(stream, message, verdict, OutcomeOf(verdict, stream, authorizer_->auth()),
                verdict.ok() ? server_->store().revision() : 0);
}

void Recorder::Begin(const rpc::CallContext& call) {
  const rpc::CallerFacts caller = rpc::FactsOf(call);
  event_.Clear();
  event_.user = caller.user;
  event_.address = caller.address;
  event_.user_agent = caller.user_agent;
  event_.method = MethodOf(call).path;
  event_.facts.client_gone =
      !call.admission().route->is_stream && static_cast<const rpc::Call&>(call).cancelled();
}

// A certificate may name no user.
bool Recorder::IsAnonymous(std::string_view user) const {
  return server_->auth().enabled() && !server_->auth().UserGet(user).ok();
}

void Recorder::RecordRequest(const rpc::CallContext& call, std::string_view request,
                             const absl::Status& status, Outcome outcome, int64_t revision) {
  const rpc::Method& method = MethodOf(call);
  Begin(call);
  const bool is_login = method.path == "/etcdserverpb.Auth/Authenticate";
  event_.is_anonymous = is_login ? !status.ok() : IsAnonymous(event_.user);
  if (is_login) event_.user = FieldIn(request, 1).bytes;
  event_.facts.is_cut = !rpc::ForEachKey(
      method, request, [&](const rpc::KeyUse& use) { AddUse(method.keys, use, &event_); });
  if (event_.keys.empty()) AddDetails(method, request, &event_);
  event_.facts.outcome = outcome;
  event_.facts.revision = revision;
  event_.error = MessageOf(status);
  queue_->Push(event_);
}

// --- Proposals -----------------------------------------------------------------------------------

void Recorder::OnProposed(const auth::AuthInfo& who, server::ProposalId id) {
  std::shared_ptr<rpc::Call> call = std::static_pointer_cast<rpc::Call>(who.call.lock());
  if (call == nullptr) return;
  call->admission().proposal = id;
  proposals_.emplace(id, Proposal{std::move(call), UINT64_MAX, {}});
  if (!has_timer_) SweepLater();
}

Recorder::Proposal Recorder::Take(server::ProposalId id) {
  auto found = proposals_.extract(id);
  if (found.empty()) return {};
  Proposal& proposal = found.mapped();
  uint64_t& last = proposal.call->admission().proposal;
  if (last == id) last = 0;
  if (!proposal.answer.ok()) doubt_bytes_ -= DoubtBytesOf(*proposal.call);
  return std::move(proposal);
}

void Recorder::GiveUp(server::ProposalId id) {
  const Proposal taken = Take(id);
  if (taken.answer.ok() || !Records(*taken.call, taken.call->request())) return;
  RecordRequest(*taken.call, taken.call->request(), taken.answer, Outcome::kUnknown, 0);
}

void Recorder::SweepLater() {
  has_timer_ = true;
  server_->strand().PostAfter(absl::Seconds(1), lifetime_.Guard([this] {
    ++sweeps_;
    // The member has stopped waiting for it by then, and nobody may tell the call.
    const auto timeout =
        static_cast<uint64_t>(absl::ToInt64Seconds(server_->options().RequestTimeout()));
    for (auto next = proposals_.begin(); next != proposals_.end();) {
      auto& [id, proposal] = *next++;
      proposal.last_sweep = std::min(proposal.last_sweep, sweeps_ + 2 * timeout);
      if (proposal.last_sweep < sweeps_) GiveUp(id);
    }
    has_timer_ = false;
    if (!proposals_.empty()) SweepLater();
  }));
}

// --- Entries -------------------------------------------------------------------------------------

void Recorder::BeforeApply(const apply::InternalRequest& request) {
  if (request.kind != RequestKind::kLeaseRevoke) return;
  lease_keys_.clear();
  lease_key_count_ = 0;
  const auto lease = static_cast<int64_t>(FieldIn(request.body, 1).value);
  const lease::Lessor& lessor = server_->lessor();
  if (!lessor.Exists(lease)) return;
  lease_key_count_ = lessor.SizeOf(lease).keys;
  lessor.ForEachKey(lease, "", [this](const std::string& key) {
    lease_keys_.push_back(key.substr(0, kTextBytesMax + 1));
    return lease_keys_.size() < kKeysMax;
  });
  // SizeOf counts keys that a sweep has still to detach.
  if (lease_keys_.size() < kKeysMax) lease_key_count_ = lease_keys_.size();
}

bool Recorder::MoveTo(uint64_t index) {
  if (logged_ >= index) return false;
  if (logged_.has_value()) logged_ = index;
  return true;
}

void Recorder::OnApplied(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const bool is_of_this_run = server_->proposals().ids().Gave(request.id);
  const Proposal proposal = is_of_this_run ? Take(request.id) : Proposal();
  // No earlier run has seen this entry or a later one. Each run proposes one at its start.
  if (is_of_this_run && !logged_.has_value()) logged_ = applied.index - 1;
  if (!MoveTo(applied.index) || IsListing(request.kind, request.body)) return;
  if (proposal.call == nullptr) return RecordWithoutCall(applied);
  // Without an effect the answer tells the outcome: the handler may try again.
  const bool is_step =
      MethodOf(*proposal.call).is_recipe() && KeysOf(request.kind) != rpc::Keys::kNone;
  const bool has_effect = applied.changed || (applied.happened && !is_step);
  if (!has_effect && proposal.answer.ok()) return;
  proposal.call->admission().has_line = true;
  Begin(*proposal.call);
  event_.facts.changed = applied.changed;
  event_.is_anonymous = !IsChangeOfState(applied) && IsAnonymous(event_.user);
  FinishEntry(applied);
}

// An id has only 16 bits of its member's id.
bool Recorder::IsSurelyOwn(server::ProposalId id) const {
  const server::RequestIdGenerator& ids = server_->proposals().ids();
  if (ids.Gave(id)) return true;
  if (!ids.IsOfMember(id) || !logged_.has_value()) return false;
  std::vector<uint64_t> members = server_->cluster().removed_ids();
  for (const auto& member : server_->cluster().members()) members.push_back(member.id);
  return std::ranges::none_of(members, [self = server_->identity().member_id](uint64_t other) {
    return other != self && static_cast<uint16_t>(other) == static_cast<uint16_t>(self);
  });
}

void Recorder::RecordWithoutCall(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const RequestKind kind = request.kind;
  if (!IsChangeOfState(applied)) return;
  const bool is_revocation = kind == RequestKind::kLeaseRevoke;
  const bool is_members = server_->proposals().ids().Gave(request.id) &&
                          (is_revocation ? request.marked
                                         : applied.awaited && (kind == RequestKind::kCompaction ||
                                                               kind == RequestKind::kAlarm));
  method_ = is_members ? "member/" : "entry/";
  method_ += is_revocation && request.marked ? "lease_expiry" : NameOf(kind);
  event_.Clear();
  event_.method = method_;
  // Members use root's name for an expiry and to withdraw the key of a lock. In the entries of etcd
  // and of earlier releases nothing tells those from root's own requests.
  const bool may_be_borrowed = request.username == auth::kRootUser &&
                               (is_revocation || request.auth_revision == auth::kAnyRevision);
  if (!may_be_borrowed) event_.user = request.username;
  event_.facts.changed = applied.changed && IsSurelyOwn(request.id);
  event_.is_copy = !event_.facts.changed;
  FinishEntry(applied);
}

void Recorder::FinishEntry(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const rpc::Keys keys = KeysOf(request.kind);
  const bool happened = applied.happened;
  const auto add = [&](const rpc::KeyUse& use) {
    if (!happened || IsChange(use) || IsAuditedRead(use)) AddUse(keys, use, &event_);
  };
  event_.facts.is_cut = !rpc::ForEachKey(keys, request.body, add, &applied.txn_path);
  if (keys == rpc::Keys::kNone) AddDetails(request.kind, request.body, &event_);
  if (request.kind == RequestKind::kLeaseRevoke && happened) {
    event_.facts.unlisted_keys = lease_key_count_ - lease_keys_.size();
    for (const std::string& key : lease_keys_) event_.AddKey({{}, key, {}});
  }
  if (!applied.txn_path.empty() && !applied.txn_path.front()) {
    event_.details.emplace_back("succeeded", "false");
  }
  event_.facts.outcome = happened ? Outcome::kOk : OutcomeOf(applied.status);
  event_.error = MessageOf(applied.status);
  event_.facts.revision = happened ? applied.revision : 0;
  IsChangeOfState(applied) ? PushEntry(applied.index, applied.revision) : queue_->Push(event_);
}

void Recorder::OnMembersChanged(uint64_t index, const raft::ConfChange& change) {
  const bool is_founding = change.id == 0 && change.type != raft::ConfChangeType::kRemoveNode;
  if (!MoveTo(index) || is_founding) return;
  event_.Clear();
  AddDetails(change, &event_);
  PushEntry(index, server_->store().latest_revision());
}

void Recorder::RecordGap(uint64_t first, std::string_view cause) {
  const uint64_t last = server_->applied_index();
  if (!MoveTo(last)) return;
  event_.Clear();
  event_.method = kGapMethod;
  event_.details = {
      {"cause", std::string(cause)}, {"from", absl::StrCat(first)}, {"to", absl::StrCat(last)}};
  PushEntry(last, server_->store().revision());
}

void Recorder::PushEntry(uint64_t index, int64_t revision) {
  event_.facts.index = index;
  event_.facts.revision = revision;
  event_.facts.repeated = !logged_.has_value();
  queue_->Push(event_);
}

Event::Facts Recorder::Position() const {
  Event::Facts facts;
  facts.revision = server_->store().revision();
  if (logged_.has_value()) facts.index = std::max(*logged_, server_->applied_index());
  return facts;
}

}  // namespace etcdd::audit
