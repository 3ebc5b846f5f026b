#pragma once

// Errors that end one run of a member, but not always its process. damage.h has a third kind.
//
// Thread-safe: no state.

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/string_view.h"

namespace etcdd::server {

inline constexpr char kRemovalPayload[] = "etcdd/removal";
inline constexpr char kRestartPayload[] = "etcdd/restart";

// The cluster has committed the removal of this member.
inline absl::Status RemovalError(absl::string_view text) {
  absl::Status status = absl::FailedPreconditionError(text);
  status.SetPayload(kRemovalPayload, absl::Cord());
  return status;
}
inline bool IsRemoval(const absl::Status& status) {
  return status.GetPayload(kRemovalPayload).has_value();
}

// The process is to start the member again from its files.
inline absl::Status RestartError(absl::string_view text) {
  absl::Status status = absl::AbortedError(text);
  status.SetPayload(kRestartPayload, absl::Cord());
  return status;
}
inline bool IsRestart(const absl::Status& status) {
  return status.GetPayload(kRestartPayload).has_value();
}

// ENOSPC or EDQUOT. The process waits for space, and starts the member again from its files. Only
// the text of such an error passes through RocksDB.
inline bool IsDiskFull(const absl::Status& status) {
  return absl::StrContains(status.message(), "No space left on device") ||
         absl::StrContains(status.message(), "Disk quota exceeded");
}

}  // namespace etcdd::server
