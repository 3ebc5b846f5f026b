#pragma once

// What an archive holds, from one listing. It trusts the names; readers check the files.
//
//   ETCDD_ASSIGN_OR_RETURN(const Catalog catalog, ReadCatalog(store));
//   const Timeline& timeline = catalog.timelines.back();
//   const Chain& chain = timeline.chains.back();
//   ...BaseReader::Open(store, chain.base), then ChainReader(&store, timeline, chain)...
//
// Values; free functions are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// The files of a generation, each list by `end.index`.
struct Generation {
  GenerationId id;
  std::vector<File> bases;
  // The fewest log files that hold the history which reaches furthest. They may overlap. Where one
  // begins behind the end of its predecessor, files are missing.
  std::vector<File> logs;
  // The other log files: they were merged, or a second shipper wrote them.
  std::vector<File> spare_logs;
  std::vector<File> hashes;
  std::vector<File> proofs;
};

// A base, and all entries that follow it without a hole, also beyond later bases.
struct Chain {
  File base;
  Position end;                 // `base.end` if no entry follows
  std::optional<File> proof;    // the newest one that began at this base
  uint64_t log_bytes = 0;       // unpacked, up to `end`; whole files count
  bool reaches_newest = false;  // the timeline has nothing behind `end`
};

// Every revision and every moment from `first` to `last` can be restored.
struct Span {
  Position first;
  Position last;
  // The timeline ends here. An idle cluster sends nothing, so a later moment restores as `last`.
  bool is_open = false;
};

// What lies between these two positions cannot be restored.
struct Gap {
  Position after;
  Position before;
  enum class Kind : uint8_t {
    kNotShipped,    // no member had the entries any more when the store could be reached
    kFilesMissing,  // they were in the archive
  };
  Kind kind = Kind::kNotShipped;
};

struct Timeline {
  TimelineId id;
  Cause cause = Cause::kFirst;          // of its oldest generation that is left
  std::vector<Generation> generations;  // oldest first, and so are the next three
  std::vector<Chain> chains;
  std::vector<Span> spans;
  // Also the one before a timeline that began with Cause::kGap, if the archive has its predecessor.
  std::vector<Gap> gaps;
  Position newest;  // of any file; its revision is the highest that a name tells
  std::optional<File> last_proof;
  uint64_t files = 0;
  uint64_t stored_bytes = 0;

  // Requires: `file` is of this timeline.
  const Generation& GenerationOf(const File& file) const;
  // The recorded hashes that a replay of `chain` passes, oldest first.
  std::vector<File> HashesOf(const Chain& chain) const;
};

struct Catalog {
  std::vector<Timeline> timelines;  // by the time of their newest position, the newest last
  std::vector<objects::ObjectInfo> foreign;  // no archive has such names; nothing touches them
};

Catalog MakeCatalog(const std::vector<objects::ObjectInfo>& listing);
// Of the names that begin with `prefix`. Fails as the listing does.
absl::StatusOr<Catalog> ReadCatalog(objects::ObjectStore& store, std::string_view prefix = "");

}  // namespace etcdd::archive
