// What only tests make of the errors of raft, or read from them.

#include <string>

#include "absl/strings/cord.h"
#include "raft/errors.h"

namespace etcdd::raft {

const absl::Status& SnapshotTemporarilyUnavailableError() {
  static const auto* const status =
      new absl::Status(absl::StatusCode::kUnavailable, "snapshot is temporarily unavailable");
  return *status;
}

bool IsDropped(const absl::Status& status) { return status.code() == absl::StatusCode::kAborted; }

std::string DropReason(const absl::Status& status) {
  const auto payload = status.GetPayload(kReasonUrl);
  return payload.has_value() ? std::string(*payload) : std::string();
}

}  // namespace etcdd::raft
