#pragma once

// An archive as the flags of a command name it.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/recovery_target.h"
#include "server/backup/replay/timeline_choice.h"

namespace etcdd::utl {

struct ArchiveFlags {
  std::string url;
  std::string key_file;
  std::string timeline;  // its name, or the beginning of it; empty: not chosen
};

struct OpenedArchive {
  std::unique_ptr<objects::ObjectStore> store;
  archive::Catalog catalog;
  // In the catalog's order: the one that --timeline names, or else all.
  std::vector<const archive::Timeline*> timelines;
};

// NotFound: --timeline names none. The result may have no timelines.
absl::StatusOr<OpenedArchive> OpenArchive(const ArchiveFlags& flags,
                                          const archive::ListingScope& scope = {
                                              .folder_names_max = 50'000});
// NotFound if it has none.
absl::Status CheckNotEmpty(const OpenedArchive& archive);
// Lines that name the first few foreign files, and count the others.
std::string ForeignFilesText(const OpenedArchive& archive);

// "10m", "1d", "1d12h"; nullopt for anything else, and for a negative time.
std::optional<absl::Duration> ParseAge(const std::string& text);

// At most one is set.
struct RecoveryTargetFlags {
  std::optional<int64_t> revision;
  std::optional<std::string> time;  // a time with its zone, or a negative duration from now
  std::optional<uint64_t> log_index;
};
absl::StatusOr<replay::RecoveryTarget> RecoveryTargetOf(const RecoveryTargetFlags& flags,
                                                        absl::Time now);

using replay::ChooseTimeline;
// As replay::PlanRecovery. If several timelines may be meant, the error has their TimelineLines.
absl::StatusOr<replay::RecoveryPlan> PlanRecovery(const OpenedArchive& opened,
                                                  const replay::RecoveryRequest& request);
// "12 keys", or why that is not known, such as a wrong key file. Reads one file.
std::string KeysText(objects::ObjectStore& store, const archive::Timeline& timeline);
// A new line for each, with its name, keys and times. Reads one file of each.
std::string TimelineLines(objects::ObjectStore& store, const replay::Timelines& timelines);

// "A, B"
std::string TimelineNames(const std::vector<const archive::Timeline*>& timelines);

// Whether `form` is "json". Unimplemented unless it is that or "simple".
absl::StatusOr<bool> IsJson(const std::string& form);
// {"revision":12,"time":"...","logIndex":17}
std::string PositionJson(const archive::Position& position);

}  // namespace etcdd::utl
