#include "server/backup/replay/timeline_choice.h"

#include <algorithm>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/backup/replay/timeline_order.h"

namespace etcdd::replay {
namespace {

using archive::Origin;
using archive::Timeline;
using Kind = RecoveryTarget::Kind;

bool Restores(const Timeline& timeline, const RecoveryTarget& target) {
  return !ChainsTo(timeline, target).empty();
}

const Timeline* ParentOf(const Timelines& timelines, const Origin& origin) {
  const auto found = std::ranges::find_if(
      timelines, [&](const Timeline* one) { return one->id == origin.parent; });
  return found == timelines.end() ? nullptr : *found;
}

// The earliest time that any of its writers' clocks showed.
absl::Time Began(const Timeline& timeline) {
  absl::Time began = timeline.id.began;
  if (!timeline.spans.empty()) began = std::min(began, timeline.spans.front().first.time);
  for (const archive::File& step : timeline.clock_steps) began = std::min(began, step.stepped_to);
  return began;
}

// Whether the child's cluster was still in the parent's history at the target.
bool IsInParent(const Timeline& child, const Origin& origin, const RecoveryTarget& target) {
  if (target.kind == Kind::kRevision) return target.revision < origin.first_own_revision;
  return target.kind == Kind::kTime && target.time < Began(child);
}

// Whether the timeline's cluster may have had the target, restorable or not.
bool MayHaveHad(const Timeline& timeline, const RecoveryTarget& target) {
  if (target.kind == Kind::kRevision) return target.revision <= timeline.newest.revision;
  return target.kind != Kind::kTime || target.time >= Began(timeline);
}

// Walks up from `timeline`. Null: its history did not exist at the target. Records that a person
// has renamed, and merges, may form a circle, so `seen` has the timelines of the walk.
const Timeline* Find(const Timelines& timelines, const Timeline& timeline,
                     const RecoveryTarget& target, Timelines* seen) {
  if (Restores(timeline, target)) return &timeline;
  seen->push_back(&timeline);
  const Timeline* found = MayHaveHad(timeline, target) ? &timeline : nullptr;
  for (const Origin& origin : timeline.origins) {
    const Timeline* parent = ParentOf(timelines, origin);
    if (parent == nullptr || absl::c_linear_search(*seen, parent)) continue;
    const bool is_twin = origin.reason == Origin::Reason::kMerge && target.kind == Kind::kTime &&
                         target.time <= parent->last_seen;
    if (!is_twin && !IsInParent(timeline, origin, target)) continue;
    const Timeline* above = Find(timelines, *parent, target, seen);
    if (above != nullptr && Restores(*above, target)) return above;
    if (above != nullptr && !is_twin) found = above;
  }
  return found;
}

// The parent of a timeline that began with a clock far in the past has the same times.
const Timeline* ParentWithTheSameTime(const Timelines& timelines, const Timeline& child,
                                      const RecoveryTarget& target) {
  if (target.kind != Kind::kTime || child.origins.empty()) return nullptr;
  if (child.origins.front().reason != Origin::Reason::kClock) return nullptr;
  const Timeline* parent = ParentOf(timelines, child.origins.front());
  if (parent == nullptr || child.id.began > parent->id.began) return nullptr;
  return Began(*parent) <= target.time && target.time <= parent->last_seen ? parent : nullptr;
}

}  // namespace

Timelines TimelinesMeant(const Timelines& timelines, const RecoveryTarget& target) {
  Timelines meant;
  for (const Timeline* one : NewestTimelines(timelines)) {
    Timelines seen;
    const Timeline* found = Find(timelines, *one, target, &seen);
    if (found == nullptr) continue;
    for (const Timeline* each : {ParentWithTheSameTime(timelines, *found, target), found}) {
      if (each != nullptr && !absl::c_linear_search(meant, each)) meant.push_back(each);
    }
  }
  return meant;
}

absl::StatusOr<const Timeline*> ChooseTimeline(const Timelines& timelines,
                                               const RecoveryTarget& target, absl::Time now) {
  const Timeline& newest = *timelines.back();
  if (target.kind == Kind::kTime && target.time > std::max(now, newest.newest.time)) {
    return absl::OutOfRangeError(absl::StrCat(
        TimeText(target.time), " is in the future",
        NearestText(newest.spans.empty() ? nullptr : &newest.spans.back().last, nullptr)));
  }
  const Timelines meant = TimelinesMeant(timelines, target);
  std::string text;
  if (meant.size() > 1) {
    for (const Timeline* one : meant)
      absl::StrAppend(&text, text.empty() ? "" : ", ", one->id.Name());
    return absl::FailedPreconditionError(
        "several clusters have written to this archive. Choose with --timeline among " + text);
  }
  if (!meant.empty() && Restores(*meant.front(), target)) return meant.front();
  // A time that no history had is before all of them, and a revision is after all.
  const Timeline& unmeant = target.kind == Kind::kTime ? *timelines.front() : newest;
  text = std::string(Refusal(meant.empty() ? unmeant : *meant.front(), target).message());
  for (const Timeline* other : timelines) {
    if (!Restores(*other, target)) continue;
    absl::StrAppend(&text, ". Another timeline has it, perhaps with other data; to take it, give ",
                    "--timeline ", other->id.Name());
  }
  return absl::OutOfRangeError(text);
}

}  // namespace etcdd::replay
