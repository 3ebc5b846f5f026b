#include "tests/sim/rival.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kThinkMax = absl::Milliseconds(700);
constexpr absl::Duration kWaitMax = absl::Seconds(4);
constexpr absl::Duration kObserveMax = absl::Seconds(8);

}  // namespace

Rival::Rival(int number, uint64_t seed, const ClientWorld& world, Accounts* accounts,
             bool campaigns)
    : sender_(number, seed, world), accounts_(accounts), campaigns_(campaigns) {}

void Rival::StepSoon() {
  sender_.Within(kThinkMax, [this] { Step(); });
}

Operation Rival::Make(OperationKind kind) {
  Operation operation;
  operation.kind = kind;
  operation.caller = caller_;
  operation.name = campaigns_ ? "qelection" : "qlock";
  operation.lease = lease_;
  operation.value = value_;
  operation.pair = held_;
  operation.patience = kWaitMax;
  const bool changes_queue = kind == OperationKind::kUnlock || kind == OperationKind::kResign ||
                             kind == OperationKind::kProclaim;
  if (changes_queue) sender_.DrawDeadline(&operation);
  return operation;
}

void Rival::Step() {
  if (lease_ == 0) {
    caller_ = accounts_->PickCaller();
    Operation grant = Make(OperationKind::kLeaseGrant);
    grant.lease = kLeasesPerClient * sender_.number() + ++serial_;
    grant.ttl_seconds = 4 + static_cast<int64_t>(sender_.random().Uniform(6));
    return Send(std::move(grant));
  }
  if (campaigns_ && sender_.OneIn(6)) Look();
  if (sender_.OneIn(3)) return Send(Make(OperationKind::kLeaseRenew));
  if (held_.key().empty()) return Ask();
  StepAsHolder();
}

void Rival::StepAsHolder() {
  const uint64_t draw = sender_.random().Uniform(12);
  if (draw < 4) return Ask();
  if (draw < 6 && campaigns_) {
    value_ = absl::StrCat("v", sender_.number(), "-", ++serial_);
    return Send(Make(OperationKind::kProclaim));
  }
  if (draw < 10) return Send(Make(campaigns_ ? OperationKind::kResign : OperationKind::kUnlock));
  if (draw < 11) return Send(Make(OperationKind::kLeaseRevoke));
  DropLease();  // it is to end by time
  StepSoon();
}

void Rival::Ask() {
  if (campaigns_ && (value_.empty() || sender_.OneIn(3))) {
    value_ = absl::StrCat("v", sender_.number(), "-", ++serial_);
  }
  Operation ask = Make(campaigns_ ? OperationKind::kCampaign : OperationKind::kLock);
  ask.patience = UpTo(kWaitMax, sender_.random());
  if (sender_.OneIn(3)) sender_.Hurry(&ask);
  if (sender_.OneIn(2)) sender_.Roam();
  Send(std::move(ask));
}

// Beside its other requests, and as anybody.
void Rival::Look() {
  Operation look = Make(sender_.OneIn(2) ? OperationKind::kLeader : OperationKind::kObserve);
  look.caller = accounts_->PickCaller();
  look.read_only = true;
  look.patience = UpTo(kObserveMax, sender_.random());
  sender_.Send(std::move(look), nullptr);
}

void Rival::Send(Operation operation) {
  sender_.Send(std::move(operation), [this](const Operation& ended) { OnEnd(ended); });
}

void Rival::OnEnd(const Operation& operation) {
  accounts_->OnEnd(operation);
  if (IsAccessError(operation.error)) caller_ = accounts_->PickCaller();
  const bool ok = operation.result == Result::kOk;
  switch (operation.kind) {
    case OperationKind::kLeaseGrant:
      if (ok) lease_ = operation.lease;
      break;
    case OperationKind::kLeaseRenew:
      if (ok && operation.ttl_seconds <= 0) DropLease();
      break;
    case OperationKind::kLock:
    case OperationKind::kCampaign:
      if (ok) held_ = operation.pair;
      if (absl::StrContains(operation.error, "lease not found")) DropLease();
      // At once, while the member may still be taking the key away.
      if (!ok && operation.error.empty() && sender_.OneIn(2)) return Ask();
      break;
    case OperationKind::kUnlock:
    case OperationKind::kResign:
      // One without an answer may yet delete the key that this lease gets next.
      if (operation.result == Result::kPending || operation.result == Result::kUnknown) DropLease();
      if (ok) held_.Clear();
      break;
    case OperationKind::kLeaseRevoke:
      DropLease();
      break;
    default:
      break;
  }
  StepSoon();
}

void Rival::DropLease() {
  lease_ = 0;
  held_.Clear();
}

}  // namespace etcdd::sim
