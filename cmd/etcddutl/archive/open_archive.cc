#include "cmd/etcddutl/archive/open_archive.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/check_files.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

using archive::Timeline;
using replay::RecoveryTarget;
using Timelines = std::vector<const Timeline*>;

constexpr absl::Duration kClockSkewMax = absl::Minutes(1);

// "-10m", "-1d", "-1d12h"
bool ParseTimeAgo(const std::string& text, absl::Duration* offset) {
  if (!text.starts_with("-")) return false;
  const size_t unit = text.find_first_not_of("0123456789.", 1);
  if (unit == std::string::npos || text[unit] != 'd') return absl::ParseDuration(text, offset);
  const std::string rest = text.substr(unit + 1);
  absl::Duration hours;
  if (!absl::ParseDuration(text.substr(0, unit) + "h", &hours) ||
      !absl::ParseDuration(rest.empty() ? "0" : "-" + rest, offset)) {
    return false;
  }
  *offset += 24 * hours;
  return true;
}

absl::StatusOr<absl::Time> ParseTargetTime(const std::string& text, absl::Time now) {
  absl::Duration offset;
  absl::Time time = absl::InfinitePast();
  if (ParseTimeAgo(text, &offset)) {
    time = now + offset;
  } else if (!absl::ParseTime(absl::RFC3339_full, text, &time, nullptr)) {
    time = absl::InfinitePast();
  }
  if (time != absl::InfinitePast() && time != absl::InfiniteFuture()) return time;
  return absl::InvalidArgumentError(
      absl::StrCat("--time is \"", ForTerminal(text), "\", but must be a time with its zone, such ",
                   "as 2026-12-26T10:15:00Z, or a time ago, such as -10m, -1h30m or -2d"));
}

// Whether the moment is one of this timeline, be it in a gap.
bool MayBeMeant(const Timeline& timeline, const RecoveryTarget& target) {
  if (target.kind == RecoveryTarget::Kind::kNewest) return true;
  if (target.kind == RecoveryTarget::Kind::kTime && timeline.id.began <= target.time) return true;
  if (target.kind == RecoveryTarget::Kind::kRevision && !timeline.spans.empty() &&
      timeline.spans.front().first.revision <= target.revision &&
      target.revision <= timeline.newest.revision) {
    return true;
  }
  return !replay::ChainsTo(timeline, target).empty();
}

bool IsBranch(const Timeline& timeline) {
  return timeline.cause == archive::Cause::kFork || timeline.cause == archive::Cause::kForced;
}

// A copy of a directory keeps the cluster's id. Two members of one cluster may begin a timeline
// each, but then for one cause and at about one time.
bool AreOfTwoClusters(const Timeline& earlier, const Timeline& later) {
  if (earlier.id.cluster_id != later.id.cluster_id) return true;
  return IsBranch(later) && earlier.id.began < later.id.began &&
         (earlier.cause != later.cause || later.id.began - earlier.id.began > kClockSkewMax);
}

// The archive does not tell where a timeline has left an older one, so `later` may have had other
// data at this revision. A restore that raised the revision has skipped it.
bool MayHaveHadToo(const Timeline& later, const Timeline& earlier, int64_t revision) {
  const int64_t oldest = (later.spans.empty() ? later.newest : later.spans.front().first).revision;
  return AreOfTwoClusters(earlier, later) && revision <= later.newest.revision &&
         oldest - earlier.newest.revision <= kRaiseStep;
}

absl::Status CheckNotAbandoned(const Timelines& timelines, const Timeline* chosen,
                               const RecoveryTarget& target) {
  if (target.kind != RecoveryTarget::Kind::kRevision) return absl::OkStatus();
  for (auto later = timelines.rbegin(); *later != chosen; ++later) {
    if (!MayHaveHadToo(**later, *chosen, target.revision)) continue;
    return absl::OutOfRangeError(absl::StrCat(
        replay::Refusal(**later, target).message(), ". An older timeline has that revision, ",
        "perhaps with other data; to take it, give --timeline ", chosen->id.Name()));
  }
  return absl::OkStatus();
}

// The name has the time of the member's clock, which may have been ahead.
absl::Time Began(const Timeline& timeline) {
  return std::min(timeline.id.began, timeline.newest.time);
}

// Whether the cluster has left `old` for `next`, because `old` ended in the future.
bool WasLeftFor(const Timeline& old, const Timeline& next, absl::Time now) {
  if (next.cause != archive::Cause::kClock || old.id.cluster_id != next.id.cluster_id ||
      old.newest.index >= next.newest.index) {
    return false;
  }
  // A copy that was started later may have lower indexes, too.
  if (old.id.began > next.id.began && IsBranch(old)) return false;
  // If the two went on side by side, either member's clock may be the wrong one.
  const std::vector<archive::File>& logs = next.generations.front().logs;
  return old.newest.time > now + kClockSkewMax ||
         (!logs.empty() && old.newest.index <= logs.front().end.index);
}

// By its times, a timeline that ended in the future would be newer than the one that followed it.
void EndBeforeSuccessors(std::vector<Timeline>& timelines, absl::Time now) {
  for (Timeline& old : timelines) {
    for (const Timeline& next : timelines) {
      if (!WasLeftFor(old, next, now)) continue;
      old.newest.time = std::min(old.newest.time, Began(next) - absl::Microseconds(1));
    }
  }
  std::stable_sort(timelines.begin(), timelines.end(), [](const Timeline& a, const Timeline& b) {
    return a.newest.time < b.newest.time;
  });
}

}  // namespace

