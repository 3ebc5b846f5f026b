#include "raft/errors.h"

#include "absl/strings/cord.h"

namespace etcdd::raft {
namespace {

constexpr char kReasonUrl[] = "etcdd.raft/drop-reason";

absl::Status Dropped(absl::string_view text, std::string_view reason) {
  absl::Status status = absl::AbortedError(text);
  status.SetPayload(kReasonUrl, absl::Cord(absl::string_view(reason.data(), reason.size())));
  return status;
}

}  // namespace

const absl::Status& CompactedError() {
  static const auto* const status = new absl::Status(
      absl::StatusCode::kOutOfRange, "requested index is unavailable due to compaction");
  return *status;
}

const absl::Status& UnavailableError() {
  static const auto* const status = new absl::Status(absl::StatusCode::kNotFound,
                                                     "requested entry at index is unavailable");
  return *status;
}

const absl::Status& EntriesPendingError() {
  static const auto* const status =
      new absl::Status(absl::StatusCode::kDeadlineExceeded, "requested entries are being read");
  return *status;
}

const absl::Status& SnapshotOutOfDateError() {
  static const auto* const status =
      new absl::Status(absl::StatusCode::kFailedPrecondition,
                       "requested index is older than the existing snapshot");
  return *status;
}

absl::Status ProposalDroppedError(std::string_view reason) {
  return Dropped("raft proposal dropped", reason);
}

absl::Status ReadDroppedError(std::string_view reason) {
  return Dropped("raft read request dropped", reason);
}

const absl::Status& StepLocalMessageError() {
  static const auto* const status = new absl::Status(absl::StatusCode::kInvalidArgument,
                                                     "raft: cannot step raft local message");
  return *status;
}

const absl::Status& StepPeerNotFoundError() {
  static const auto* const status = new absl::Status(absl::StatusCode::kPermissionDenied,
                                                     "raft: cannot step as peer not found");
  return *status;
}

bool IsCompacted(const absl::Status& status) {
  return status.code() == absl::StatusCode::kOutOfRange;
}

bool AreEntriesPending(const absl::Status& status) {
  return status.code() == absl::StatusCode::kDeadlineExceeded;
}

bool IsSnapshotTemporarilyUnavailable(const absl::Status& status) {
  return status.code() == absl::StatusCode::kUnavailable;
}

}  // namespace etcdd::raft
