#pragma once

// Times as log lines show them. Thread-safe.

#include <string>

#include "absl/time/time.h"

namespace etcdd::base {

// As in a line's "ts": local time, six digits of the second, "Z" or an offset.
std::string LogTime(absl::Time time);

}  // namespace etcdd::base
