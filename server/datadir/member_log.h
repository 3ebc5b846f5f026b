#pragma once

// What a damaged member still knows from its log, and how the log goes on behind a state that
// another member sent.
//
// Blocks; no member runs on the directory.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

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
  // The state that the log goes on from; 0: it begins with the first entry, and holds everything.
  uint64_t begin_index = 0;
  uint64_t last_index = 0;
  uint64_t last_term = 0;  // of that entry
  uint64_t raft_term = 0;  // the member's
  // False: the log begins with the first entry, and no client has stored anything.
  bool has_writes = true;
  // Of the other members.
  PeerUrls others;
  // With those whose addition or promotion may not be committed.
  std::set<uint64_t> voters;
  std::set<uint64_t> removed_ids;
  std::vector<std::string> own_urls;
  bool knows_all_others = true;  // false: the .snap file at begin_index cannot be read

  bool HasAlwaysBeenAlone() const {
    return voters.size() == 1 && others.empty() && removed_ids.empty();
  }
};

// Reads the whole log. An error for which PartDamagedBy says kLog when it is damaged.
absl::StatusOr<LogFacts> ReadLogFacts(base::FileSystem& fs, const DataDir& dir);

// Reads every segment, also those that a start leaves out. OK: the log is whole, and has all
// entries that `damage` shows this member to have had. Otherwise as ReadLogFacts.
absl::Status CheckLogAgain(base::FileSystem& fs, const DataDir& dir, const Damage& damage);

// The other members, as far as damaged files tell: `stored` or the members of the newest whole
// .snap file, and the later changes in the readable parts of the log. `own_urls` identify this
// member if its id is lost. nullopt: no member is known at all.
std::optional<PeerUrls> MembersInDamagedFiles(base::FileSystem& fs, const DataDir& dir,
                                              const std::vector<std::string>& own_urls,
                                              const KnownMembers& stored);

// Records that the state as of `snapshot`, which is committed, is on the disk: from the next start
// on the log counts behind it. What the log has beyond stays, unless it contradicts the snapshot;
// term and vote stay. The same as raft does with a snapshot of its leader's.
//
// Requires: snapshot.index is not below LogFacts::begin_index.
absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const raft::Snapshot& snapshot);
// The same for the content of a .snap file.
absl::Status ContinueLogBehind(base::FileSystem& fs, const base::Clock& clock, const DataDir& dir,
                               const snap::Snapshot& file);

}  // namespace etcdd::server
