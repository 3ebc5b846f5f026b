#pragma once

// What `etcddutl doctor` prints, and its exit code. Pure functions.

#include <string>

#include "cmd/etcddutl/doctor/examine.h"

namespace etcdd::utl {

int ExitCodeOf(const Findings& findings);
// A fault that several members share stands once, with their names.
std::string FindingsAsText(const Findings& findings);
// Has one condition for each kind and member, like the metrics.
std::string FindingsAsJson(const Findings& findings);

}  // namespace etcdd::utl
