#pragma once

// What all simulated clients do alike: choose a member, send it one operation over a connection
// that takes time and breaks, give up at some moment, and write down what was asked and told.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/time/time.h"
#include "server/base/random.h"
#include "tests/sim/history.h"
#include "tests/sim/planted_bugs.h"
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

  // `done` runs when the operation is answered, or when it will not be; it may be empty.
  void Send(SimMember* member, Operation operation, Done done);
  // The same through the member that it used last, mostly. Waits until there is one.
  void Send(Operation operation, Done done);
  // The next request goes to any member.
  void Roam() { favourite_ = nullptr; }
  // Lets the client give up at about the time at which the operation takes effect.
  void Hurry(Operation* operation);

  // Runs `task` after a random time, unless stopped.
  void Within(absl::Duration at_most, std::function<void()> task);
  // Chooses no member any more; what is under way may still be answered.
  void Stop() { stopped_ = true; }

  int number() const { return number_; }
  base::Random& random() { return *random_; }
  bool OneIn(uint64_t count) { return random_->Uniform(count) == 0; }

 private:
  struct Pending;

  SimMember* PickMember();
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
