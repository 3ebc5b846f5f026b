#include "server/backup/archive/expiry.h"

#include <algorithm>

#include "server/backup/archive/header.h"

namespace etcdd::archive {

const File* LastReplay(const Timeline& timeline) {
  for (auto chain = timeline.chains.rbegin(); chain != timeline.chains.rend(); ++chain) {
    const std::vector<File>& proofs = timeline.GenerationOf(chain->base).proofs;
    const auto found = std::find_if(proofs.rbegin(), proofs.rend(), [&](const File& proof) {
      return !proof.IsOnlyRead() && proof.previous_index == chain->base.end.index &&
             proof.base_tag == chain->base.tag;
    });
    if (found != proofs.rend()) return &*found;
  }
  return nullptr;
}

bool IsLastReplayedBase(const Timeline& timeline, const File& file) {
  if (file.kind != FileKind::kBase) return false;
  const File* const replay = LastReplay(timeline);
  return replay != nullptr && file.tag == replay->base_tag &&
         file.end.index == replay->previous_index;
}

std::vector<File> FilesBefore(const Timeline& timeline, const Chain& kept) {
  const File* const replay = LastReplay(timeline);
  const auto was_replayed = [replay](const File& file) {
    if (replay == nullptr || &file == replay) return replay != nullptr;
    const bool is_its_base = file.kind == FileKind::kBase && file.tag == replay->base_tag;
    return (is_its_base || file.kind == FileKind::kHash) &&
           file.end.index == replay->previous_index;
  };
  std::vector<File> files;
  for (size_t list = 0; list < Generation().Lists().size(); ++list) {
    for (const Generation& generation : timeline.generations) {
      for (const File& file : *generation.Lists()[list]) {
        // The log file that ends at the base stays: it may be the one that a shipper continues.
        const uint64_t index = file.kind == FileKind::kProof ? file.previous_index : file.end.index;
        // A clock step also concerns the entries after it that have its time.
        if (file.kind == FileKind::kClockStep && file.end.time >= kept.base.end.time) continue;
        if (index < kept.base.end.index && !was_replayed(file)) files.push_back(file);
      }
    }
  }
  return files;
}

std::vector<File> ReplacedHeartbeats(const Timeline& timeline) {
  std::vector<File> files;
  for (const Generation& generation : timeline.generations) {
    const std::vector<File>& all = generation.heartbeats;
    for (size_t i = 1; i < all.size(); ++i) {
      if (all[i - 1].IsRetentionMark()) continue;
      const Position& earlier = all[i - 1].end;
      if (earlier.index == all[i].end.index && earlier.digest == all[i].end.digest) {
        files.push_back(all[i - 1]);
      }
    }
  }
  return files;
}

std::vector<const Origin*> LineageOf(const Catalog& catalog, const Timeline& timeline) {
  std::vector<const Origin*> lineage;
  // Renamed records may form a circle, so the steps are counted.
  for (const Timeline* child = &timeline;
       child != nullptr && !child->origins.empty() && lineage.size() < catalog.timelines.size();) {
    const Origin& origin = child->origins.front();
    if (!origin.parent.has_value()) break;
    lineage.push_back(&origin);
    child = catalog.Find(*origin.parent);
  }
  return lineage;
}

std::vector<const Timeline*> SupersededAncestors(const Catalog& catalog, const Timeline& timeline) {
  std::vector<const Timeline*> found = {&timeline};
  for (size_t next = 0; next < found.size(); ++next) {
    for (const Origin& origin : found[next]->origins) {
      const Timeline* parent = origin.parent.has_value() ? catalog.Find(*origin.parent) : nullptr;
      if (parent == nullptr || !parent->IsSupersededBy(origin)) continue;
      if (std::ranges::find(found, parent) == found.end()) found.push_back(parent);
    }
  }
  return {found.rbegin(), found.rend() - 1};
}

absl::Time AgeCountsFrom(const Timeline& timeline, absl::Time named, absl::Time now) {
  if (timeline.origins.empty()) return named;
  const absl::Time parent_end = timeline.origins.front().parent_end_time;
  return parent_end <= now ? std::max(named, parent_end) : named;
}

std::vector<const Timeline*> ExpiredAncestors(const Catalog& catalog, const Timeline& timeline,
                                              absl::Duration age) {
  std::vector<const Timeline*> expired;
  // If one stays, so do its successors: they hold the link to it.
  for (const Timeline* ancestor : SupersededAncestors(catalog, timeline)) {
    const Origin* left = LeftBehindBy(catalog, *ancestor);
    if (left != nullptr && left->reason == Origin::Reason::kForced) break;
    if (RecordedRetention(*ancestor) > age) break;
    if (LastReplay(*ancestor) != nullptr && LastReplay(timeline) == nullptr) break;
    expired.push_back(ancestor);
    if (ancestor->has_unlisted_files) break;
  }
  return expired;
}

const Origin* LeftBehindBy(const Catalog& catalog, const Timeline& parent) {
  const Origin* found = nullptr;
  for (const Origin& child : catalog.origins) {
    if (!parent.IsSupersededBy(child) || child.branch_index >= parent.newest.index) continue;
    if (child.AcceptsLoss()) return nullptr;
    if (child.reason == Origin::Reason::kForced ||
        (child.reason == Origin::Reason::kRestore && found == nullptr)) {
      found = &child;
    }
  }
  return found;
}

std::vector<Origin> AcceptingOrigins(const Catalog& catalog, const Timeline& timeline) {
  std::vector<const Timeline*> history = SupersededAncestors(catalog, timeline);
  const std::vector<const Origin*> lineage = LineageOf(catalog, timeline);
  for (const Origin* origin : lineage) {
    const Timeline* const copy = catalog.Find(origin->timeline);
    if (origin->IsBesideParent() && copy != &timeline && std::ranges::count(history, copy) == 0) {
      history.push_back(copy);
    }
  }
  history.push_back(&timeline);
  std::vector<Origin> records;
  for (const Timeline* child : history) {
    if (child->origins.empty()) continue;
    Origin record = child->origins.front();
    const Timeline* parent = record.parent.has_value() ? catalog.Find(*record.parent) : nullptr;
    // The operator keeps this timeline, so it replaces its ancestors also where disks were moved or
    // rolled back.
    const bool is_kept_copy =
        record.IsBesideParent() && std::ranges::count(lineage, &child->origins.front()) > 0;
    if (child->cause == Cause::kForced || is_kept_copy) record.reason = Origin::Reason::kForced;
    if (parent == nullptr || record.IsBesideParent()) continue;
    if (catalog.IsSuperseded(*parent) && LeftBehindBy(catalog, *parent) == nullptr) continue;
    record.parent_end_index = parent->newest.index;
    record.parent_end_time = parent->last_seen;
    record.tag = 0;
    records.push_back(record);
  }
  return records;
}

absl::Status WriteRetentionMark(objects::ObjectStore& store, const Timeline& timeline,
                                const Chain& kept) {
  if (timeline.given_up_before >= kept.base.end.index) return absl::OkStatus();
  File mark;
  mark.kind = FileKind::kHeartbeat;
  mark.generation = kept.base.generation;
  mark.end = kept.base.end;
  return store.Put(mark.Name(), EncodeHeader(mark, {}));
}

absl::Duration RecordedRetention(const Timeline& timeline) {
  if (timeline.origins.empty()) return absl::InfiniteDuration();
  return std::ranges::max(timeline.origins, {}, &Origin::retention).retention;
}

std::vector<std::string> NamesOf(const Timeline& timeline) {
  std::vector<std::string> names;
  for (const FaultRecord& fault : timeline.faults) names.push_back(fault.Name());
  for (size_t list = 0; list < Generation().Lists().size(); ++list) {
    for (const Generation& generation : timeline.generations) {
      for (const File& file : *generation.Lists()[list]) names.push_back(file.Name());
    }
  }
  if (timeline.has_unlisted_files) return names;
  if (timeline.move.has_value()) names.push_back(timeline.move->Name());
  for (const Origin& origin : timeline.origins) names.push_back(origin.Name());
  return names;
}

}  // namespace etcdd::archive
