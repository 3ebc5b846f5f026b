#include "server/backup/archive/shipping/whole_seconds.h"

#include <algorithm>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/time_target.h"

namespace etcdd::archive {
namespace {

// Entries of unknown time may fill several files, but each download counts.
constexpr int kLogsReadForTimeMax = 2;

bool RestoreAccepts(objects::ObjectStore& store, const Timeline& timeline, Position reached,
                    absl::Time time, const Options& options) {
  using Step = replay::TimeTarget::Step;
  const auto is_near = [time](const File& step) {
    return (step.stepped_to <= time && time < step.end.time) || replay::IsHiddenByStep(step, time);
  };
  if (std::ranges::any_of(timeline.clock_steps, is_near)) return false;
  int reads = 0;
  for (const Generation& generation : timeline.generations) {
    const replay::TimeTarget target(&timeline, &generation, time);
    for (const File& log : generation.logs) {
      if (log.end.index <= reached.index) continue;
      if (log.end.time <= time) {
        reached = log.end;
        continue;
      }
      const absl::Time idle_until = generation.LastSeenAt(reached);
      if (time <= idle_until) return true;
      if (log.stored_bytes > options.dry_run_log_bytes_max || log.bytes > options.file_bytes) {
        return log.level > 0 ||
               log.end.time - idle_until <= options.stall_timeout + options.ship_interval;
      }
      if (++reads > kLogsReadForTimeMax) return false;
      const absl::StatusOr<std::vector<ArchivedEntry>> entries = ReadLog(store, log);
      if (!entries.ok()) return false;
      for (const ArchivedEntry& next : *entries) {
        const absl::StatusOr<Step> step = target.StepFor(next, reached);
        if (!step.ok() || *step == Step::kStop) return step.ok();
        if (*step != Step::kApply) continue;
        reached.index = next.entry.index;
        reached.digest = next.digest;
        reached.time = next.time;
      }
    }
  }
  return true;
}

}  // namespace

Period RoundInward(objects::ObjectStore& store, const Timeline& timeline, const Span& window,
                   const Period& exact, const Options& options) {
  const absl::Time from =
      absl::UnixEpoch() + absl::Ceil(exact.from - absl::UnixEpoch(), absl::Seconds(1));
  const absl::Time to = absl::FromUnixSeconds(absl::ToUnixSeconds(exact.to));
  if (from > to) return exact;
  return {RestoreAccepts(store, timeline, window.first, from, options) ? from : exact.from,
          RestoreAccepts(store, timeline, window.first, to, options) ? to : exact.to};
}

}  // namespace etcdd::archive
