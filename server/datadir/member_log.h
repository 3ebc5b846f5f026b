#pragma once

// Works on a member's WAL without a server, for starts, repairs and failovers. It reads the members
// and the indexes from the WAL, checks the WAL for corruption, and records a snapshot in it.
//
// Blocks; no member runs on the directory.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/datadir/damage_note.h"
#include "snap/snapshot_file.h"

namespace etcdd::server {

using PeerUrls = std::vector<std::vector<std::string>>;  // of each member

struct LogFacts {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  // The index of the newest snapshot in the WAL; 0: there is none, and the WAL has all entries.
  uint64_t begin_index = 0;
  uint64_t last_index = 0;
  uint64_t last_term = 0;  // of that entry
  uint64_t raft_term = 0;  // the member's current term
  uint64_t commit_index = 0;
  // The last entry after `begin_index` that removes a member; 0: there is none.
  uint64_t last_removal_index = 0;
  // False: the log begins with the first entry, and no client has stored anything.
  bool has_writes = true;
  // The peer URLs of the other members.
  PeerUrls others;
  // Includes members whose addition or promotion may not be committed.
  std::set<uint64_t> voters;
  std::set<uint64_t> removed_ids;
  std::vector<std::string> own_urls;
  bool knows_all_others = true;  // false: the .snap file at begin_index cannot be read

  bool HasAlwaysBeenAlone() const {
    return voters.size() == 1 && others.empty() && removed_ids.empty();
  }
};

// Reads the WAL from its newest snapshot to its end. If the WAL is corrupt, returns an error for
// which PartDamagedBy gives kLog.
absl::StatusOr<LogFacts> ReadLogFacts(base::FileSystem& fs, const DataDir& dir);

// Passes the entries after `applied_index` to `apply`, in order, until that fails. It leaves out
// those that later records have replaced. Errors of the WAL are those of ReadLogFacts.
absl::Status ReplayLog(base::FileSystem& fs, const DataDir& dir, uint64_t applied_index,
                       absl::FunctionRef<absl::Status(const raft::Entry&)> apply);

// Checks whether a WAL that was reported as corrupt really is. Reads every segment, also those that
// a start skips. Returns OK if the WAL is intact and has all entries that the member has applied or
// acknowledged according to `damage`. Errors are those of ReadLogFacts.
absl::Status CheckLogAgain(base::FileSystem& fs, const DataDir& dir, const Damage& damage);

// Returns the peer URLs of the other members, as far as corrupt files still show them. It starts
// from `stored` or the newest intact .snap file, whichever is newer, and applies the membership
// changes in the readable parts of the WAL. `own_urls` identify this member if its id is lost.
// Returns nullopt if no member is known at all.
std::optional<PeerUrls> MembersInDamagedFiles(base::FileSystem& fs, const DataDir& dir,
                                              const std::vector<std::string>& own_urls,
                                              const KnownMembers& stored);

// Records `snapshot` durably in a .snap file and in the WAL, so that the next start replays only
// the entries after it. The snapshot must be committed, and its database must be on disk. As with a
// snapshot from a raft leader, later entries stay unless they contradict it. Term and vote stay
// unless the snapshot has a later term.
//
// Requires: snapshot.index is not below LogFacts::begin_index.
absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const raft::Snapshot& snapshot);
// The same for the content of a .snap file.
absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const snap::Snapshot& file);

}  // namespace etcdd::server
