#include "server/backup/archive/catalog.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// Of files that end alike, the one with the most entries is the last.
bool EndsBefore(const File& a, const File& b) {
  return std::tie(a.end.index, b.previous_index, a.level, a.end.time, a.tag) <
         std::tie(b.end.index, a.previous_index, b.level, b.end.time, b.tag);
}

// A shipper continues at the end of a file, so the history is found from its end backwards: by a
// file that ends there with that digest, else by one that was merged across the place.
void ChooseLogs(Generation& generation) {
  const std::vector<File> all = std::exchange(generation.logs, {});
  const size_t none = all.size();
  std::vector<size_t> chosen;  // the newest first
  size_t left = all.size();    // files from here on end at or behind the place
  size_t widest = none;        // of those that end behind it, the one that begins first
  for (size_t next = none; left > 0 || next != none;) {
    if (next == none) next = left - 1;  // the newest file, or the one before a hole
    while (chosen.size() > 1 && chosen.back() < next) chosen.pop_back();
    chosen.push_back(next);
    const File& file = all[std::exchange(next, none)];
    for (; left > 0 && all[left - 1].end.index > file.previous_index; --left) {
      if (widest == none || all[left - 1].previous_index < all[widest].previous_index) {
        widest = left - 1;
      }
    }
    for (; left > 0 && all[left - 1].end.index == file.previous_index; --left) {
      if (next == none && all[left - 1].end.digest == file.previous_digest) next = left - 1;
    }
    if (next == none && all[widest].previous_index < file.previous_index) next = widest;
  }
  for (size_t i = 0; i < all.size(); ++i) {
    const bool is_chosen = !chosen.empty() && chosen.back() == i;
    (is_chosen ? generation.logs : generation.spare_logs).push_back(all[i]);
    if (is_chosen) chosen.pop_back();
  }
}

void Advance(Position& position, const Position& to) {
  if (to.index > position.index) {
    position.index = to.index;
    position.digest = to.digest;
  }
  position.revision = std::max(position.revision, to.revision);
  position.time = std::max(position.time, to.time);
}

Chain MakeChain(const Generation& generation, const File& base) {
  Chain chain{.base = base, .end = base.end, .proof = std::nullopt};
  for (const File& log : generation.logs) {
    if (log.end.index <= chain.end.index) continue;
    if (log.previous_index > chain.end.index) break;
    if (log.previous_index == chain.end.index && log.previous_digest != chain.end.digest) break;
    Advance(chain.end, log.end);
    chain.log_bytes += log.bytes;
  }
  for (const File& proof : generation.proofs) {
    if (proof.previous_index != base.end.index || proof.base_tag != base.tag) continue;
    if (!chain.proof.has_value() || chain.proof->proved < proof.proved) chain.proof = proof;
  }
  return chain;
}

void FindSpans(Timeline& timeline, const GenerationId& newest_generation) {
  const GenerationId* generation = nullptr;  // of the last span's end
  const auto add_gap = [&](const Position& before, const GenerationId& next) {
    timeline.gaps.push_back(
        {timeline.spans.back().last, before,
         next == *generation ? Gap::Kind::kFilesMissing : Gap::Kind::kNotShipped});
  };
  for (Chain& chain : timeline.chains) {
    chain.reaches_newest = chain.end.index == timeline.newest.index;
    if (timeline.spans.empty() || chain.base.end.index > timeline.spans.back().last.index) {
      if (!timeline.spans.empty()) add_gap(chain.base.end, chain.base.generation);
      timeline.spans.push_back({chain.base.end, chain.end});
    }
    Span& span = timeline.spans.back();
    if (chain.end.index >= span.last.index) generation = &chain.base.generation;
    Advance(span.last, chain.end);
    span.is_open = span.last.index == timeline.newest.index;
  }
  if (!timeline.spans.empty() && !timeline.spans.back().is_open) {
    add_gap(timeline.newest, newest_generation);
  }
}

