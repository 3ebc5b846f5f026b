#pragma once

// How a command shows its plan and asks. Call it after the checks that can refuse, and before the
// first change. The answer may take long: hold a lock, or check again.
//
// A command that a release has run without a question must never ask: a job may have a terminal on
// which nobody types.

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace etcdd::utl {

inline constexpr char kYesHelp[] = "Do not ask for confirmation";
inline constexpr char kUnusedYesHelp[] = "No effect: this command asks nothing";

// Each step is a sentence without its full stop. It may hold users' text.
std::string PlanText(const std::vector<std::string>& steps);

// Unless `yes` is set, prints the plan and the question to stderr. Cancelled: the answer was not
// yes. FailedPrecondition: there is no terminal to ask on.
absl::Status Confirm(const std::vector<std::string>& steps, bool yes);

}  // namespace etcdd::utl
