#include "server/backup/replay/recovery_target.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace etcdd::replay {
namespace {

using archive::Chain;
using archive::Position;
using archive::Timeline;

bool Reaches(const Timeline& timeline, const Chain& chain, const RecoveryTarget& target) {
  switch (target.kind) {
    case RecoveryTarget::Kind::kNewest:
      return chain.end.index == timeline.newest.index;
    case RecoveryTarget::Kind::kRevision:
      return target.revision <= chain.end.revision;
    case RecoveryTarget::Kind::kTime:
      return target.time <= chain.restores_until;
    case RecoveryTarget::Kind::kIndex:
      return target.index <= chain.end.index;
  }
  return false;
}

}  // namespace

bool RecoveryTarget::Passes(const Position& position) const {
  switch (kind) {
    case Kind::kNewest:
      return true;
    case Kind::kRevision:
      return position.revision < revision;
    case Kind::kTime:
      return position.time <= time;
    case Kind::kIndex:
      return position.index <= index;
  }
  return false;
}

std::string RecoveryTarget::ToString() const {
  switch (kind) {
    case Kind::kNewest:
      break;
    case Kind::kRevision:
      return absl::StrCat("revision ", revision);
    case Kind::kTime:
      return absl::StrCat("the state at ", TimeText(time));
    case Kind::kIndex:
      return absl::StrCat("log index ", index);
  }
  return "the newest state";
}

std::vector<const Chain*> ChainsTo(const Timeline& timeline, const RecoveryTarget& target) {
  std::vector<const Chain*> chains;
  for (const Chain& chain : timeline.chains) {
    if (target.Passes(chain.base.end) && Reaches(timeline, chain, target)) chains.push_back(&chain);
  }
  std::reverse(chains.begin(), chains.end());
  if (target.kind != RecoveryTarget::Kind::kRevision) return chains;
  // A base with this very revision may have later leases, users and compactions.
  for (const Chain& chain : timeline.chains) {
    if (chain.base.end.revision == target.revision) chains.push_back(&chain);
  }
  return chains;
}

bool MayLackWrites(const Timeline& timeline, const Position& end, const RecoveryTarget& target) {
  return target.kind == RecoveryTarget::Kind::kTime && end.index == timeline.newest.index &&
         std::ranges::all_of(timeline.generations, [&](const archive::Generation& one) {
           return one.LastSeenAt(end) < target.time;
         });
}

absl::Status Refusal(const Timeline& timeline, const RecoveryTarget& target) {
  const Position* before = nullptr;
  const Position* after = nullptr;
  for (const archive::Span& span : timeline.spans) {
    if (target.Passes(span.first)) {
      before = &span.last;
    } else if (after == nullptr) {
      after = &span.first;
    }
  }
  std::string cause = "the timeline has no base";
  if (before != nullptr || after != nullptr) {
    cause = before == nullptr ? "it is before the oldest base" : "the timeline ends before it";
  }
  if (before != nullptr && after == nullptr && target.kind == RecoveryTarget::Kind::kTime) {
    cause = absl::StrCat("the archive has heard nothing of the cluster since ",
                         TimeText(timeline.last_seen), ", so later writes may be missing. ",
                         "Without --time you get the newest state");
  }
  for (const archive::Gap& gap : timeline.gaps) {
    if (before != nullptr && gap.after.index == before->index) cause = GapText(timeline, gap);
  }
  return absl::OutOfRangeError(absl::StrCat(target.ToString(), " cannot be restored from timeline ",
                                            timeline.id.Name(), ": ", cause,
                                            NearestText(before, after)));
}

std::string NearestText(const Position* before, const Position* after) {
  if (before == nullptr && after == nullptr) return "";
  if (before == nullptr || after == nullptr) {
    return ". The nearest moment that can be restored is " +
           PositionText(before != nullptr ? *before : *after);
  }
  return absl::StrCat(". The nearest moments that can be restored are ", PositionText(*before),
                      " and ", PositionText(*after));
}

std::string GapText(const Timeline& timeline, const archive::Gap& gap) {
  if (gap.kind == archive::Gap::Kind::kExpired) {
    return absl::StrCat("the backups from ", PositionText(gap.after), " to ",
                        PositionText(gap.before), " have expired or were given up");
  }
  if (gap.kind == archive::Gap::Kind::kNotShipped) {
    return absl::StrCat("there is a gap from ", PositionText(gap.after), " to ",
                        PositionText(gap.before), ": those writes never reached the archive");
  }
  for (const archive::Generation& generation : timeline.generations) {
    if (generation.id.first_index > gap.before.index) break;
    for (const archive::File& log : generation.logs) {
      if (log.end.index <= gap.after.index) continue;
      return absl::StrCat("a log file is missing: the one with entry ", gap.after.index + 1,
                          ", behind revision ", gap.after.revision, " and before ", log.Name());
    }
  }
  return absl::StrCat("a log file is missing: the one with entry ", gap.after.index + 1,
                      ", behind revision ", gap.after.revision);
}

std::string TimeText(absl::Time time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", time, absl::UTCTimeZone());
}

std::string PositionText(const Position& position) {
  return absl::StrCat("revision ", position.revision, " (", TimeText(position.time), ")");
}

}  // namespace etcdd::replay
