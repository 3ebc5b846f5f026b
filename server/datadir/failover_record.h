#pragma once

// Reads and writes member/snap/etcdd.failover, which records the progress of a failover. With it, a
// failover that a crash interrupts is either completed by the next start, or has no effect.
//
// The record is written first, and has no effect yet. Then one atomic append to the WAL removes all
// other members. From then on the record counts: no server starts until all that it asks for is
// done. Releases before 1.2 ignore the file.
//
// Blocks. Requires: this process has locked the directory.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/datadir/member_log.h"

namespace etcdd::server {

struct FailoverRecord {
  // These numbers are written to the file, so they must not change.
  enum class Stage : uint8_t {
    kPrepared = 0,  // the revision bump and the new bootstrap id may be missing
    kWritten = 1,   // the files are complete, and no server has run on them
    kGivenUp = 2,   // another cluster was there first, so these files must not serve
    kClaimed = 3,   // the failover is complete, and the member may serve
  };

  Stage stage = Stage::kPrepared;
  uint64_t bump_revisions = 0;  // from `last_revision` to the new one; only grows
  bool asks_peers = false;      // false: etcd's --force-new-cluster, which asks nobody

  // The member and its former cluster, as its files had them.
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  uint64_t bootstrap_id = 0;  // 0: not known
  PeerUrls others;
  std::set<uint64_t> removed_ids;
  uint64_t raft_term = 0;  // or a higher one that a peer or the archive has shown
  uint64_t log_term = 0;   // of the last entry
  uint64_t log_index = 0;

  int64_t last_revision = 0;      // before the bump; 0: the WAL is not applied yet
  int64_t archived_revision = 0;  // the archive's newest; 0: not known

  uint64_t last_removal_index = 0;  // as in LogFacts, before the failover
  uint64_t bump_step = 0;           // the bump that was asked for
  int64_t highest_revision = 0;     // that any source has shown, of any history
  // What the plan has seen, and so what the operator has accepted to lose: the newest entry of the
  // former cluster, and how many entries the archive had of other histories.
  uint64_t seen_term = 0;
  uint64_t seen_index = 0;
  uint64_t seen_other_entries = 0;
  bool accepts_later_writes = false;  // also those that reach the archive after the plan
  int64_t written_at_seconds = 0;     // Unix time; 0: 1.2.0 has written the record
  bool has_heard_all = false;         // every other member has told the plan its revision

  // Whether `log` shows that the other members were removed, and no election was held since.
  bool IsInEffect(const LogFacts& log) const;
  bool operator==(const FailoverRecord&) const = default;
};

std::string EncodeFailoverRecord(const FailoverRecord& record);
std::optional<FailoverRecord> ParseFailoverRecord(std::string_view text);

std::string FailoverRecordPath(const DataDir& dir);
// nullopt: there is none. DataLoss: the file is corrupt.
absl::StatusOr<std::optional<FailoverRecord>> ReadFailoverRecord(base::FileSystem& fs,
                                                                 const DataDir& dir);
// Durable when it returns.
absl::Status WriteFailoverRecord(base::FileSystem& fs, const DataDir& dir,
                                 const FailoverRecord& record);

}  // namespace etcdd::server
