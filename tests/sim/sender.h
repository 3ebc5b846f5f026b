#pragma once

// What all simulated clients do alike: choose a member, send it one operation over a connection
// that takes time and breaks, repeat it as their library does, give up at some moment, and write
// down what was asked and told.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/random.h"
#include "tests/sim/history.h"
#include "tests/sim/planted_bugs.h"
#include "tests/sim/retry_rules.h"
#include "tests/sim/scheduler.h"

namespace etcdd::sim {

class SimMember;
struct RequestOptions;

// All of it outlives the clients.
struct ClientWorld {
  Scheduler* scheduler = nullptr;
  SimStrand* strand = nullptr;
  const std::vector<std::unique_ptr<SimMember>>* members = nullptr;  // running or not
  History* history = nullptr;
  PlantedBugs planted;
  double pace = 1;  // by which clients multiply their pauses and their patience
};

class Sender {
 public:
  using Done = std::function<void(const Operation&)>;

  Sender(int number, uint64_t seed, const ClientWorld& world);

  // One attempt. `done` runs when it is answered, or when it will not be; it may be empty.
  void Send(SimMember* member, Operation operation, Done done);
  // A call with all its retries, which may go to other members. `done` gets the last attempt.
  void Call(SimMember* first, Operation operation, Done done);
  // A call with a random library, through the member that it used last, mostly. Waits until there
  // is one.
  void Send(Operation operation, Done done);
  // The next request goes to any member.
  void Roam() { favourite_ = nullptr; }
  // Lets the client give up at about the time at which the operation takes effect.
  void Hurry(Operation* operation);
  // Gives the operation a deadline below the members' request timeout, or above it, or none.
  void DrawDeadline(Operation* operation);

  // Runs `task` after this time, unless stopped.
  void After(absl::Duration time, std::function<void()> task);
  // The same after a random time.
  void Within(absl::Duration at_most, std::function<void()> task);
  // Chooses no member any more; what is under way may still be answered.
  void Stop() { stopped_ = true; }

  int number() const { return number_; }
  base::Random& random() { return *random_; }
  bool OneIn(uint64_t count) { return random_->Uniform(count) == 0; }

 private:
  struct Pending;

  // The status is OK unless the attempt has failed before its first message.
  using Ended = std::function<void(Operation&, const absl::Status&)>;

  SimMember* PickMember();
  void Attempt(SimMember* member, Operation operation, Ended ended);
  void AttemptAndRetry(SimMember* member, Operation operation, RetryCount count, Done done);
  // Sends `next` with the time that `last` has left. If there is none, `done` gets `last`.
  void Follow(const Operation* last, absl::Duration pause, Operation next, RetryCount count,
              Done done);
  void LogInAndRepeat(const Operation* last, absl::Duration pause, RetryCount count, Done done);
  RequestOptions OptionsFor(const Operation& operation);
  void OnMessage(Pending& pending, const std::string& message, const Position& sent_at);
  void Note(const Pending& pending, const Position& sent_at, Operation* operation) const;

  const int number_;
  const std::unique_ptr<base::Random> random_;
  const ClientWorld world_;
  SimMember* favourite_ = nullptr;
  bool stopped_ = false;
};

}  // namespace etcdd::sim
