#include "server/backup/replay/check_files.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/state_hash.h"
#include "server/backup/replay/base_load.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/replay/recovery_target.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

constexpr int kListingsMax = 3;

absl::Status CheckFile(objects::ObjectStore& store, const archive::File& file,
                       absl::FunctionRef<absl::Status(uint64_t more_bytes)> progress) {
  switch (file.kind) {
    case archive::FileKind::kBase:
      return ReadBase(store, file, [&](std::string_view piece) { return progress(piece.size()); });
    case archive::FileKind::kLog:
      ETCDD_RETURN_IF_ERROR(progress(file.bytes));
      return archive::ReadLog(store, file).status();
    case archive::FileKind::kHash:
      return archive::ReadHashFile(store, file).status();
    case archive::FileKind::kProof:
    case archive::FileKind::kHeartbeat:
    case archive::FileKind::kClockStep:
      return archive::OpenFile(store, file, 0).status();
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<absl::Status>> CheckFiles(const ReplayOptions& place,
                                                     const archive::Timeline& timeline) {
  std::vector<const archive::File*> files;
  uint64_t total = 0;
  for (const archive::Generation& one : timeline.generations) {
    for (const auto* list : one.Lists()) {
      for (const archive::File& file : *list) {
        files.push_back(&file);
        total += file.bytes;
      }
    }
  }
  uint64_t done = 0;
  const auto progress = [&](uint64_t more_bytes) {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(place.cancelled));
    done += more_bytes;
    return place.progress ? place.progress(done, total) : absl::OkStatus();
  };
  std::vector<absl::Status> damaged;
  for (const archive::File* file : files) {
    absl::Status status = CheckFile(*place.store, *file, progress);
    if (status.ok() && file->kind == archive::FileKind::kBase &&
        file->end.index >= timeline.given_up_before) {
      status = archive::ReadUnlistedLog(*place.store, timeline, *file,
                                        [&](uint64_t) { return progress(0); });
    }
    if (objects::IsInaccessible(status) && file->end.index < timeline.given_up_before) continue;
    if (status.ok() || absl::IsNotFound(status)) continue;
    if (!absl::IsDataLoss(status)) return status;
    damaged.push_back(std::move(status));
  }
  return damaged;
}

std::vector<absl::Status> FindMissingFiles(const archive::Timeline& timeline) {
  std::vector<absl::Status> missing;
  for (const archive::Gap& gap : timeline.gaps) {
    if (gap.kind == archive::Gap::Kind::kFilesMissing) {
      missing.push_back(absl::DataLossError(GapText(timeline, gap)));
    }
  }
  // Retention deletes the oldest bases, and never the one that was proved last.
  const auto is_proved = [&](const archive::Chain& chain) {
    return chain.proof == timeline.last_proof;
  };
  if (timeline.last_proof.has_value() &&
      std::none_of(timeline.chains.begin(), timeline.chains.end(), is_proved)) {
    missing.push_back(absl::DataLossError(
        absl::StrCat("a base is missing: the one at entry ", timeline.last_proof->previous_index,
                     ", which ", timeline.last_proof->Name(), " has proved")));
  }
  return missing;
}

absl::StatusOr<archive::Catalog> ReadSteadyCatalog(objects::ObjectStore& store,
                                                   const archive::ListingScope& scope,
                                                   const std::set<std::string>& damaged) {
  for (int listings = 1;; ++listings) {
    ETCDD_ASSIGN_OR_RETURN(archive::Listing listing, archive::ListArchive(store, scope));
    archive::Catalog catalog = archive::MakeCatalogWithout(std::move(listing), damaged);
    const bool is_whole =
        std::all_of(catalog.timelines.begin(), catalog.timelines.end(),
                    [](const archive::Timeline& one) { return FindMissingFiles(one).empty(); });
    if (is_whole || listings == kListingsMax) return catalog;
  }
}

}  // namespace etcdd::replay
