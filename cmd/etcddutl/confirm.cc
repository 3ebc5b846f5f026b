#include "cmd/etcddutl/confirm.h"

#include <unistd.h>

#include <cstdio>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"

namespace etcdd::utl {

bool WillAsk(const Consent& consent) {
  if (consent.yes || isatty(STDIN_FILENO) == 0) return false;
  if (consent.scripts_need_yes) return true;
  // A script inherits its terminal. It must not wait at a question that nobody sees or can answer.
  const pid_t foreground = tcgetpgrp(STDIN_FILENO);
  return isatty(STDERR_FILENO) != 0 && (foreground <= 0 || foreground == getpgrp());
}

std::string PlanText(const std::vector<std::string>& steps) {
  std::string text = "Plan:\n";
  for (const std::string& step : steps) absl::StrAppend(&text, "  ", ForTerminal(step), ".\n");
  return text;
}

absl::Status Confirm(const std::vector<std::string>& steps, const Consent& consent) {
  if (!WillAsk(consent)) {
    if (consent.yes || !consent.scripts_need_yes) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "nothing was changed: without a terminal to ask on, this command needs --yes or --dry-run");
  }
  std::fflush(stdout);
  if (AskForYes(PlanText(steps) + "Nothing has changed yet", stderr)) return absl::OkStatus();
  return absl::CancelledError("nothing was changed");
}

}  // namespace etcdd::utl
