#pragma once

// A condition is something that makes the cluster refuse, stall or lose something, or soon will.
// Each part that can do so has a method Report, which adds what holds at this moment. The member
// calls it on the loop whenever it is asked for its vitals, so it must not block.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/types/span.h"

namespace etcdd::base {

// Causes come before their effects, and both before what does no harm yet.
enum class ConditionKind : uint8_t {
  kCorruptionAlarm,
  kCertificateExpired,
  kDiskStalled,
  kAuditLogRefusesRequests,
  kKeyMemoryFull,
  kNoSpaceAlarm,
  kTwoClusters,
  kOtherCluster,
  kMemberUnreachable,
  kEndpointUnreachable,
  kPeerLinkDown,
  kMemberWaits,
  kNoQuorum,
  kNoLeader,
  kQuotaExceeded,
  kClientMemoryFull,
  kTooManyConnections,
  kDiskSlow,
  kMemberBehind,
  kLearnerWaits,
  kRequestsTimeOut,
  kAuditLogLosesLines,
  kLogLosesLines,
  kBackupTwoClusters,
  kBackupFails,
  kBackupDamaged,
  kBackupNotRestorable,
  kBackupBehind,
  kBackupHasGap,
  kBackupLeftBehind,
  kBackupNotTested,
  kBackupNotChecked,
  kDiskAlmostFull,
  kKeyMemoryAlmostFull,
  kNoCompaction,
  kDatabaseAlmostFull,
  kCertificateUnreadable,
  kCertificateExpiresSoon,
  kClockSkew,
  kSettingsDiffer,
  kStandbyVotes,
  kCannotRejoin,
  kPeerPortOpen,
  kForceFlagSet,
  kOtherData,
  kMemberUnknown,
  kNoAnswer,
};

struct Condition {
  ConditionKind kind;
  // The cause in a sentence, with names and figures. Only root sees it.
  std::string detail;
};

using Conditions = std::vector<Condition>;

// What the operator is told about a kind.
struct ConditionText {
  // The numbers are those of proto/overview.proto.
  enum class Severity : uint8_t { kUnknown, kWarning, kCritical };

  std::string_view name;
  Severity severity;
  std::string_view cause;
  std::string_view remedy;
};

// In the order of the kinds.
absl::Span<const ConditionText> ConditionTexts();

}  // namespace etcdd::base
