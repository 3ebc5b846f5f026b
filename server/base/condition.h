#pragma once

// A condition is something that makes the cluster refuse, stall or lose something, or soon will.
// Each part that can do so has a method Report, which adds what holds at this moment. The member
// calls it on the loop whenever it is asked for its vitals, so it must not block.

#include <cstdint>
#include <string>
#include <vector>

namespace etcdd::base {

// Causes come before their effects, and both before what does no harm yet.
// server/health/condition_texts.cc has a text for each kind, in this order.
enum class ConditionKind : uint8_t {
  kCorruptionAlarm,
  kCertificateExpired,
  kDiskStalled,
  kDiskFull,
  kAuditLogRefusesRequests,
  kKeyMemoryFull,
  kNoSpaceAlarm,
  kTwoClusters,
  kOtherCluster,
  kMembersDiverged,
  kStandbyCorrupt,
  kAddressChanged,
  kMemberUnreachable,
  kEndpointUnreachable,
  kPeerLinkDown,
  kPeerConnectFails,
  kMemberWaits,
  kNoQuorum,
  kNoLeader,
  kQuotaExceeded,
  kClientMemoryFull,
  kTooManyConnections,
  kClientRefused,
  kDiskOutOfSpace,
  kDiskSlow,
  kDiskStallsRepeat,
  kCrashesRepeat,
  kPutsSlowed,
  kMemberBehind,
  kLearnerWaits,
  kRequestsTimeOut,
  kAuditLogLosesLines,
  kLogLosesLines,
  kBackupTwoClusters,
  kBackupEnded,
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
  kSettingsFileChanged,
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

}  // namespace etcdd::base
