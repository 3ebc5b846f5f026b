#pragma once

// What an undo prints to stdout, as it happens: lines for people, or one JSON object. Values are
// never printed, since they may be secrets.
//
// Confined to one thread.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/undo/put_back.h"
#include "cmd/etcddutl/undo/then.h"

namespace etcdd::undo {

class Report {
 public:
  explicit Report(bool is_json) : is_json_(is_json) {}

  // Once, first. An error: not all of it has reached stdout.
  absl::Status ShowPlan(const Flags& flags, Comparison& comparison,
                        const std::vector<std::string>& warnings);
  void Tell(const Difference& write, Outcome outcome);
  // Once, last. `is_applied`: the writes were begun.
  void End(bool is_applied) const;

  uint64_t written() const { return written_; }
  uint64_t failed() const { return failed_; }

 private:
  const bool is_json_;
  uint64_t written_ = 0;
  uint64_t failed_ = 0;
};

// "1 key", "2,000 keys"
std::string KeyCount(uint64_t count);

}  // namespace etcdd::undo
