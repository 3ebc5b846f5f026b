#include "tests/sim/client.h"

#include <utility>

#include "tests/sim/wire.h"

namespace etcdd::sim {

struct Client::Pending {
  Operation* operation = nullptr;
  std::function<void(const Operation&)> done;  // empty once called
  std::weak_ptr<SimRequest> request;

  void Done() {
    if (const auto open = request.lock()) open->Cancel();
    if (done) std::exchange(done, nullptr)(*operation);
  }
};

Client::Client(ClientSettings settings, uint64_t seed, Scheduler* scheduler, SimStrand* world,
               const std::vector<std::unique_ptr<SimMember>>* members, History* history)
    : settings_(settings),
      random_(base::NewSeededRandom(seed)),
      scheduler_(scheduler),
      world_(world),
      members_(members),
      history_(history) {}

void Client::Start() { Think(); }

void Client::Think() {
  const auto span = static_cast<uint64_t>(absl::ToInt64Microseconds(settings_.think_max));
  world_->PostAfter(absl::Microseconds(random_->Uniform(span) + 1), [this] {
    if (!stopped_) IssueRandom();
  });
}

SimMember* Client::PickMember() {
  if (favourite_ == nullptr || !favourite_->running() || random_->Uniform(10) == 0) {
    favourite_ = (*members_)[random_->Uniform(members_->size())].get();
  }
  // A learner serves hardly anything (CLUS-031).
  if (!favourite_->running() || favourite_->server().is_learner()) return nullptr;
  return favourite_;
}

void Client::IssueRandom() {
  SimMember* const member = PickMember();
  if (member == nullptr) return Think();
  Send(member, RandomOperation(), [this](const Operation& operation) {
    Remember(operation);
    Think();
  });
}

void Client::Remember(const Operation& operation) {
  revision_ = std::max(revision_, operation.revision);
  if (operation.result == Result::kPending && random_->Uniform(2) == 0) favourite_ = nullptr;
  if (operation.kind == OperationKind::kLeaseGrant && operation.result == Result::kOk) {
    leases_.push_back(operation.lease);
    if (leases_.size() > 4) leases_.erase(leases_.begin());
  }
  if (operation.kind == OperationKind::kLeaseRevoke && operation.result == Result::kOk) {
    std::erase(leases_, operation.lease);
  }
}

void Client::Send(SimMember* member, Operation operation,
                  std::function<void(const Operation&)> done) {
  operation.client = settings_.number;
  operation.member = member->index();
  operation.member_life = member->life();
  operation.call = scheduler_->Now();
  auto pending = std::make_shared<Pending>();
  pending->operation = &history_->Begin(std::move(operation));
  pending->done = std::move(done);
  world_->PostAfter(settings_.patience, [pending] { pending->Done(); });
  if (!member->running()) return;
  const bool renews = pending->operation->kind == OperationKind::kLeaseRenew;
  if (renews && settings_.planted.early_lease_ends) {
    RevokeUnasked(member, pending->operation->lease);
  }
  pending->request = member->requests().Start(OptionsFor(pending));
}

RequestOptions Client::OptionsFor(const PendingPointer& pending) const {
  const Operation& operation = *pending->operation;
  WireRequest wire = ToWire(operation);
  if (settings_.planted.stale_reads && wire.method == "/etcdserverpb.KV/Range") {
    etcdserverpb::RangeRequest stale = operation.request.success(0).request_range();
    stale.set_serializable(true);
    wire.message = stale.SerializeAsString();
  }
  RequestOptions options;
  options.method = std::move(wire.method);
  options.message = std::move(wire.message);
  options.delay_max = settings_.network_delay_max;
  options.on_message = [pending](const std::string& message, const Position&) {
    TakeMessage(message, pending->operation);
  };
  options.on_end = [this, pending](const absl::Status& status, const Position&) {
    pending->operation->end = scheduler_->Now();
    TakeStatus(status, pending->operation);
    pending->Done();
  };
  options.on_broken = [pending] { pending->Done(); };
  return options;
}

// A planted bug: the history does not know of this request.
void Client::RevokeUnasked(SimMember* member, int64_t lease) const {
  Operation revoke;
  revoke.kind = OperationKind::kLeaseRevoke;
  revoke.lease = lease;
  WireRequest wire = ToWire(revoke);
  RequestOptions options;
  options.method = std::move(wire.method);
  options.message = std::move(wire.message);
  options.delay_max = settings_.network_delay_max;
  member->requests().Start(std::move(options));
}

}  // namespace etcdd::sim
