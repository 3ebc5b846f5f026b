#pragma once

// Decides whether a member without a usable WAL founds a cluster, joins one, or waits. joiner.h
// gathers the input and carries out the decision. README.md has the rules and why they are safe.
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
#include "server/start/surveyed_peer.h"

namespace etcdd::joining {

// Whether the directory still holds the files of a former member id, and why they are unusable.
enum class OldFiles { kNone, kDamagedLog, kRemoved };

using membership::Consent;

// What a member knows of itself.
struct Self {
  OldFiles files = OldFiles::kNone;
  uint64_t cluster_id = 0;     // 0: it may join any cluster
  uint64_t former_id = 0;      // 0: it has none
  uint64_t applied_index = 0;  // of the database, if the WAL is corrupt; 0: not known
  uint64_t id = 0;             // the member id for its new WAL; 0: it has none yet
  bool id_is_from_repair = false;
  uint64_t empty_log_id = 0;  // it has a log under this id, with no entry yet; 0: none
  std::string removal;        // with OldFiles::kRemoved, the error that has reported the removal
  bool is_told_of_removal = false;  // by a peer, as after a failover; its log does not show it
  std::vector<std::vector<std::string>> others;  // peer URLs from its files
  std::string other_data;                        // as DirectoryState::other_data
  uint64_t former_cluster_id = 0;                // of the files that it has given up; 0: none
};

// What a peer has answered, and what that means for this member.
struct Peer : server::SurveyedPeer {
  // The peer's directory id, if it has no data and has the same --initial-cluster, token and join
  // secret as this member. Otherwise 0.
  uint64_t empty_id = 0;
  Consent consent = Consent::kRestoreOrFound;  // what an empty peer allows the founder to do
  // The id of a member that the peer lists at this member's peer URLs, and that was added but has
  // never started; 0: there is none.
  uint64_t unused_id = 0;
  std::string problem;   // why it shows no cluster; if it is empty, what it waits for
  absl::Status refusal;  // its answer to Action::kAsk (server/member/replacement.h)
};

// All that the member knows in one round: the input of NextStep.
struct View {
  Self self;
  std::vector<Peer> peers;
  bool has_asked = false;  // Action::kAsk was already tried in this round
  // The round before this one has seen the same empty directories.
  bool is_unchanged = false;
  // The id of a cluster whose member has recently connected to this one; 0: none has.
  uint64_t dialled_by = 0;
  // OK: there is no archive, or it is empty. AlreadyExists: it holds a backup. nullopt: not read.
  std::optional<absl::Status> archive;
};

enum class Action {
  kWait,
  kStop,
  kStopAsRemoved,
  kAsk,            // ask the peers to add this member
  kReadArchive,    // fill in View::archive, and decide again
  kTakeNewId,      // choose a new id; the present one must never start a WAL
  kTakeAsRemoved,  // treat the corrupt files as those of a removed member
  kKeepEmptyLog,   // restart with the existing WAL, which has no entry
  kFound,          // found a cluster of Step::members
  kRestore,        // the same, with the data from the archive
  kJoin,           // give up any old files, and join the cluster of Step::peer with an empty WAL
  kJoinAsAdded,    // the same, after confirming that the id which it lists has never started
};

struct Step {
  Action action = Action::kWait;
  std::string reason = {};  // of a wait, a stop and kTakeAsRemoved, with the remedy
  std::vector<membership::Member> members = {};
  size_t peer = 0;                      // an index into View::peers
  Consent consent = Consent::kNothing;  // with kWait: what this member allows the founder to do
};

Step NextStep(const server::Config& config, const View& view);

}  // namespace etcdd::joining
