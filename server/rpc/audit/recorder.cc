#include "server/rpc/audit/recorder.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "absl/strings/match.h"
#include "server/apply/request_reader.h"
#include "server/base/abseil.h"
#include "server/base/api_error.h"
#include "server/concurrency/key_queue.h"
#include "server/rpc/audit/details.h"
#include "server/rpc/caller.h"

namespace etcdd::audit {
namespace {

using apply::RequestKind;
using base::ErrorId;
using rpc::KeyAct;

// What a waiting call holds beside its request.
constexpr size_t kBytesPerDoubt = 1024;
constexpr std::string_view kActNames[] = {"get", "put", "delete", "compare", "watch", "queue"};

const rpc::Method& MethodOf(const rpc::CallContext& call) {
  return *call.admission().route->method;
}

// By its text: locks and elections change the code.
bool HasText(const absl::Status& status, ErrorId id) {
  return absl::StartsWith(status.message(), Abseil(base::ApiErrorText(id)));
}

bool IsRefusal(const absl::Status& status) {
  for (const ErrorId id :
       {ErrorId::kPermissionDenied, ErrorId::kInvalidAuthToken, ErrorId::kUserEmpty,
        ErrorId::kAuthFailed, ErrorId::kNoPasswordUser, ErrorId::kAuthOldRevision}) {
    if (HasText(status, id)) return true;
  }
  return false;
}

Outcome OutcomeOf(const absl::Status& status) {
  if (status.ok()) return Outcome::kOk;
  return IsRefusal(status) ? Outcome::kRefused : Outcome::kFailed;
}

// A certificate may name no user. Root gets the same error when it asks about a missing one.
Outcome OutcomeOf(const absl::Status& status, const rpc::CallContext& call,
                  const auth::AuthStore& users) {
  const bool is_stranger = HasText(status, ErrorId::kUserNotFound) &&
                           HasText(users.CheckAdmin(call.admission().who), ErrorId::kUserNotFound);
  return is_stranger ? Outcome::kRefused : OutcomeOf(status);
}

// Whether a change that was answered so may happen all the same.
bool LeavesDoubt(const rpc::CallContext& call, const absl::Status& status) {
  const rpc::Effect effect = call.admission().effect;
  return (effect == rpc::Effect::kWrite || effect == rpc::Effect::kChange) &&
         (HasText(status, ErrorId::kTimeout) || HasText(status, ErrorId::kStopped));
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

size_t HashOf(std::string_view content) { return std::hash<std::string_view>()(content); }

// Of the key that a lock or an election puts, and else of the entry's body. Nothing: not known.
std::optional<size_t> ContentHashOf(const rpc::Call& call) {
  const rpc::Method& method = MethodOf(call);
  const std::string_view request = call.request();
  if (method.permission == rpc::Permission::kReadQueueWriteOwn) {
    const auto lease = static_cast<int64_t>(FieldIn(request, 2).value);
    if (lease == 0) return std::nullopt;
    return HashOf(concurrency::QueueKey(FieldIn(request, 1).bytes, lease));
  }
  if (method.path == "/v3electionpb.Election/Proclaim") {
    return HashOf(FieldIn(FieldIn(request, 1).bytes, 2).bytes);
  }
  for (const RequestKind kind : {RequestKind::kPut, RequestKind::kDeleteRange, RequestKind::kTxn}) {
    if (KeysOf(kind) != method.keys) continue;
    const absl::StatusOr<apply::LogBody> body = apply::BodyForLog(kind, request);
    return body.ok() && body->rewritten ? HashOf(*body->rewritten) : HashOf(request);
  }
  return std::nullopt;
}

size_t DoubtBytesOf(const rpc::Call& call) { return kBytesPerDoubt + call.request().size(); }

// A listing of alarms goes through the log, but changes nothing.
bool IsListing(RequestKind kind, std::string_view body) {
  return kind == RequestKind::kAlarm && FieldIn(body, 1).value == 0;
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
                   Options options)
    : server_(server),
      authorizer_(&dispatcher->authorizer()),
      queue_(queue),
      options_(std::move(options)) {
  authorizer_->quorum_wait().SetAuditor(this);
  server_->apply_loop().SetObserver(this);
}

Recorder::~Recorder() {
  authorizer_->quorum_wait().SetAuditor(nullptr);
  server_->apply_loop().SetObserver(nullptr);
  for (Proposal& proposal : proposals_) GiveUp(proposal);
  for (auto& [match_key, proposal] : late_) GiveUp(proposal);
}

// --- Calls ---------------------------------------------------------------------------------------

bool Recorder::IsAuditedRead(const rpc::KeyUse& use) const {
  const bool is_open = use.range_end == std::string_view("\0", 1);
  for (const std::string& prefix : options_.read_prefixes) {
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
    if (options_.read_prefixes.empty()) return false;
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

void Recorder::OnProposed(std::shared_ptr<rpc::Call> call, server::ProposalId id) {
  rpc::Admission& admission = call->admission();
  // A refusal has come first: the call is over, or has run again.
  if (id == 0 && (admission.is_answered || admission.proposal != 0)) return;
  if (const auto earlier = late_by_call_.find(call.get()); earlier != late_by_call_.end()) {
    RemoveLate(earlier->second);
  }
  if (id == 0) {
    AddLate(std::move(call));
  } else {
    admission.proposal = id;
    proposals_.push_back({id, std::move(call), UINT64_MAX, {}});
  }
  if (!has_timer_) SweepLater();
}

void Recorder::OnAnswer(rpc::Call& call, const absl::Status& status, const base::Reply& reply) {
  rpc::Admission& admission = call.admission();
  admission.is_answered = true;
  if (!late_.empty() && AnswerLate(call, status)) return;
  if (admission.has_line && (status.ok() || !MethodOf(call).is_recipe())) return;
  const bool is_open = admission.proposal != 0 && !status.ok();
  if (is_open && !MethodOf(call).is_recipe()) {
    Proposal& proposal = *Find(admission.proposal);
    Doubt(proposal, status);
    if (doubt_bytes_ > kDoubtBytesMax) GiveUp(proposal);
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

void Recorder::RecordRequest(const rpc::CallContext& call, std::string_view request,
                             const absl::Status& status, Outcome outcome, int64_t revision) {
  const rpc::Method& method = MethodOf(call);
  Begin(call);
  if (method.path == "/etcdserverpb.Auth/Authenticate") event_.user = FieldIn(request, 1).bytes;
  event_.facts.is_cut = !rpc::ForEachKey(
      method, request, [&](const rpc::KeyUse& use) { AddUse(method.keys, use, &event_); });
  if (event_.keys.empty()) AddDetails(method, request, &event_);
  event_.facts.outcome = outcome;
  event_.facts.revision = revision;
  event_.error = MessageOf(status);
  queue_->Push(event_);
}

// --- Proposals -----------------------------------------------------------------------------------

Recorder::Proposal* Recorder::Find(server::ProposalId id) {
  if (proposals_.empty()) return nullptr;
  // Ids may turn over, and nearly always follow each other without a gap.
  const uint64_t first = proposals_.front().id;
  if (id - first < proposals_.size() && proposals_[id - first].id == id) {
    return &proposals_[id - first];
  }
  const auto found = std::partition_point(
      proposals_.begin(), proposals_.end(),
      [&](const Proposal& proposal) { return proposal.id - first < id - first; });
  return found != proposals_.end() && found->id == id ? &*found : nullptr;
}

Recorder::Proposal Recorder::Settle(Proposal& proposal) {
  if (proposal.call == nullptr) return {};
  uint64_t& last = proposal.call->admission().proposal;
  if (last == proposal.id) last = 0;
  if (!proposal.answer.ok()) doubt_bytes_ -= DoubtBytesOf(*proposal.call);
  return std::exchange(proposal, Proposal{proposal.id, nullptr, 0, {}});
}

Recorder::Proposal Recorder::Take(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  if (Proposal* const found = Find(request.id)) {
    Proposal taken = Settle(*found);
    while (!proposals_.empty() && proposals_.front().call == nullptr) proposals_.pop_front();
    return taken;
  }
  Proposal late = TakeLate(applied);
  return Settle(late);
}

void Recorder::Doubt(Proposal& proposal, const absl::Status& answer) {
  proposal.answer = answer;
  proposal.last_sweep = sweeps_ + kDoubtSweeps;
  doubt_bytes_ += DoubtBytesOf(*proposal.call);
}

void Recorder::GiveUp(Proposal& proposal) {
  const Proposal taken = Settle(proposal);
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
    for (Proposal& proposal : proposals_) {
      proposal.last_sweep = std::min(proposal.last_sweep, sweeps_ + 2 * timeout);
      if (proposal.last_sweep < sweeps_) GiveUp(proposal);
    }
    std::erase_if(proposals_, [](const Proposal& proposal) { return proposal.call == nullptr; });
    for (auto next = late_.begin(); next != late_.end();) {
      const auto late = next++;
      uint64_t& last_sweep = late->second.last_sweep;
      // Any other call is answered in the end, however long it is measured.
      if (MethodOf(*late->second.call).is_recipe()) {
        last_sweep = std::min(last_sweep, sweeps_ + 2 * timeout);
      }
      if (last_sweep >= sweeps_) continue;
      Proposal over = RemoveLate(late);
      GiveUp(over);
    }
    has_timer_ = false;
    if (!proposals_.empty() || !late_.empty()) SweepLater();
  }));
}

// --- Proposals without an id ---------------------------------------------------------------------

void Recorder::AddLate(std::shared_ptr<rpc::Call> call) {
  const std::optional<size_t> hash = ContentHashOf(*call);
  if (!hash) return;
  const rpc::Call* const key = call.get();
  late_by_call_[key] = late_.emplace(MatchKey{key->admission().who.username, *hash, false},
                                     Proposal{0, std::move(call), UINT64_MAX, {}});
}

Recorder::Proposal Recorder::RemoveLate(LateProposals::iterator late) {
  late_by_call_.erase(late->second.call.get());
  return std::move(late_.extract(late).mapped());
}

Recorder::Proposal Recorder::TakeLate(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const rpc::Keys keys = KeysOf(request.kind);
  if (late_.empty() || keys == rpc::Keys::kNone || !server_->proposals().ids().Gave(request.id)) {
    return {};
  }
  MatchKey match_key{std::string(request.username), HashOf(request.body), !applied.awaited};
  const auto oldest = late_.lower_bound(match_key);
  if (oldest != late_.end() && oldest->first == match_key) return RemoveLate(oldest);
  if (keys != rpc::Keys::kTxn) return {};
  rpc::ForEachKey(keys, request.body, [&](const rpc::KeyUse& use) {
    if (use.act == KeyAct::kPut) match_key.content_hash = HashOf(use.key);
  });
  // The newest: a lock that was cancelled gets no answer, and stays here for a while.
  const auto [first, end] = late_.equal_range(match_key);
  return first == end ? Proposal() : RemoveLate(std::prev(end));
}

bool Recorder::AnswerLate(const rpc::Call& call, const absl::Status& status) {
  const auto found = late_by_call_.find(&call);
  if (found == late_by_call_.end()) return false;
  if (!LeavesDoubt(call, status) || doubt_bytes_ + DoubtBytesOf(call) > kDoubtBytesMax) {
    RemoveLate(found->second);
    return false;
  }
  auto late = late_.extract(found->second);
  late.key().is_answered = true;
  found->second = late_.insert(std::move(late));
  if (MethodOf(call).is_recipe()) return false;
  Doubt(found->second->second, status);
  return true;
}

// --- Entries -------------------------------------------------------------------------------------

void Recorder::BeforeApply(const apply::InternalRequest& request) {
  if (request.kind != RequestKind::kLeaseRevoke) return;
  lease_keys_.clear();
  lease_key_count_ = 0;
  const auto lease = static_cast<int64_t>(FieldIn(request.body, 1).value);
  const lease::Lessor& lessor = server_->lessor();
  if (!server_->proposals().ids().IsOfMember(request.id) || !lessor.Exists(lease)) return;
  lease_key_count_ = lessor.SizeOf(lease).keys;
  lessor.ForEachKey(lease, "", [this](const std::string& key) {
    lease_keys_.push_back(key.substr(0, kTextBytesMax + 1));
    return lease_keys_.size() < kKeysMax;
  });
  // SizeOf counts keys that a sweep has still to detach.
  if (lease_keys_.size() < kKeysMax) lease_key_count_ = lease_keys_.size();
}

void Recorder::OnApplied(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  if (!server_->proposals().ids().IsOfMember(request.id)) return;
  const Proposal proposal = Take(applied);
  if (IsListing(request.kind, request.body)) return;
  if (proposal.call == nullptr) return RecordOwnEntry(applied);
  // Without an effect the answer tells the outcome: the handler may try again.
  const bool is_step =
      MethodOf(*proposal.call).is_recipe() && KeysOf(request.kind) != rpc::Keys::kNone;
  const bool has_effect = applied.changed || (applied.status.ok() && !is_step);
  if (!has_effect && proposal.answer.ok()) return;
  proposal.call->admission().has_line = true;
  Begin(*proposal.call);
  FinishEntry(applied);
}

void Recorder::RecordOwnEntry(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const RequestKind kind = request.kind;
  if (!applied.status.ok() && !applied.changed) return;
  // A lock with a lease of its own that has waited for a quota is not tied to its call.
  const bool is_members = applied.awaited && KeysOf(kind) == rpc::Keys::kNone;
  std::string method = "entry/";
  if (!server_->proposals().ids().Gave(request.id)) {
    // Of an earlier run. Only a revision tells whether it has a line.
    if (!applied.changed || applied.revision <= options_.logged_revision.value_or(INT64_MAX))
      return;
  } else if (is_members) {
    // Whoever waits for any other kind answers a call.
    if (kind != RequestKind::kLeaseRevoke && kind != RequestKind::kCompaction &&
        kind != RequestKind::kAlarm) {
      return;
    }
    method = "member/";
  } else if (kind == RequestKind::kLeaseCheckpoint || kind == RequestKind::kClusterVersionSet ||
             kind == RequestKind::kClusterMemberAttrSet || kind == RequestKind::kV2 ||
             (applied.awaited && !applied.changed)) {
    return;  // no client asks for it, or the answer tells of it
  }
  const bool is_expiry = applied.awaited && kind == RequestKind::kLeaseRevoke;
  method += is_expiry ? "lease_expiry" : NameOf(kind);
  event_.Clear();
  event_.method = method;
  if (!is_members) event_.user = request.username;
  FinishEntry(applied);
}

void Recorder::FinishEntry(const Applied& applied) {
  const apply::InternalRequest& request = applied.request;
  const rpc::Keys keys = KeysOf(request.kind);
  const bool happened = applied.status.ok() || applied.changed;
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
  event_.facts.revision = happened ? applied.revision : 0;
  event_.facts.changed = applied.changed;
  event_.error = MessageOf(applied.status);
  queue_->Push(event_);
}

}  // namespace etcdd::audit
