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

// Entries after a step back have its time until the clock has caught up. If that clock is the wrong
// one, they were written up to the length of the step later. So were the entries before a step
// forward, if the clock was behind.
bool IsHiddenByStep(const archive::File& step, absl::Time time) {
  if (step.StepsForward()) return step.end.time < time && time < step.stepped_to;
  return step.end.time <= time && time < step.end.time + (step.end.time - step.stepped_to);
}

std::string ClockDoubt(const archive::Timeline& timeline, absl::Time time) {
  const archive::File* longest = nullptr;
  const auto length = [](const archive::File& step) {
    return absl::AbsDuration(step.stepped_to - step.end.time);
  };
  for (const archive::File& step : timeline.clock_steps) {
    if (step.end.time < time) continue;
    if (longest == nullptr || length(step) > length(*longest)) longest = &step;
  }
  if (longest == nullptr) return "";
  return absl::StrCat("after ", TimeText(longest->end.time), " the members' clock went ",
                      longest->StepsForward() ? "forward" : "back", " by ",
                      absl::FormatDuration(absl::Trunc(length(*longest), absl::Seconds(1))),
                      ". If it was wrong at your time already, the restored state is that much ",
                      longest->StepsForward() ? "later" : "earlier",
                      " than you have asked for. --revision does not depend on a clock");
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
    const bool has_doubtful_time =
        step.StepsForward() ? reached.index <= step.end.index
                            : reached.index > step.end.index && reached.time == step.end.time;
    if (has_doubtful_time && IsHiddenByStep(step, time_)) return ClockError(step);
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
  if (step.StepsForward()) {
    return absl::OutOfRangeError(
        absl::StrCat(RecoveryTarget::OfTime(time_).ToString(), " is not known: after entry ",
                     step.end.index, " the members' clock went forward from ",
                     TimeText(step.end.time), " to ", TimeText(step.stepped_to),
                     ". If it was behind at your time, give the time that it showed, ",
                     TimeText(time_ - (step.stepped_to - step.end.time)),
                     ". If it was right, give ", TimeText(step.end.time)));
  }
  return absl::OutOfRangeError(absl::StrCat(
      RecoveryTarget::OfTime(time_).ToString(), " is not known: after entry ", step.end.index,
      " the members' clock went back from ", TimeText(step.end.time), " to ",
      TimeText(step.stepped_to), ". Give --revision, or a time further from those"));
}

}  // namespace etcdd::replay