Timeline MakeTimeline(std::map<std::string, Generation> generations) {
  Timeline timeline;
  GenerationId newest_generation;
  for (auto& [prefix, generation] : generations) {
    for (auto* files :
         {&generation.bases, &generation.logs, &generation.hashes, &generation.proofs}) {
      std::sort(files->begin(), files->end(), EndsBefore);
      for (const File& file : *files) {
        if (file.end.index >= timeline.newest.index) newest_generation = generation.id;
        Advance(timeline.newest, file.end);
        ++timeline.files;
        timeline.stored_bytes += file.stored_bytes;
      }
    }
    ChooseLogs(generation);
    for (const File& base : generation.bases)
      timeline.chains.push_back(MakeChain(generation, base));
    for (const File& proof : generation.proofs) {
      std::optional<File>& last = timeline.last_proof;
      if (!last.has_value() || last->proved < proof.proved) last = proof;
    }
    timeline.generations.push_back(std::move(generation));
  }
  timeline.id = timeline.generations.front().id.timeline;
  timeline.cause = timeline.generations.front().id.cause;
  std::stable_sort(
      timeline.chains.begin(), timeline.chains.end(),
      [](const Chain& a, const Chain& b) { return a.base.end.index < b.base.end.index; });
  FindSpans(timeline, newest_generation);
  return timeline;
}

// A timeline that began behind a gap follows the last one that its cluster had by then.
void AddGapsBetween(std::vector<Timeline>& timelines) {
  for (Timeline& timeline : timelines) {
    if (timeline.cause != Cause::kGap || timeline.spans.empty()) continue;
    const Position& first = timeline.spans.front().first;
    Timeline* before = nullptr;
    for (Timeline& other : timelines) {
      if (other.id.cluster_id == timeline.id.cluster_id && other.id.began < timeline.id.began &&
          other.newest.index < first.index && other.newest.time <= first.time) {
        before = &other;
      }
    }
    if (before == nullptr) continue;
    timeline.gaps.insert(timeline.gaps.begin(), {before->newest, first, Gap::Kind::kNotShipped});
    // Its cluster went on, so a later moment is not its last state.
    for (Span& span : before->spans) span.is_open = false;
    for (Chain& chain : before->chains) chain.reaches_newest = false;
  }
}

}  // namespace

const Generation& Timeline::GenerationOf(const File& file) const {
  const auto found = std::find_if(generations.begin(), generations.end(),
                                  [&](const Generation& one) { return one.id == file.generation; });
  ETCDD_CHECK(found != generations.end());
  return *found;
}

std::vector<File> Timeline::HashesOf(const Chain& chain) const {
  std::vector<File> hashes;
  for (const File& hash : GenerationOf(chain.base).hashes) {
    if (hash.end.index < chain.base.end.index || hash.end.index > chain.end.index) continue;
    hashes.push_back(hash);
  }
  return hashes;
}

Catalog MakeCatalog(const std::vector<objects::ObjectInfo>& listing) {
  Catalog catalog;
  std::map<std::string, std::map<std::string, Generation>> folders;
  for (const objects::ObjectInfo& object : listing) {
    std::optional<File> file = ParseName(object.name);
    if (!file.has_value()) {
      catalog.foreign.push_back(object);
      continue;
    }
    file->stored_bytes = object.size;
    const size_t slash = object.name.find('/');
    Generation& generation = folders[object.name.substr(0, slash)]
                                    [object.name.substr(0, object.name.find('/', slash + 1))];
    generation.id = file->generation;
    std::vector<File>* const by_kind[] = {&generation.bases, &generation.logs, &generation.hashes,
                                          &generation.proofs};
    by_kind[static_cast<size_t>(file->kind)]->push_back(*file);
  }
  for (auto& [name, generations] : folders) {
    catalog.timelines.push_back(MakeTimeline(std::move(generations)));
  }
  std::stable_sort(
      catalog.timelines.begin(), catalog.timelines.end(),
      [](const Timeline& a, const Timeline& b) { return a.newest.time < b.newest.time; });
  AddGapsBetween(catalog.timelines);
  return catalog;
}

absl::StatusOr<Catalog> ReadCatalog(objects::ObjectStore& store, std::string_view prefix) {
  ETCDD_ASSIGN_OR_RETURN(const auto listing, store.List(prefix));
  return MakeCatalog(listing);
}

}  // namespace etcdd::archive
