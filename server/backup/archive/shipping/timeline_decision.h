#pragma once

// Decides which timeline a member continues, or how it begins a new one. ResumePointFinder collects
// the evidence.
//
// Pure functions.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/archive/log_file.h"
#include "server/datadir/failover_record.h"

namespace etcdd::archive {

// The newest log file of a timeline with the member's cluster id.
struct Candidate {
  // Whether the member's log has the same entries. kUnknown: they could not be compared.
  enum class Finding : uint8_t { kOwn, kOther, kUnknown };

  Tail tail;
  bool by_other = false;  // another member has uploaded it
  absl::Status damage;    // DataLoss, or OK
  Finding finding = Finding::kUnknown;
};

// What the member's data directory says about its history.
struct Ancestry {
  std::optional<LocalRecord> record;
  bool is_copy = false;    // the record was written in another directory
  bool is_forced = false;  // --force-new-cluster
  // The last log index at startup. A copied or forced member shares the entries up to here with
  // another cluster, so it may continue only a timeline that has one of its own later requests.
  uint64_t start_index = 0;
  // The applied index when the member became ready. If it was lagging, it also shares entries after
  // `start_index` with the other cluster.
  uint64_t ready_index = 0;
  // With --force-new-cluster, the revision at `start_index`; 0 until that entry is applied.
  int64_t forced_revision = 0;
};

struct Evidence {
  Catalog catalog;                    // its timelines need no generations and chains
  std::vector<Candidate> candidates;  // the newest first
  Ancestry ancestry;
  std::optional<server::FailoverRecord> failover;  // the directory's last one
  uint64_t bootstrap_id = 0;                       // 0: the member has none
  bool has_failed_over = false;                    // its history began so, or by forcing
  bool awaits_bootstrap_id = false;
  uint64_t index = 0;  // applied
  int64_t revision = 0;
  absl::Time now;
  absl::Duration retention;
  uint32_t url_hash = 0;
  bool is_encrypted = false;
};

struct ResumePoint {
  // The end of this member's history in the archive; nullopt if it was not found.
  std::optional<Tail> tail;
  bool by_other = false;
  // Records that the timeline lacks. Their `timeline`, `retention` and `tag` are not set.
  std::vector<Origin> origins;

  // Without a tail, these describe the generation to start.
  Cause cause = Cause::kFirst;
  std::optional<Tail> before_gap;  // the end of its timeline; nullopt: a new timeline
  std::string reason;              // for the server log
  bool awaits_bootstrap_id = false;
  bool others_may_continue = false;  // another member may have what this one lacks for it
  bool is_loss = false;              // the cluster's writes before it cannot all be restored
};

// DataLoss: a timeline that may be the member's cannot be read. FailedPrecondition: the member has
// no key, and its record says that this archive is encrypted.
absl::StatusOr<ResumePoint> DecideResumePoint(const Evidence& evidence);

}  // namespace etcdd::archive
