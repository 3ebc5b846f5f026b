#pragma once

// Checks, without restoring anything, that the cluster could be recovered after the loss of all
// members. It uses only what a new machine would have: --backup-url, the key file and
// --backup-restore-timeline. It passes if the recovery plan (recovery_plan.h) reaches this member's
// newest archived writes. It lists the archive and reads a few headers.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/recorded_faults.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// What the member knew before the dry run. The archive's listing is checked against it.
struct Expectation {
  Options options;
  absl::Time now;
  std::optional<Tail> tail;
  // The timeline in the data directory's record. Used if the member has no quorum to find `tail`.
  std::optional<TimelineId> recorded_timeline;
  uint64_t bootstrap_id = 0;  // likewise
  std::vector<Peer> peers;
  std::set<std::string> damaged;
  // Whether to use the archive's fault records, because no member reports its own checks.
  bool trusts_records = false;
  // If false, only the permission and the key are tested. An encrypted header costs a 64 KiB read.
  bool reads_headers = true;
};

// A timeline that a restore could take in place of the member's.
struct Rival {
  enum class Kind : uint8_t {
    kParent,     // this cluster was forced, restored or rolled back from it, and it went on
    kOriginal,   // this cluster has all its writes, in a moved, copied or renamed directory
    kEarlier,    // it was there before this cluster, so it may be the real backup
    kSuccessor,  // a failover has replaced this cluster with it
    kOther,      // of a test system, a clone or a failed attempt
  };

  std::string timeline;
  Kind kind = Kind::kOther;
  bool has_base = false;
  bool is_live = false;  // it was written a moment ago
};

// The first and the last time of a window that a restore is known to accept.
struct Period {
  absl::Time from;
  absl::Time to;
};

// The result of a dry run. A string that describes a problem is empty if there is none.
struct DryRun {
  std::optional<absl::Time> time;  // nothing: there was none yet
  std::optional<Span> window;      // set if it has passed
  std::optional<Period> period;    // of the window, unless clock steps leave it no such time
  Period rounded_period;           // `period` in whole seconds, where a restore accepts those
  std::string failure;
  std::optional<Rival> rival;  // if that is the failure
  std::string other_cluster;   // a cluster with the same past writes to the archive, too
  Placement placement = Placement::kApart;
  std::string write_refusal;  // the store denies this member's uploads

  std::string timeline;  // the member's; empty: it was not found
  // The timelines that have a log, if the member's is gone or is not the one that a restore takes.
  std::optional<std::set<std::string>> contenders;
  // A member has begun another timeline, because this one ends in the future by its clock.
  bool is_left_for_clock = false;
  std::optional<File> proof;  // the last restore test of a base that is still there
  // The last base backup that was replayed, in this timeline or one that it has replaced.
  std::optional<Position> replayed_base;
  Faults recorded;

  // As in replay::RecoveryPlan.
  std::string gap;
  std::string left_behind;
  std::vector<std::string> left_timelines;
  std::optional<int64_t> files_lost_before;  // a revision

  bool repeats_revisions = false;       // it uses revisions of the rival again
  std::set<std::string> restored_from;  // the ancestors that an operator has left by a restore
};

// Sets all but `time`, `placement` and `write_refusal`. Blocks; thread-safe.
DryRun MakeDryRun(objects::ObjectStore& store, Expectation expected);

}  // namespace etcdd::archive
