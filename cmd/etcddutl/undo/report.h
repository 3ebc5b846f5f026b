#pragma once

// What undo and lost-writes print to stdout, as it happens: lines for people, or one JSON object.
// Values are never printed, since they may be secrets.
//
// Confined to one thread.

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/undo/put_back.h"
#include "cmd/etcddutl/undo/then.h"

namespace etcdd::undo {

// How a command words its plan.
struct Wording {
  std::array<const char*, kActionCount> actions;  // by Action
  std::string (*reason)(const Difference&);       // of a difference without `why_skipped`
  std::string json_fields;                        // the first fields of the JSON object
  std::string summary;                            // the lines below the keys
};
Wording UndoWording(const Flags& flags, const Comparison& comparison);

class Report {
 public:
  explicit Report(bool is_json) : is_json_(is_json) {}

  // Once, first. An error: not all of it has reached stdout.
  absl::Status ShowPlan(Plan& plan, const Wording& wording,
                        const std::vector<std::string>& warnings);
  // Carries out the plan with PutBack, and prints each key that was not written.
  absl::Status Write(Plan& plan, const std::vector<int64_t>& object_order, Cluster& cluster);
  // Once, last. `is_applied`: the writes were begun.
  void End(bool is_applied) const;

  uint64_t failed() const { return failed_; }

 private:
  void Tell(const Difference& write, Outcome outcome);

  const bool is_json_;
  uint64_t written_ = 0;
  uint64_t failed_ = 0;
};

// Returns a line about the keys that are skipped because their lease is gone, if there are any.
std::string GoneLeasesText(const Plan& plan);

// "1 key", "2,000 keys"
std::string KeyCount(uint64_t count);

}  // namespace etcdd::undo
