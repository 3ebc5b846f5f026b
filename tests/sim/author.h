#pragma once

// For the tests of the checkers.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "tests/sim/client.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

// Makes a history in which everything goes as it should: time moves on with each operation.
class Author {
 public:
  // Runs the request at the newest state, as its only one at the time.
  Operation& Do(Operation operation) {
    Operation& begun = Begin(std::move(operation));
    Apply(begun);
    End(begun);
    return begun;
  }
  Operation& Begin(Operation operation) {
    operation.call = Tick();
    operation.arrival = position();
    return history.Begin(std::move(operation));
  }
  void Apply(Operation& operation) {
    const Model::Outcome outcome = log.model().Run(operation.request, log.revision());
    if (!outcome.events.empty()) Append(outcome.events);
    operation.response = outcome.response;
    operation.revision = log.revision();
  }
  void End(Operation& operation) {
    operation.end = Tick();
    operation.result = Result::kOk;
    operation.answer = position();
    operation.newest_revision = log.revision();
  }
  void Refuse(Operation& operation, const std::string& error) {
    End(operation);
    operation.result = Result::kRefused;
    operation.error = error;
  }
  void Append(const Events& events) {
    ASSERT_EQ(log.Add(log.revision() + 1, events, Tick()), std::nullopt);
    auth.See(auth_step, log.revision());
  }
  // A change that the history does not know of.
  void AppendUnasked(const Operation& operation) {
    Append(log.model().Run(operation.request, log.revision()).events);
  }
  Position position() const {
    return {.index = 1, .revision = log.revision(), .auth_step = auth_step};
  }
  absl::Duration Tick() { return now += absl::Milliseconds(1); }

  Operation& Put(const std::string& key, const std::string& value) {
    return Do(Client::Put(key, value));
  }
  Operation& Get(const std::string& key) { return Do(Client::Read(key, "", false)); }
  static Operation Deletion(const std::string& key) {
    Operation operation;
    operation.request.add_success()->mutable_request_delete_range()->set_key(key);
    return operation;
  }
  Operation& Delete(const std::string& key) { return Do(Deletion(key)); }
  Operation& Compact(int64_t revision) {
    Operation operation;
    operation.kind = OperationKind::kCompact;
    operation.compact_revision = revision;
    Operation& begun = Begin(std::move(operation));
    End(begun);
    begun.revision = log.revision();
    return begun;
  }
  Operation& Lease(OperationKind kind, int64_t id, int64_t ttl) {
    Operation operation;
    operation.kind = kind;
    operation.lease = id;
    operation.ttl_seconds = ttl;
    Operation& begun = Begin(std::move(operation));
    End(begun);
    return begun;
  }

  History history;
  EventLog log;
  AuthLog auth;
  uint64_t auth_step = AuthStep(1, false);
  absl::Duration now;
};

}  // namespace etcdd::sim
