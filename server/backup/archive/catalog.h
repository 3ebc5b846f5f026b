#pragma once

// What an archive holds, from one listing. It trusts the names; readers check the files.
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
#include "server/backup/archive/names.h"
#include "server/backup/archive/origin.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// An idle cluster writes a heartbeat this often; the first may take half as long again.
inline constexpr absl::Duration kHeartbeatInterval = absl::Minutes(1);
// So a time this soon after the end of a timeline may only lack its heartbeat.
inline constexpr absl::Duration kSilenceMax = absl::Minutes(2);
// Clocks that differ by less count as equal.
inline constexpr absl::Duration kClockSkewMax = absl::Seconds(1);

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
  std::vector<File> heartbeats;
  std::vector<File> clock_steps;
  // Log files that end before this index may be in the store and not in the lists (listing.h).
  // Chains count them as present.
  uint64_t listed_from = 0;

  // In an order of deletion that leaves no chain with a hole.
  std::array<const std::vector<File>*, 7> Lists() const {
    return {&bases, &proofs, &hashes, &spare_logs, &logs, &heartbeats, &clock_steps};
  }
  // The last time at which the cluster had nothing after `position`, as far as it is recorded.
  absl::Time LastSeenAt(const Position& position) const;
};

// A base, and all entries that follow it without a hole, also beyond later bases.
struct Chain {
  File base;
  Position end;               // `base.end` if no entry follows
  std::optional<File> proof;  // the newest one that began at this base
  uint64_t log_bytes = 0;     // unpacked, up to `end`; whole files count
  // Times up to this one restore as `end`: its heartbeat, and kSilenceMax more at the end of the
  // timeline. Without limit at the end of a timeline that only earlier releases have written.
  absl::Time restores_until;
};

// Every revision and every moment from `first` to `last` can be restored.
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
  };
  Kind kind = Kind::kNotShipped;
};

struct Timeline {
  TimelineId id;
  Cause cause = Cause::kFirst;  // of its oldest generation that is left
  // The first tells how it began. Empty: only earlier releases have written it.
  std::vector<Origin> origins;
  std::vector<Generation> generations;  // oldest first, and so are the next three
  std::vector<Chain> chains;
  std::vector<Span> spans;
  // Also the one before a timeline that began with a gap or by force, if the archive has its
  // parent.
  std::vector<Gap> gaps;
  Position newest;  // of any file; its revision is the highest that a name tells
  absl::Time last_seen = absl::UnixEpoch();  // the latest time of any file, heartbeats included
  // Of all generations, and the one to a child that began because of the clock.
  std::vector<File> clock_steps;
  std::optional<File> last_proof;
  std::vector<FaultRecord> faults;
  uint64_t files = 0;  // origin records included
  uint64_t stored_bytes = 0;
  bool has_unlisted_files = false;  // the two numbers above lack them
  uint64_t given_up_before = 0;     // the index of the last retention mark

  // Requires: `file` is of this timeline.
  const Generation& GenerationOf(const File& file) const;
  // The recorded hashes that a replay of `chain` passes, oldest first.
  std::vector<File> HashesOf(const Chain& chain) const;
  // 0: none is recorded.
  uint64_t BootstrapId() const;
  // Whether `child` took the place of this timeline: the cluster went on there, and not here.
  bool IsSupersededBy(const Origin& child) const;
};

struct Catalog {
  // The superseded ones first; then by the time of their newest position, the newest last.
  std::vector<Timeline> timelines;
  std::vector<Origin> origins;               // also of timelines that have no other file
  std::vector<objects::ObjectInfo> foreign;  // no archive has such names; nothing touches them

  const Timeline* Find(const TimelineId& id) const;  // may be null
  bool IsSuperseded(const Timeline& timeline) const;
};

Catalog MakeCatalog(const std::vector<objects::ObjectInfo>& listing,
                    const std::map<std::string, uint64_t>& listed_from = {});
// As if the files with these names were gone.
Catalog MakeCatalogWithout(Listing listing, const std::set<std::string>& damaged);
// Fails as the listing does.
absl::StatusOr<Catalog> ReadCatalog(objects::ObjectStore& store, const ListingScope& scope = {});

}  // namespace etcdd::archive
