#pragma once

// Builds the catalog of an archive from one listing: its timelines, backup chains, restorable
// ranges and gaps. It opens no file, so corruption shows only when a file is read.
//
//   ETCDD_ASSIGN_OR_RETURN(const Catalog catalog, ReadCatalog(store));
//   const Timeline& timeline = catalog.timelines.back();
//   const Chain& chain = timeline.chains.back();
//   ...ReadBasePieces(store, chain.base, take), then ChainReader(&store, timeline, chain)...
//
// Values; free functions are thread-safe.

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/archive/fault_record.h"
#include "server/backup/archive/listing.h"
#include "server/backup/archive/move_record.h"
#include "server/backup/archive/names.h"
#include "server/backup/archive/origin.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// An idle cluster writes a heartbeat this often; the first may take half as long again.
inline constexpr absl::Duration kHeartbeatInterval = absl::Minutes(1);
// A target time up to this long after a timeline's end is accepted, because the next heartbeat may
// not have been due yet.
inline constexpr absl::Duration kSilenceMax = absl::Minutes(2);
// Clocks that differ by less count as equal.
inline constexpr absl::Duration kClockSkewMax = absl::Seconds(1);

// The files of a generation, each list by `end.index`.
struct Generation {
  GenerationId id;
  std::vector<File> bases;
  // The fewest log files that cover the longest history. They may overlap. If one begins after the
  // end of the previous one, files are missing.
  std::vector<File> logs;
  // Redundant log files: they were merged, or a second member uploaded the same entries.
  std::vector<File> spare_logs;
  std::vector<File> hashes;
  std::vector<File> proofs;
  std::vector<File> heartbeats;
  std::vector<File> clock_steps;
  // Log files that end before this index may be in the store and not in the lists (listing.h).
  // Chains count them as present.
  uint64_t listed_from = 0;

  // All lists of files. Deleting them in this order never leaves a hole in a chain.
  std::array<const std::vector<File>*, 7> Lists() const {
    return {&bases, &proofs, &hashes, &spare_logs, &logs, &heartbeats, &clock_steps};
  }
  // The last time at which `position` is known to have been the cluster's newest entry.
  absl::Time LastSeenAt(const Position& position) const;
};

// A backup chain: a base backup and all entries that follow it without a hole. It does not end at
// the next base backup.
struct Chain {
  File base;
  Position end;               // `base.end` if no entry follows
  std::optional<File> proof;  // the newest one that began at this base
  uint64_t log_bytes = 0;     // unpacked, up to `end`; whole files count
  // The latest target time that restores to `end`: the time of its last heartbeat, plus kSilenceMax
  // at the end of the timeline. Infinite at the end of a timeline without origin records.
  absl::Time restores_until;
};

// A range in which every state, from `first` to `last`, can be restored.
struct Span {
  Position first;
  Position last;
  bool is_open = false;  // the cluster's next entries, if any, are not in the archive
};

// What lies between these two positions cannot be restored.
struct Gap {
  Position after;
  Position before;
  enum class Kind : uint8_t {
    kNotShipped,    // no member had the entries any more when the store could be reached
    kFilesMissing,  // they were in the archive
    kExpired,       // they were deleted on purpose, and an earlier base backup has stayed
  };
  Kind kind = Kind::kNotShipped;
};

struct Timeline {
  TimelineId id;
  Cause cause = Cause::kFirst;  // of its oldest generation that is left
  // The first record says how the timeline began. Empty if only releases without origin records
  // have written it.
  std::vector<Origin> origins;
  std::vector<Generation> generations;  // oldest first, and so are the next three
  std::vector<Chain> chains;
  std::vector<Span> spans;
  // Includes the gap between the parent and this timeline, if this one began after missing entries
  // or with --force-new-cluster, and the parent is still in the archive.
  std::vector<Gap> gaps;
  Position newest;  // of any file; its revision is the highest that a name tells
  absl::Time last_seen = absl::UnixEpoch();  // the latest time of any file, heartbeats included
  // The clock steps of all generations, and any step that made the cluster begin a child timeline.
  std::vector<File> clock_steps;
  std::optional<File> last_proof;
  std::vector<FaultRecord> faults;
  std::optional<MoveRecord> move;
  uint64_t files = 0;  // origin records included
  uint64_t stored_bytes = 0;
  bool has_unlisted_files = false;  // the two numbers above lack them
  uint64_t given_up_before = 0;     // the index of the last retention mark

  // Requires: `file` is of this timeline.
  const Generation& GenerationOf(const File& file) const;
  // The recorded hashes that a replay of `chain` passes, oldest first.
  std::vector<File> HashesOf(const Chain& chain) const;
  // The cluster's bootstrap id from the origin records, or 0 if they have none.
  uint64_t BootstrapId() const;
  // Whether `child` took the place of this timeline: the cluster went on there, and not here.
  bool IsSupersededBy(const Origin& child) const;
};

struct Catalog {
  // The superseded ones first; then by the time of their newest position, the newest last.
  std::vector<Timeline> timelines;
  std::vector<Origin> origins;               // also of timelines that have no other file
  std::vector<objects::ObjectInfo> foreign;  // objects that are not etcdd's; never touched

  const Timeline* Find(const TimelineId& id) const;  // may be null
  bool IsSuperseded(const Timeline& timeline) const;
};

Catalog MakeCatalog(const std::vector<objects::ObjectInfo>& listing,
                    const std::map<std::string, uint64_t>& listed_from = {});
// Builds the catalog as if the files named in `damaged` did not exist.
Catalog MakeCatalogWithout(Listing listing, const std::set<std::string>& damaged);
// Lists the archive and builds its catalog. Errors are the object store's.
absl::StatusOr<Catalog> ReadCatalog(objects::ObjectStore& store, const ListingScope& scope = {});

}  // namespace etcdd::archive
