#pragma once

// What a member does that has no usable log: it founds a cluster, joins one, or waits. README.md
// has the rules and why they are safe.
//
// Values and pure functions.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/membership/member.h"
#include "server/membership/peer_identity.h"

namespace etcdd::joining {

// The files of the member that this one was.
enum class OldFiles { kNone, kDamagedLog, kRemoved };

using membership::Consent;

// What a member knows of itself.
struct Self {
  OldFiles files = OldFiles::kNone;
  uint64_t cluster_id = 0;     // 0: it may join any cluster
  uint64_t former_id = 0;      // 0: it has none
  uint64_t applied_index = 0;  // of the storage beside a damaged log; 0: not known
  uint64_t id = 0;             // under which it may start a log; 0: it has none yet
  bool id_is_from_repair = false;
  uint64_t empty_log_id = 0;  // it has a log under this id, with no entry yet; 0: none
  std::string removal;        // with OldFiles::kRemoved, the error that has reported the removal
  std::vector<std::vector<std::string>> others;  // peer URLs from its files
  std::string other_data;                        // as DirectoryState::other_data
  uint64_t former_cluster_id = 0;                // of the files that it has given up; 0: none
};

// What answers at the peer URLs of another member.
struct Peer {
  std::string name;  // in --initial-cluster; empty: only the files know these URLs
  std::vector<std::string> urls;
  // Not 0: it is empty, and has this member's list, token and secret. This is its directory id.
  uint64_t empty_id = 0;
  Consent consent = Consent::kRestoreOrFound;  // with `empty_id`
  // Not 0: it runs in this cluster, and has these members.
  uint64_t cluster_id = 0;
  std::vector<membership::Member> members;
  uint64_t bootstrap_id = 0;  // a forced cluster differs from its origin only in this; 0: not told
  bool is_current = false;    // it has proved that it does not lag
  // Its member with this one's peer URLs that an operator has added and that has never started.
  uint64_t unused_id = 0;
  std::string problem;   // why it is no member; of an empty one, what it waits for
  absl::Status refusal;  // its answer to Action::kAsk (server/member/replacement.h)
  bool is_silent = false;
  membership::PeerIdentity identity;  // what it has said about itself
};

struct View {
  Self self;
  std::vector<Peer> peers;
  bool has_asked = false;
  // The round before this one has seen the same empty directories.
  bool is_unchanged = false;
  // A member of this cluster has dialled this one lately; 0: none has.
  uint64_t dialled_by = 0;
  // OK: there is no archive, or it is empty. AlreadyExists: it holds a backup. nullopt: not read.
  std::optional<absl::Status> archive;
};

enum class Action {
  kWait,
  kStop,
  kStopAsRemoved,
  kAsk,            // the peers, to add this member
  kReadArchive,    // and decide again
  kTakeNewId,      // the present one must never start a log
  kTakeAsRemoved,  // the damaged files are those of a removed member
  kKeepEmptyLog,   // and restart with it
  kFound,          // with a log that adds `members`
  kRestore,        // from the archive, for `members`
  kJoin,           // with an empty log, in the cluster of `peer`; old files go first
  kJoinAsAdded,    // the same under the id that `peer` has, which must be confirmed
};

struct Step {
  Action action = Action::kWait;
  std::string reason = {};  // of a wait, a stop and kTakeAsRemoved, with the remedy
  std::vector<membership::Member> members = {};
  size_t peer = 0;
  Consent consent = Consent::kNothing;  // of kWait
};

Step NextStep(const server::Config& config, const View& view);

// The commands that replace this member, as a sentence. `id` 0: it is not known.
std::string HowToReplace(const server::Config& config, uint64_t id);

}  // namespace etcdd::joining
