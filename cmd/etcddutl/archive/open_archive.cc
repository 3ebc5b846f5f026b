#include "cmd/etcddutl/archive/open_archive.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/check_files.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

using archive::Timeline;
using replay::RecoveryTarget;
using replay::Timelines;

// RFC 3339, and what `date`, Python, Go and systemd print, if it names the zone as a number or UTC.
bool ParseTimeWithZone(const std::string& text, absl::Time* time) {
  for (const char* day : {"%Y-%m-%d%ET", "%Y-%m-%d ", "%a %Y-%m-%d "}) {
    for (const char* clock : {"%H:%M:%E*S", "%H:%M"}) {
      for (const char* zone : {"%Ez", " %Ez", " UTC", " GMT", " %Ez UTC"}) {
        if (absl::ParseTime(absl::StrCat(day, clock, zone), text, time, nullptr)) return true;
      }
    }
  }
  return absl::ParseTime("%a %b %e %H:%M:%S UTC %Y", text, time, nullptr) ||
         absl::ParseTime("@%s", text, time, nullptr);
}

absl::StatusOr<absl::Time> ParseTargetTime(const std::string& text, absl::Time now) {
  absl::Time time = absl::InfinitePast();
  if (const auto age = text.starts_with("-") ? ParseAge(text.substr(1)) : std::nullopt) {
    time = now - *age;
  } else if (!ParseTimeWithZone(text, &time)) {
    time = absl::InfinitePast();
  }
  if (time != absl::InfinitePast() && time != absl::InfiniteFuture()) return time;
  return absl::InvalidArgumentError(
      absl::StrCat("--time is \"", ForTerminal(text), "\", but must be a time with its zone, such ",
                   "as 2026-12-26T10:15:00Z, or a time ago, such as -10m, -1h30m or -2d"));
}

}  // namespace

std::optional<absl::Duration> ParseAge(const std::string& text) {
  const size_t unit = text.find_first_not_of("0123456789.");
  const bool has_days = unit != std::string::npos && text[unit] == 'd';
  const std::string rest = has_days ? text.substr(unit + 1) : text;
  absl::Duration days;
  absl::Duration age;
  if (has_days && !absl::ParseDuration(text.substr(0, unit) + "h", &days)) return std::nullopt;
  if (rest.find_first_of("+-") != std::string::npos) return std::nullopt;
  if (!(has_days && rest.empty()) && !absl::ParseDuration(rest, &age)) return std::nullopt;
  return 24 * days + age;
}

absl::StatusOr<OpenedArchive> OpenArchive(const ArchiveFlags& flags,
                                          const archive::ListingScope& scope) {
  OpenedArchive opened;
  ETCDD_ASSIGN_OR_RETURN(
      opened.store,
      objects::OpenObjectStore(flags.url, {.key_file = flags.key_file, .keeps_owner = true}));
  ETCDD_RETURN_IF_ERROR(opened.store->Check(objects::Access::kRead));
  ETCDD_ASSIGN_OR_RETURN(opened.catalog, replay::ReadSteadyCatalog(*opened.store, scope));
  const Timelines all = replay::TimelinesNamed(opened.catalog, "");
  opened.timelines = replay::TimelinesNamed(opened.catalog, flags.timeline);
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

absl::StatusOr<replay::RecoveryPlan> PlanRecovery(const OpenedArchive& opened,
                                                  const replay::RecoveryRequest& request) {
  auto chosen = replay::PlanRecovery(opened.catalog, request);
  if (!absl::IsFailedPrecondition(chosen.status())) return chosen;
  Timelines named = opened.timelines;
  std::erase_if(named, [&chosen](const Timeline* one) {
    return !absl::StrContains(chosen.status().message(), one->id.Name());
  });
  return absl::FailedPreconditionError(
      absl::StrCat(chosen.status().message(), ":", TimelineLines(*opened.store, named)));
}

std::string KeysText(objects::ObjectStore& store, const Timeline& timeline) {
  const std::vector<archive::File>& logs = timeline.generations.back().logs;
  if (logs.empty()) return "keys not recorded";
  const absl::StatusOr<archive::Tail> tail = archive::ReadTail(store, logs.back());
  if (!tail.ok()) return "keys not known: " + ForTerminal(std::string(tail.status().message()));
  if (!tail->keys.has_value()) return "keys not recorded";
  return absl::StrCat(*tail->keys, *tail->keys == 1 ? " key" : " keys");
}

std::string TimelineLines(objects::ObjectStore& store, const Timelines& timelines) {
  std::string text;
  for (const Timeline* one : timelines) {
    absl::StrAppend(&text, "\n  ", one->id.Name(), ": ", KeysText(store, *one), " at revision ",
                    one->newest.revision, "; written from ",
                    replay::TimeText(std::min(one->id.began, one->last_seen)), " to ",
                    replay::TimeText(one->last_seen));
  }
  return text;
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
