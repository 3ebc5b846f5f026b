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
  Chain chain;
  chain.base = base;
  chain.end = base.end;
  for (const File& log : generation.logs) {
    if (log.end.index <= chain.end.index) continue;
    if (log.previous_index > chain.end.index && log.previous_index >= generation.listed_from) break;
    if (log.previous_index == chain.end.index && log.previous_digest != chain.end.digest) break;
    Advance(chain.end, log.end);
    chain.log_bytes += log.bytes;
  }
  chain.restores_until = generation.LastSeenAt(chain.end);
  for (const File& proof : generation.proofs) {
    if (proof.previous_index != base.end.index || proof.base_tag != base.tag) continue;
    if (!chain.proof.has_value() || chain.proof->proved < proof.proved) chain.proof = proof;
  }
  return chain;
}

void FindSpans(Timeline& timeline, const GenerationId& newest_generation) {
  const GenerationId* generation = nullptr;  // of the last span's end
  const auto add_gap = [&](const Position& before, const GenerationId& next) {
    Gap::Kind kind = next == *generation ? Gap::Kind::kFilesMissing : Gap::Kind::kNotShipped;
    if (before.index <= timeline.given_up_before) kind = Gap::Kind::kExpired;
    timeline.gaps.push_back({timeline.spans.back().last, before, kind});
  };
  for (Chain& chain : timeline.chains) {
    if (chain.end.index == timeline.newest.index) {
      chain.restores_until += timeline.origins.empty() ? absl::InfiniteDuration() : kSilenceMax;
    }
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

// In the order of FileKind.
std::array<std::vector<File>*, 6> ListsByKind(Generation& one) {
  return {&one.bases, &one.logs, &one.hashes, &one.proofs, &one.heartbeats, &one.clock_steps};
}

Timeline MakeTimeline(std::map<std::string, Generation> generations,
                      const std::vector<Origin>& origins) {
  Timeline timeline;
  timeline.id = generations.begin()->second.id.timeline;
  timeline.cause = generations.begin()->second.id.cause;
  for (const Origin& origin : origins) {
    if (origin.timeline != timeline.id) continue;
    const bool tells_beginning = origin.reason != Origin::Reason::kMerge;
    timeline.origins.insert(tells_beginning ? timeline.origins.begin() : timeline.origins.end(),
                            origin);
  }
  timeline.files = timeline.origins.size();
  GenerationId newest_generation;
  for (auto& [prefix, generation] : generations) {
    for (std::vector<File>* files : ListsByKind(generation)) {
      std::sort(files->begin(), files->end(), EndsBefore);
      for (const File& file : *files) {
        ++timeline.files;
        timeline.stored_bytes += file.stored_bytes;
        timeline.last_seen = std::max(timeline.last_seen, file.end.time);
        if (file.IsRetentionMark()) {
          timeline.given_up_before = std::max(timeline.given_up_before, file.end.index);
        }
        if (file.kind == FileKind::kClockStep) {
          timeline.clock_steps.push_back(file);  // it is written before its entries
          continue;
        }
        if (file.end.index >= timeline.newest.index) newest_generation = generation.id;
        Position end = file.end;
        if (file.kind == FileKind::kHeartbeat) end.time = absl::UnixEpoch();
        Advance(timeline.newest, end);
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
  std::stable_sort(
      timeline.chains.begin(), timeline.chains.end(),
      [](const Chain& a, const Chain& b) { return a.base.end.index < b.base.end.index; });
  FindSpans(timeline, newest_generation);
  return timeline;
}

// Whether the cluster had writes after the end of `parent` that `first`, its next base, includes.
bool HasWritesBetween(const Timeline& parent, const Origin& origin, bool is_forced,
                      const Position& first) {
  if (!is_forced) return first.index > parent.newest.index;
  return !origin.SkipsRevisions() && first.revision > parent.newest.revision;
}

// What the beginning of `child` says about the end of its parent.
void Relate(Timeline& parent, Timeline& child, const Origin& origin) {
  if (origin.parent != parent.id) return;
  // The parent's uploader notices the child only later, so a parent that went on has the clock step
  // too. But a clock that contradicts the whole parent says nothing about single entries of it.
  if (origin.reason == Origin::Reason::kClock && parent.id.began < child.id.began) {
    File& step = parent.clock_steps.emplace_back();
    step.kind = FileKind::kClockStep;
    step.end = parent.newest;
    // It is a step back, also if only a heartbeat had the wrong time.
    step.end.time = std::max({step.end.time, origin.parent_end_time, child.id.began});
    step.stepped_to = child.id.began;
  }
  // A forced member may have had writes that never reached the parent, also if it was moved.
  const bool is_forced =
      child.cause == Cause::kForced && parent.last_seen <= origin.parent_end_time;
  if (!is_forced && !parent.IsSupersededBy(origin)) return;
  if (!is_forced && origin.reason != Origin::Reason::kGap) return;
  if (!child.spans.empty() &&
      HasWritesBetween(parent, origin, is_forced, child.spans.front().first)) {
    child.gaps.insert(child.gaps.begin(),
                      {parent.newest, child.spans.front().first, Gap::Kind::kNotShipped});
  }
  for (Span& span : parent.spans) span.is_open = false;
  for (Chain& chain : parent.chains) {
    chain.restores_until = parent.GenerationOf(chain.base).LastSeenAt(chain.end);
  }
}

}  // namespace

absl::Time Generation::LastSeenAt(const Position& position) const {
  absl::Time time = position.time;
  auto one = std::partition_point(heartbeats.begin(), heartbeats.end(), [&](const File& file) {
    return file.end.index < position.index;
  });
  for (; one != heartbeats.end() && one->end.index == position.index; ++one) {
    if (one->end.digest == position.digest) time = std::max(time, one->end.time);
  }
  return time;
}

const Generation& Timeline::GenerationOf(const File& file) const {
  const auto found = std::ranges::find(generations, file.generation, &Generation::id);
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

uint64_t Timeline::BootstrapId() const {
  const auto known = std::find_if(origins.begin(), origins.end(),
                                  [](const Origin& one) { return one.bootstrap_id != 0; });
  return known == origins.end() ? 0 : known->bootstrap_id;
}

bool Timeline::IsSupersededBy(const Origin& child) const {
  return child.parent == id && !child.IsBesideParent() && newest.index <= child.parent_end_index &&
         last_seen <= child.parent_end_time;
}

const Timeline* Catalog::Find(const TimelineId& id) const {
  const auto found = std::ranges::find(timelines, id, &Timeline::id);
  return found == timelines.end() ? nullptr : &*found;
}

bool Catalog::IsSuperseded(const Timeline& timeline) const {
  return std::any_of(origins.begin(), origins.end(), [&](const Origin& child) {
    return timeline.IsSupersededBy(child) && Find(child.timeline) != nullptr;
  });
}

Catalog MakeCatalog(const std::vector<objects::ObjectInfo>& listing,
                    const std::map<std::string, uint64_t>& listed_from) {
  Catalog catalog;
  std::map<std::string, std::map<std::string, Generation>> folders;
  std::map<std::string, std::vector<FaultRecord>> faults;  // by timeline
  std::map<std::string, std::optional<MoveRecord>> moves;  // likewise
  for (const objects::ObjectInfo& object : listing) {
    std::optional<File> file = ParseName(object.name);
    if (!file.has_value()) {
      if (const std::optional<Origin> origin = ParseOriginName(object.name)) {
        catalog.origins.push_back(*origin);
      } else if (const std::optional<FaultRecord> fault = ParseFaultName(object.name)) {
        faults[fault->file.generation.timeline.Name()].push_back(*fault);
      } else if (const std::optional<MoveRecord> move = ParseMoveName(object.name)) {
        moves[move->timeline.Name()] = move;
      } else {
        catalog.foreign.push_back(object);
      }
      continue;
    }
    file->stored_bytes = object.size;
    const size_t slash = object.name.find('/');
    Generation& generation = folders[object.name.substr(0, slash)]
                                    [object.name.substr(0, object.name.find('/', slash + 1))];
    generation.id = file->generation;
    ListsByKind(generation)[static_cast<size_t>(file->kind)]->push_back(*file);
  }
  std::vector<Timeline>& timelines = catalog.timelines;
  for (auto& [name, generations] : folders) {
    for (auto& [prefix, generation] : generations) {
      const auto log = listed_from.find(LogPrefix(generation.id));
      if (log != listed_from.end()) generation.listed_from = log->second;
    }
    timelines.push_back(MakeTimeline(std::move(generations), catalog.origins));
    timelines.back().faults = std::move(faults[name]);
    timelines.back().move = std::move(moves[name]);
    timelines.back().files += timelines.back().move.has_value() ? 1 : 0;
    const auto large = listed_from.lower_bound(name);
    timelines.back().has_unlisted_files =
        large != listed_from.end() && large->first.starts_with(name);
  }
  for (Timeline& child : timelines) {
    if (child.origins.empty()) continue;
    for (Timeline& parent : timelines) Relate(parent, child, child.origins.front());
  }
  std::map<std::string, std::pair<bool, absl::Time>> order;
  for (const Timeline& one : timelines) {
    order[one.id.Name()] = {!catalog.IsSuperseded(one), one.newest.time};
  }
  std::stable_sort(timelines.begin(), timelines.end(), [&](const Timeline& a, const Timeline& b) {
    return order[a.id.Name()] < order[b.id.Name()];
  });
  return catalog;
}

Catalog MakeCatalogWithout(Listing listing, const std::set<std::string>& damaged) {
  std::erase_if(listing.names, [&](const auto& one) { return damaged.contains(one.name); });
  // A base also stands for the unlisted log after it, which the earlier bases need too.
  for (const std::string& name : damaged) {
    const File file = ParseName(name).value_or(File());
    const auto log = listing.listed_from.find(LogPrefix(file.generation));
    if (log == listing.listed_from.end() || file.end.index >= log->second) continue;
    const std::string bases = file.generation.Prefix() + "base/";
    std::erase_if(listing.names, [&](const objects::ObjectInfo& one) {
      return file.kind == FileKind::kBase && one.name.starts_with(bases) && one.name < name;
    });
  }
  return MakeCatalog(listing.names, listing.listed_from);
}

absl::StatusOr<Catalog> ReadCatalog(objects::ObjectStore& store, const ListingScope& scope) {
  ETCDD_ASSIGN_OR_RETURN(const Listing listing, ListArchive(store, scope));
  return MakeCatalog(listing.names, listing.listed_from);
}

}  // namespace etcdd::archive
