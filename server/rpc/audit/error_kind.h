#pragma once

// What the error of a call means for its line in the audit log.
//
// Thread-safe: no state.

#include <cstdint>

#include "absl/status/status.h"

namespace etcdd::audit {

enum class ErrorKind : uint8_t {
  kOther,
  kRefusal,       // because of who the caller is
  kUserNotFound,  // the caller, or a user that the request names
  kNoResult,      // the member has given up waiting, so a change may still happen
};

ErrorKind KindOfError(const absl::Status& status);

}  // namespace etcdd::audit
