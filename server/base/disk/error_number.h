#pragma once

// The errno of a failed system call, as a status carries it.
//
// Thread-safe: no state.

#include <string>

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace etcdd::base {

inline constexpr char kErrnoPayload[] = "etcdd/errno";

inline absl::Status WithErrno(int error, absl::Status status) {
  status.SetPayload(kErrnoPayload, absl::Cord(std::to_string(error)));
  return status;
}

inline bool HasErrno(const absl::Status& status, int error) {
  return status.GetPayload(kErrnoPayload) == std::to_string(error);
}

}  // namespace etcdd::base
