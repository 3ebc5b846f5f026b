#include "cmd/etcddutl/confirm.h"

#include <unistd.h>

#include <cstdio>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"

namespace etcdd::utl {

std::string PlanText(const std::vector<std::string>& steps) {
  std::string text;
  for (const std::string& step : steps) {
    absl::StrAppend(&text, text.empty() ? "Plan: " : "      ", ForTerminal(step), ".\n");
  }
  return text;
}

absl::Status Confirm(const std::vector<std::string>& steps, bool yes) {
  if (yes) return absl::OkStatus();
  if (isatty(STDIN_FILENO) == 0) {
    return absl::FailedPreconditionError(
        "nothing was changed: without a terminal to ask on, this command needs --yes or --dry-run");
  }
  std::fflush(stdout);
  if (AskForYes(PlanText(steps) + "Nothing has changed yet", stderr)) return absl::OkStatus();
  return absl::CancelledError("nothing was changed");
}

}  // namespace etcdd::utl
