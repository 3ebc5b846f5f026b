#include "tests/sim/sender.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "tests/sim/sim_member.h"
#include "tests/sim/wire.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kRetryMax = absl::Milliseconds(300);

}  // namespace

struct Sender::Pending {
  Operation* operation = nullptr;
  Done done;
  std::weak_ptr<SimRequest> request;
  bool over = false;

  void End() {
    if (std::exchange(over, true)) return;
    if (const auto open = request.lock()) {
      operation->arrival = open->arrival();
      open->Cancel();
    }
    if (done) std::exchange(done, nullptr)(*operation);
  }
};

Sender::Sender(int number, uint64_t seed, const ClientWorld& world)
    : number_(number), random_(base::NewSeededRandom(seed)), world_(world) {}

void Sender::Within(absl::Duration at_most, std::function<void()> task) {
  world_.strand->PostAfter(UpTo(at_most * world_.pace, *random_), [this, task = std::move(task)] {
    if (!stopped_) task();
  });
}

void Sender::Hurry(Operation* operation) {
  constexpr int kMillisecondsMax[] = {3, 12, 30, 150};
  const int at_most = kMillisecondsMax[random_->Uniform(std::size(kMillisecondsMax))];
  operation->patience = UpTo(absl::Milliseconds(at_most), *random_);
  operation->tells_deadline = OneIn(2);
}

SimMember* Sender::PickMember() {
  if (favourite_ == nullptr || !favourite_->running() || OneIn(10)) {
    favourite_ = (*world_.members)[random_->Uniform(world_.members->size())].get();
  }
  // A learner serves hardly anything (CLUS-031).
  if (!favourite_->running() || favourite_->server().refuses_as_learner()) favourite_ = nullptr;
  return favourite_;
}

void Sender::Send(Operation operation, Done done) {
  if (stopped_) return;
  SimMember* const member = PickMember();
  if (member == nullptr) {
    return Within(kRetryMax, [this, operation = std::move(operation), done = std::move(done)] {
      Send(operation, done);
    });
  }
  operation.from_go_client = number_ % 2 == 1;
  Send(member, std::move(operation), [this, done = std::move(done)](const Operation& ended) {
    if (ended.result == Result::kPending && OneIn(2)) Roam();
    if (done) done(ended);
  });
}

void Sender::Send(SimMember* member, Operation operation, Done done) {
  operation.client = number_;
  operation.patience *= world_.pace;
  operation.member = member->index();
  operation.member_life = member->life();
  operation.call = world_.scheduler->Now();
  const auto pending = std::make_shared<Pending>();
  Operation& begun = world_.history->Begin(std::move(operation));
  pending->operation = &begun;
  pending->done = std::move(done);
  // With a deadline the member has the first word.
  world_.strand->PostAfter(begun.tells_deadline ? begun.patience + kRetryMax : begun.patience,
                           [pending] { pending->End(); });
  if (!member->running()) return;
  if (world_.planted.early_lease_ends && begun.kind == OperationKind::kLeaseRenew) {
    Operation unrecorded = begun;
    unrecorded.kind = OperationKind::kLeaseRevoke;
    member->requests().Start(OptionsFor(unrecorded));
  }
  RequestOptions options = OptionsFor(begun);
  options.on_message = [this, pending](const std::string& message, const Position& sent_at) {
    OnMessage(*pending, message, sent_at);
  };
  options.on_end = [this, pending](const absl::Status& status, const Position& sent_at) {
    Note(*pending, sent_at, pending->operation);
    pending->operation->end = world_.scheduler->Now();
    TakeStatus(status, pending->operation);
    pending->End();
  };
  options.on_broken = [pending] { pending->End(); };
  pending->request = member->requests().Start(std::move(options));
}

RequestOptions Sender::OptionsFor(const Operation& operation) {
  WireRequest wire = ToWire(operation);
  if (world_.planted.stale_reads && wire.method == "/etcdserverpb.KV/Range") {
    etcdserverpb::RangeRequest stale = operation.request.success(0).request_range();
    stale.set_serializable(true);
    wire.message = stale.SerializeAsString();
  }
  RequestOptions options;
  options.method = std::move(wire.method);
  options.message = std::move(wire.message);
  options.from_go_client = operation.from_go_client;
  options.token = operation.caller.token();
  options.certificate_name = operation.caller.certificate_name();
  if (operation.tells_deadline) options.timeout = operation.patience;
  // The member has to wait for some between two messages.
  if (operation.kind == OperationKind::kObserve || operation.streamed) {
    options.window_messages = OneIn(2) ? 1 : options.window_messages;
  }
  return options;
}

void Sender::OnMessage(Pending& pending, const std::string& message, const Position& sent_at) {
  Operation* operation = pending.operation;
  if (operation->kind == OperationKind::kObserve) {
    operation->established = std::min(operation->established, world_.scheduler->Now());
    operation = &world_.history->Begin(*operation);
    operation->end = world_.scheduler->Now();
    operation->result = Result::kOk;
  }
  Note(pending, sent_at, operation);
  TakeMessage(message, operation);
}

void Sender::Note(const Pending& pending, const Position& sent_at, Operation* operation) const {
  operation->arrival = pending.request.lock()->arrival();
  operation->answer = sent_at;
  operation->newest_revision = world_.history->newest_revision;
  operation->newest_auth_step = world_.history->newest_auth_step;
}

}  // namespace etcdd::sim
