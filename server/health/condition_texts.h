#pragma once

// The name, severity, cause and remedy of each kind of condition.

#include <cstdint>
#include <string_view>

#include "absl/types/span.h"
#include "server/base/condition.h"

namespace etcdd::server {

// What the operator is told about a kind.
struct ConditionText {
  // The numbers are those of proto/overview.proto.
  enum class Severity : uint8_t { kUnknown, kWarning, kCritical };

  std::string_view name;
  Severity severity;
  std::string_view cause;
  std::string_view remedy;
};

// Returns the texts, indexed by base::ConditionKind.
absl::Span<const ConditionText> ConditionTexts();

}  // namespace etcdd::server
