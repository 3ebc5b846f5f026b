#pragma once

// Inspects a data directory before a member starts, and describes it in one value. From that value,
// DecideStart (server/lifecycle/start_decision.h) chooses the next step of the start.
//
// These combinations are legal. Normal operation or a crash can leave each of them:
//
//   Layout        Log       Note                      the member
//   kEmpty        -         -                         has never started
//   kHalfFounded  -         -                         was killed while it founded or restored
//   kOurs         kNone     kNone, kRejoins           looks for a cluster
//   kOurs         kEmpty    kNone, kRejoins           has joined, and received nothing
//   kOurs         kPresent  any but kOfOtherMember    has data
//   kOurs         any       kDeleting, kSettingAside  was killed while it gave up its files
//
// Lost files and operators can make all others, so DecideStart has an answer for each.
//
// Invariants:
//   1. The owner file and all WAL segments name one member of one cluster.
//   2. A directory with any sign of an earlier WAL never starts as a new member.
//   3. A start deletes only a WAL that has acknowledged nothing: a half-founded or an empty one.
//      All other files go only in a repair (repair/README.md).
//   4. Only a process that has the lock deletes files.
//
// The functions block.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/datadir/damage_note.h"
#include "server/datadir/failover_record.h"
#include "server/datadir/member_log.h"
#include "server/datadir/owner.h"
#include "server/datadir/yield_mark.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {

struct DirectoryState {
  enum class Layout : uint8_t {
    kEmpty,        // no file of a member
    kOurs,         // etcdd.version names a known format
    kEtcd,         // snap/db is etcd's database
    kVersionLost,  // a member's files, and etcdd.version is missing or corrupt
    kHalfFounded,  // member.unfinished and etcdd.id; a WAL, if any, has that id
    kWalOnly,      // only with `auto`: the WAL is there, but not its data directory (lost_disk.h)
    kUnusable,     // a newer format, a proxy's files, or unfinished work of etcddutl
  };
  enum class Log : uint8_t {
    kNone,     // no WAL, and no sign of one
    kLost,     // no WAL, but wal-end or etcdd.owner
    kEmpty,    // only with `auto`: a WAL without entries, and no etcdd.owner
    kPresent,  // any other WAL; it may be corrupt
  };
  // What the damage note (damage_note.h) means for this start.
  enum class Note : uint8_t {
    kNone,
    kOfOtherMember,  // it names another member or cluster than the files do
    kUnconfirmed,    // it names corruption that this start has not found yet
    kLogFails,       // it names the WAL, and reading that fails again
    kDeleting,       // the member has a new id; its files may be half deleted
    kSettingAside,   // it was removed and added again; its files may be half moved
    kRemoved,        // peers have told the member that it was removed
    kRejoins,        // the old files are gone
  };

  Layout layout = Layout::kEmpty;
  // Why no member runs on this layout, or why the WAL fails. With the remedy.
  absl::Status problem;
  std::vector<std::string> unknown_names;
  bool had_wal = false;  // a WAL or the file wal-end exists
  bool has_note = false;

  // The rest is read only under the lock: another process could change it.
  bool is_locked = false;
  Log log = Log::kNone;
  Note note = Note::kNone;
  bool has_no_force_mark = false;  // --force-new-cluster is left over from an earlier start
  Damage noted;                    // the note's content
  std::optional<Owner> owner;
  membership::BootstrapId history;
  bool is_unserved_restore = false;  // the files were restored, and no member has served from them
  std::optional<YieldMark> yielded;
  // A failover that has taken effect, and whose member has not served yet.
  std::optional<FailoverRecord> failover;
  // There is a failover record that does not count: the failover never took effect, or an older
  // release has ignored the record and served.
  bool has_stale_failover = false;
  bool has_sought_cluster = false;  // an earlier start was to join or found one, and made no WAL
  bool has_archive = false;         // the files have a timeline in an archive
  // The path of a second member directory in or above the data directory; empty: there is none.
  // It keeps StartAction::kJoinOrFound from founding a cluster.
  std::string other_data;
  // The members according to the WAL. Finding them takes a pass over the whole WAL, so this is set
  // only with `auto` or after a failover, for a member that may be alone. `voters` is empty if they
  // are not known.
  LogFacts members;

  bool HasOneVoter() const { return members.voters.size() == 1; }
  // Ends the process if the fields contradict each other or the invariants.
  void CheckInvariants() const;
};

std::string NoForceMarkPath(const Config& config);
// Looks again for a second member directory, and returns the value for DirectoryState::other_data.
std::string FindOtherData(base::FileSystem& fs, const DataDir& dir, const DirectoryState& state);

// Inspects the directory, and changes nothing. `is_locked` says that the caller holds its lock.
// Fails if the files cannot be read, a volume hides them, or they break invariant 1.
absl::StatusOr<DirectoryState> ReadDirectory(base::FileSystem& fs, const Config& config,
                                             bool is_locked);

}  // namespace etcdd::server