absl::StatusOr<OpenedArchive> OpenArchive(const ArchiveFlags& flags) {
  OpenedArchive opened;
  ETCDD_ASSIGN_OR_RETURN(opened.store, objects::OpenObjectStore(flags.url, {flags.key_file}));
  ETCDD_RETURN_IF_ERROR(opened.store->Check(objects::Access::kRead));
  ETCDD_ASSIGN_OR_RETURN(opened.catalog, replay::ReadSteadyCatalog(*opened.store));
  EndBeforeSuccessors(opened.catalog.timelines, ThisMachine({}).clock->Wall());
  Timelines all;
  for (const Timeline& timeline : opened.catalog.timelines) {
    all.push_back(&timeline);
    if (timeline.id.Name().starts_with(flags.timeline)) opened.timelines.push_back(&timeline);
  }
  if (flags.timeline.empty() || opened.timelines.size() == 1) return opened;
  return absl::NotFoundError(absl::StrCat(
      "--timeline \"", ForTerminal(flags.timeline), "\" must name one timeline of ",
      opened.store->Description(), ", which has ", all.empty() ? "none" : TimelineNames(all)));
}

absl::Status CheckNotEmpty(const OpenedArchive& archive) {
  if (!archive.timelines.empty()) return absl::OkStatus();
  return absl::NotFoundError(
      absl::StrCat(archive.store->Description(),
                   " holds no archive. Give the URL of the members' --backup-url"));
}

std::string ForeignFilesText(const OpenedArchive& archive) {
  constexpr size_t kNamedMax = 5;
  const std::vector<objects::ObjectInfo>& files = archive.catalog.foreign;
  std::string text;
  for (size_t i = 0; i < std::min(files.size(), kNamedMax); ++i) {
    absl::StrAppend(&text, "foreign file, which is not used: ", ForTerminal(files[i].name), "\n");
  }
  if (files.size() > kNamedMax) {
    absl::StrAppend(&text, "and ", files.size() - kNamedMax, " more; -w json names all\n");
  }
  return text;
}

absl::StatusOr<RecoveryTarget> RecoveryTargetOf(const RecoveryTargetFlags& flags, absl::Time now) {
  if (flags.log_index.has_value()) return RecoveryTarget::OfIndex(*flags.log_index);
  if (flags.revision.has_value()) {
    if (*flags.revision < 1) return absl::InvalidArgumentError("--revision must be 1 or more");
    return RecoveryTarget::OfRevision(*flags.revision);
  }
  if (!flags.time.has_value()) return RecoveryTarget();
  ETCDD_ASSIGN_OR_RETURN(const absl::Time time, ParseTargetTime(*flags.time, now));
  return RecoveryTarget::OfTime(time);
}

absl::StatusOr<const Timeline*> ChooseTimeline(const Timelines& timelines,
                                               const RecoveryTarget& target, absl::Time now) {
  const Timeline& newest = *timelines.back();
  if (target.kind == RecoveryTarget::Kind::kTime &&
      target.time > std::max(now, newest.newest.time)) {
    return absl::OutOfRangeError(absl::StrCat(
        replay::TimeText(target.time), " is in the future",
        replay::NearestText(newest.spans.empty() ? nullptr : &newest.spans.back().last, nullptr)));
  }
  Timelines meant;
  absl::Time last_began = absl::InfinitePast();
  for (const Timeline* timeline : timelines) {
    if (!MayBeMeant(*timeline, target)) continue;
    meant.push_back(timeline);
    last_began = std::max(last_began, Began(*timeline));
  }
  std::erase_if(meant, [&](const Timeline* one) { return one->newest.time < last_began; });
  for (const Timeline* one : meant) {
    const auto is_rival = [&](const Timeline* other) { return AreOfTwoClusters(*one, *other); };
    if (std::none_of(meant.begin(), meant.end(), is_rival)) continue;
    return absl::FailedPreconditionError(
        absl::StrCat("several clusters have written to this archive at the same time. Choose with "
                     "--timeline among ",
                     TimelineNames(meant)));
  }
  for (auto one = meant.rbegin(); one != meant.rend(); ++one) {
    if (replay::ChainsTo(**one, target).empty()) continue;
    ETCDD_RETURN_IF_ERROR(CheckNotAbandoned(timelines, *one, target));
    return *one;
  }
  std::string text;
  for (const Timeline* one : meant.empty() ? timelines : meant) {
    absl::StrAppend(&text, text.empty() ? "" : ".\n", replay::Refusal(*one, target).message());
  }
  if (!meant.empty() && meant.size() < timelines.size()) {
    absl::StrAppend(&text, ". --timeline chooses among ", TimelineNames(timelines));
  }
  return absl::OutOfRangeError(text);
}

std::string TimelineNames(const Timelines& timelines) {
  return absl::StrJoin(timelines, ", ", [](std::string* out, const Timeline* timeline) {
    out->append(timeline->id.Name());
  });
}

absl::StatusOr<bool> IsJson(const std::string& form) {
  if (form == "simple" || form == "json") return form == "json";
  return absl::UnimplementedError(
      absl::StrCat(ForTerminal(form), " not supported as output format: use simple or json"));
}

std::string PositionJson(const archive::Position& position) {
  return absl::StrCat(R"({"revision":)", position.revision, R"(,"time":")",
                      replay::TimeText(position.time), R"(","logIndex":)", position.index, "}");
}

}  // namespace etcdd::utl
