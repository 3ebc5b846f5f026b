#pragma once

// Decides where a replay to a time stops, and whether the archive's records determine that place.
//
// Used by one thread at a time.

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/log_file.h"

namespace etcdd::replay {

// Whether entries that were written after `time` may have the earlier time of this clock step.
bool IsHiddenByStep(const archive::File& step, absl::Time time);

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

  // `reached` is the last applied entry. OutOfRange: `next` may be from before the time.
  absl::StatusOr<Step> StepFor(const archive::ArchivedEntry& next,
                               const archive::Position& reached) const;
  // OutOfRange: the last applied entries may be from after the time.
  absl::Status CheckEnd(const archive::Position& reached) const;

 private:
  absl::Status ClockError(const archive::File& step) const;

  const archive::Timeline& timeline_;
  const archive::Generation& generation_;
  const absl::Time time_;
};

}  // namespace etcdd::replay
