#include "tests/sim/sender.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <tuple>
#include <utility>

#include "tests/sim/sim_member.h"
#include "tests/sim/wire.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kRetryMax = absl::Milliseconds(300);
// Real clients let the member choose the id of a lease, so a repeated grant makes another lease.
constexpr int64_t kLeaseIdsPerAttempt = int64_t{1} << 32;

// Requires: `last` has got no message.
Operation RepetitionOf(const Operation& last) {
  Operation next = last;
  next.end = absl::InfiniteDuration();
  next.result = Result::kPending;
  next.error.clear();
  next.retry = Retry::kNone;
  next.arrival = {};
  next.answer = {};
  if (next.kind == OperationKind::kLeaseGrant) next.lease += kLeaseIdsPerAttempt;
  return next;
}

// Such a member has closed the connection of a client that it sent away.
bool DelaysConnections(SimMember& member) {
  const rpc::Dispatcher& services = *member.requests().services();
  return services.connections() == rpc::Dispatcher::Connections::kDelay;
}

}  // namespace

struct Sender::Pending {
  Operation* operation = nullptr;
  Ended ended;
  std::weak_ptr<SimRequest> request;
  bool has_message = false;
  bool over = false;

  void End(const absl::Status& status) {
    if (std::exchange(over, true)) return;
    if (const auto open = request.lock()) {
      operation->arrival = open->arrival();
      open->Cancel();
    }
    std::exchange(ended, nullptr)(*operation, has_message ? absl::OkStatus() : status);
  }
};

Sender::Sender(int number, uint64_t seed, const ClientWorld& world)
    : number_(number), random_(base::NewSeededRandom(seed)), world_(world) {}

void Sender::After(absl::Duration time, std::function<void()> task) {
  world_.strand->PostAfter(time * world_.pace, [this, task = std::move(task)] {
    if (!stopped_) task();
  });
}

void Sender::Within(absl::Duration at_most, std::function<void()> task) {
  After(UpTo(at_most, *random_), std::move(task));
}

void Sender::Hurry(Operation* operation) {
  constexpr int kMillisecondsMax[] = {3, 12, 30, 150};
  const int at_most = kMillisecondsMax[random_->Uniform(std::size(kMillisecondsMax))];
  operation->patience = UpTo(absl::Milliseconds(at_most), *random_);
  operation->tells_deadline = OneIn(2);
}

void Sender::DrawDeadline(Operation* operation) {
  // Those of etcdctl and of Kubernetes; a program that cancels; one that waits.
  constexpr std::pair<absl::Duration, bool> kDeadlines[] = {{absl::Seconds(5), true},
                                                            {absl::Seconds(34), true},
                                                            {absl::Seconds(10), false},
                                                            {absl::InfiniteDuration(), false}};
  std::tie(operation->patience, operation->tells_deadline) =
      kDeadlines[random_->Uniform(std::size(kDeadlines))];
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
  const uint64_t library = random_->Uniform(4);
  operation.from_go_client = library < 2;
  operation.from_jetcd = library == 2;
  Call(member, std::move(operation), [this, done = std::move(done)](const Operation& ended) {
    if (ended.result == Result::kPending && OneIn(2)) Roam();
    if (done) done(ended);
  });
}

void Sender::Send(SimMember* member, Operation operation, Done done) {
  operation.patience *= world_.pace;
  Attempt(member, std::move(operation),
          [done = std::move(done)](const Operation& ended, const absl::Status& /*failure*/) {
            if (done) done(ended);
          });
}

void Sender::Call(SimMember* first, Operation operation, Done done) {
  operation.patience *= world_.pace;
  if (!done) done = [](const Operation& /*last*/) {};
  AttemptAndRetry(first, std::move(operation), {}, std::move(done));
}

void Sender::AttemptAndRetry(SimMember* member, Operation operation, RetryCount count, Done done) {
  auto retry = [this, count, done = std::move(done)](Operation& ended,
                                                     const absl::Status& failure) mutable {
    if (failure.ok() || world_.scheduler->Now() >= ended.call + ended.patience) return done(ended);
    const RetryStep step = NextRetry(ended, failure, &count);
    ended.retry = step.kind;
    if (step.kind == Retry::kNone) return done(ended);
    if (!IsDeclaredIdempotent(ended) && ended.result == Result::kUnknown) {
      ended.result = Result::kRefused;
    }
    if (!OneIn(4)) Roam();  // else as a client with one endpoint
    if (step.kind == Retry::kAfterLogin) return LogInAndRepeat(&ended, step.pause, count, done);
    Follow(&ended, step.pause, RepetitionOf(ended), count, done);
  };
  Attempt(member, std::move(operation), std::move(retry));
}

void Sender::Follow(const Operation* last, absl::Duration pause, Operation next, RetryCount count,
                    Done done) {
  auto send = [this, last, next = std::move(next), count, done = std::move(done)]() mutable {
    next.patience = last->call + last->patience - world_.scheduler->Now();
    if (next.patience <= absl::ZeroDuration()) return done(*last);
    SimMember* const member = PickMember();
    if (member == nullptr || DelaysConnections(*member)) {
      return Follow(last, UpTo(kRetryMax, *random_), std::move(next), count, std::move(done));
    }
    AttemptAndRetry(member, std::move(next), count, std::move(done));
  };
  After(pause, std::move(send));
}

// With the password that it has always used. If that fails, so does the call.
void Sender::LogInAndRepeat(const Operation* last, absl::Duration pause, RetryCount count,
                            Done done) {
  Operation login;
  login.kind = OperationKind::kLogin;
  login.read_only = true;
  login.name = last->caller.user;
  login.value = last->caller.login->value;
  login.from_go_client = last->from_go_client;
  login.from_jetcd = last->from_jetcd;
  login.tells_deadline = last->tells_deadline;
  auto repeat = [this, last, count, done = std::move(done)](const Operation& ended) {
    Operation next = RepetitionOf(*last);
    if (ended.result == Result::kOk) {
      next.caller.login = &ended;
    } else if (ended.from_go_client && ended.error == "etcdserver: authentication is not enabled") {
      next.caller = {};
    } else {
      return done(*last);
    }
    Follow(last, absl::ZeroDuration(), std::move(next), count, done);
  };
  Follow(last, pause, std::move(login), {}, std::move(repeat));
}

void Sender::Attempt(SimMember* member, Operation operation, Ended ended) {
  operation.client = number_;
  operation.member = member->index();
  operation.member_life = member->life();
  operation.call = world_.scheduler->Now();
  const auto pending = std::make_shared<Pending>();
  Operation& begun = world_.history->Begin(std::move(operation));
  pending->operation = &begun;
  pending->ended = std::move(ended);
  if (begun.patience != absl::InfiniteDuration()) {
    // With a deadline the member has the first word.
    world_.strand->PostAfter(begun.tells_deadline ? begun.patience + kRetryMax : begun.patience,
                             [pending] { pending->End(absl::OkStatus()); });
  }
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
    pending->End(status);
  };
  options.on_broken = [pending] { pending->End(BrokenConnection()); };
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
  options.from_jetcd = operation.from_jetcd;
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
  pending.has_message = true;
  Operation* operation = pending.operation;
  if (operation->kind == OperationKind::kObserve) {
    operation->established = std::min(operation->established, world_.scheduler->Now());
    operation = &world_.history->Begin(*operation);
    operation->call_id = operation->id;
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
