#pragma once

// Decides at which entry a restore to a target time stops. It refuses the target if a clock step or
// an imprecise timestamp makes that entry uncertain.
//
// Used by one thread at a time.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/log_file.h"

namespace etcdd::replay {

// Whether this clock step may have given entries written after `time` a timestamp up to `time`.
bool IsHiddenByStep(const archive::File& step, absl::Time time);

// Says how a later step of the clock may have shifted `time`. Empty if there is no such step.
std::string ClockDoubt(const archive::Timeline& timeline, absl::Time time);

class TimeTarget {
 public:
  enum class Step : uint8_t {
    kApply,
    kSkip,  // the entry is after the time, and the next one must be looked at too
    kStop,
  };

  // The timeline and its generation outlive this object.
  TimeTarget(const archive::Timeline* timeline, const archive::Generation* generation,
             absl::Time time)
      : timeline_(*timeline), generation_(*generation), time_(time) {}

  // Decides what to do with `next`. `reached` is the last applied entry. OutOfRange: `next` has a
  // later timestamp than the target, but may have been committed before it.
  absl::StatusOr<Step> StepFor(const archive::ArchivedEntry& next,
                               const archive::Position& reached) const;
  // Call after the replay. OutOfRange: the last applied entries may be later than the target.
  absl::Status CheckEnd(const archive::Position& reached) const;

 private:
  absl::Status ClockError(const archive::File& step) const;

  const archive::Timeline& timeline_;
  const archive::Generation& generation_;
  const absl::Time time_;
};

}  // namespace etcdd::replay
