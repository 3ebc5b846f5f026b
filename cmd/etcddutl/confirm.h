#pragma once

// How a command that can lose data shows its plan and asks. Call it after the checks that can
// refuse, and before the first change. The answer may take long: hold a lock, or check again.
//
//   ETCDD_RETURN_IF_ERROR(Confirm({"Delete 12 files"}, {.yes = flags.yes}));

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace etcdd::utl {

inline constexpr char kYesHelp[] = "Do not ask for confirmation";

struct Consent {
  bool yes = false;  // --yes
  // False for a command that scripts may run without --yes. It asks only if it runs in the
  // foreground, and both stdin and stderr are a terminal.
  bool scripts_need_yes = false;
};

// Whether Confirm asks. A caller can skip a plan that is costly to make.
bool WillAsk(const Consent& consent);

// Each step is a sentence without its full stop. It may hold users' text.
std::string PlanText(const std::vector<std::string>& steps);

// Prints the plan and the question to stderr, if it asks. Cancelled: the answer was not yes.
// FailedPrecondition: a script has left out --yes.
absl::Status Confirm(const std::vector<std::string>& steps, const Consent& consent);

}  // namespace etcdd::utl
