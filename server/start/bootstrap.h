#pragma once

// How a member comes to life (BOOT-001 to BOOT-008): a new cluster, an existing one that it
// joins, or a restart from what is on disk. Opens or creates the WAL and gives the raft node its
// log; refuses with a clear error whatever does not fit together. What a joining member has to ask
// the others is asked before (server/start/join.h).
//
// Blocks; runs before the loop does.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/base/file_system.h"
#include "server/consensus/limits.h"
#include "server/consensus/log_storage.h"
#include "server/membership/etcd_release.h"
#include "server/membership/member.h"
#include "server/membership/peer_identity.h"
#include "wal/wal.h"

namespace etcdd::server {

// What a member learnt from the others before it joins their cluster (BOOT-004).
struct JoinedCluster {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  std::vector<membership::Member> members;  // this one included
  // The etcd by whose rules it lives, unless they are etcdd's own.
  std::optional<membership::Release> release = std::nullopt;
  // The history that it joins. A cluster of etcd or of an etcdd before 1.0 has no id.
  membership::BootstrapId bootstrap_id = {membership::BootstrapId::State::kMissing};
};

struct BootstrapOptions {
  std::string name;
  std::string wal_dir;
  // Of this member, as in --initial-advertise-peer-urls; its id at bootstrap derives from them.
  std::vector<std::string> peer_urls;
  // A new cluster's other members: name and peer URLs, ids are derived.
  std::vector<membership::Member> others;
  std::string cluster_token;
  uint64_t member_id = 0;  // not 0: no member id is derived, and `others` have theirs
  bool is_restored = false;  // with `member_id`: only this member has the new cluster's data
  // Set: without a WAL the member joins this cluster instead of making a new one.
  std::optional<JoinedCluster> join;
  // Restart as the only member, under the same ids (force_new_cluster.h).
  bool force_new_cluster = false;
  wal::Options wal;
  consensus::LogLimits log;
  // False when the backend was just made because none was there (BOOT-035).
  bool backend_existed = true;
  std::string backend_path;  // for error texts
};

struct Bootstrapped {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  bool restarted = false;
  std::unique_ptr<wal::Wal> wal;
  std::unique_ptr<consensus::LogStorage> storage;
  // Entries up to here are in the backend already (its consistent index).
  uint64_t applied = 0;
  uint64_t snapshot_index = 0;
  // Of a joining member: the others, until the log tells.
  std::vector<membership::Member> remotes;
};

// Keys of the meta bucket which raft's progress lives under.
inline constexpr std::string_view kConsistentIndexKey = "consistent_index";
inline constexpr std::string_view kTermKey = "term";
inline constexpr std::string_view kConfStateKey = "confState";

// 0 when the backend holds none.
absl::StatusOr<uint64_t> ReadConsistentIndex(const mvcc::Backend& backend);

absl::StatusOr<Bootstrapped> Bootstrap(base::FileSystem& fs, const BootstrapOptions& options,
                                       const mvcc::Backend& backend);

// The members of a new cluster with their ids, ascending: every one of them writes the same first
// entries.
std::vector<membership::Member> InitialMembers(const BootstrapOptions& options);

// Makes the log: with one committed conf change entry per member of a new cluster, without entries
// for a member that joins one. Blocks; no member runs on the directory.
absl::Status CreateFirstLog(base::FileSystem& fs, const BootstrapOptions& options);

}  // namespace etcdd::server
