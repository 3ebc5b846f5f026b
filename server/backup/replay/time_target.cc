#include "server/backup/replay/time_target.h"

#include "absl/strings/str_cat.h"
#include "server/apply/wire.h"
#include "server/backup/replay/recovery_target.h"

namespace etcdd::replay {
namespace {

using archive::kClockSkewMax;

// Elections, starts and membership changes write such entries. A restore makes new members.
bool ChangesNoData(const raft::Entry& entry) {
  if (entry.type != raft::EntryType::kNormal || entry.data.empty()) return true;
  const auto request = apply::ParseInternalRequest(entry.data.view());
  return request.has_value() && (request->kind == apply::RequestKind::kClusterMemberAttrSet ||
                                 request->kind == apply::RequestKind::kClusterVersionSet ||
                                 request->kind == apply::RequestKind::kV2);
}

}  // namespace

// Entries after a step have its time until the clock has caught up. If that clock is the wrong
// one, they were written up to the length of the step later.
bool IsHiddenByStep(const archive::File& step, absl::Time time) {
  return step.end.time <= time && time < step.end.time + (step.end.time - step.stepped_to);
}

absl::StatusOr<TimeTarget::Step> TimeTarget::StepFor(const archive::ArchivedEntry& next,
                                                     const archive::Position& reached) const {
  if (next.time <= time_) return Step::kApply;
  if (time_ <= reached.time) return Step::kStop;
  for (const archive::File& step : timeline_.clock_steps) {
    if (next.entry.index <= step.end.index && next.time > step.stepped_to + kClockSkewMax) {
      return ClockError(step);
    }
  }
  if (!next.time_is_late) return Step::kStop;
  const absl::Time idle_until = generation_.LastSeenAt(reached);
  if (time_ <= idle_until && idle_until <= next.time) return Step::kStop;
  if (ChangesNoData(next.entry)) return Step::kSkip;
  return absl::OutOfRangeError(
      absl::StrCat(RecoveryTarget::OfTime(time_).ToString(),
                   " cannot be restored: the member that shipped entry ", next.entry.index,
                   " did not see when it was committed. The nearest moments that can be ",
                   "restored are ", PositionText(reached), " and ", TimeText(next.time)));
}

absl::Status TimeTarget::CheckEnd(const archive::Position& reached) const {
  for (const archive::File& step : timeline_.clock_steps) {
    if (reached.index > step.end.index && reached.time == step.end.time &&
        IsHiddenByStep(step, time_)) {
      return ClockError(step);
    }
  }
  // The parent claims this time, too. If the timeline's clock was behind, it has jumped over it.
  for (const archive::Origin& origin : timeline_.origins) {
    if (origin.reason == archive::Origin::Reason::kClock && time_ <= origin.parent_end_time &&
        time_ - generation_.LastSeenAt(reached) > archive::kSilenceMax) {
      return absl::OutOfRangeError(absl::StrCat(
          RecoveryTarget::OfTime(time_).ToString(), " is not known: timeline ", timeline_.id.Name(),
          " began when the clock went back, and has no record near that time. Give --revision, or ",
          "the --timeline of its parent"));
    }
  }
  return absl::OkStatus();
}

absl::Status TimeTarget::ClockError(const archive::File& step) const {
  return absl::OutOfRangeError(absl::StrCat(
      RecoveryTarget::OfTime(time_).ToString(), " is not known: after entry ", step.end.index,
      " the members' clock went back from ", TimeText(step.end.time), " to ",
      TimeText(step.stepped_to), ". Give --revision, or a time further from those"));
}

}  // namespace etcdd::replay
