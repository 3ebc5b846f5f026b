#include "server/backup/archive/expiry.h"

#include <algorithm>

namespace etcdd::archive {

std::vector<File> FilesBefore(const Timeline& timeline, const Chain& kept) {
  std::vector<File> files;
  for (size_t list = 0; list < Generation().Lists().size(); ++list) {
    for (const Generation& generation : timeline.generations) {
      for (const File& file : *generation.Lists()[list]) {
        // The log file that ends at the base stays: it may be the one that a shipper continues.
        const uint64_t index = file.kind == FileKind::kProof ? file.previous_index : file.end.index;
        // A clock step also concerns the entries after it that have its time.
        if (file.kind == FileKind::kClockStep && file.end.time >= kept.base.end.time) continue;
        if (index < kept.base.end.index) files.push_back(file);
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
      const Position& earlier = all[i - 1].end;
      if (earlier.index == all[i].end.index && earlier.digest == all[i].end.digest) {
        files.push_back(all[i - 1]);
      }
    }
  }
  return files;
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

absl::Duration RecordedRetention(const Timeline& timeline) {
  if (timeline.origins.empty()) return absl::InfiniteDuration();
  return std::ranges::max(timeline.origins, {}, &Origin::retention).retention;
}

std::vector<std::string> NamesOf(const Timeline& timeline) {
  std::vector<std::string> names;
  for (size_t list = 0; list < Generation().Lists().size(); ++list) {
    for (const Generation& generation : timeline.generations) {
      for (const File& file : *generation.Lists()[list]) names.push_back(file.Name());
    }
  }
  for (const Origin& origin : timeline.origins) names.push_back(origin.Name());
  return names;
}

}  // namespace etcdd::archive
