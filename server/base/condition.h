#pragma once

// A condition is something that makes the cluster refuse, stall or lose something, or soon will.
// Each part that can do so has a method Report, which adds what holds at this moment. The member
// calls it on the loop about once a second, so it must not block.

#include <cstdint>
#include <string>
#include <vector>

namespace etcdd::base {

// Within a severity, causes come before their effects.
enum class ConditionKind : uint8_t {
  kAuditLogRefusesRequests,
  kAuditLogLosesLines,
  kQuotaExceeded,
};

struct Condition {
  ConditionKind kind;
  // The cause in a sentence, with names and figures. Only root sees it.
  std::string detail;
};

using Conditions = std::vector<Condition>;

}  // namespace etcdd::base
