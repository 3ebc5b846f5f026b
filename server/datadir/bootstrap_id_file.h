#pragma once

// Reads and writes member/snap/etcdd.bootstrap, which holds the cluster's bootstrap id as far as
// this member knows it. That id tells apart clusters with the same cluster id, such as a cluster
// and its restored copy. It is not replicated state: no snapshot and no backup carries it to
// another cluster, and older releases ignore the file.
//
// Blocks. Thread-safe for different directories.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/membership/peer_identity.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// The term of the first log of a founded or restored cluster. A member that joins begins at 0, and
// every leader has a later term.
inline constexpr uint64_t kFoundingTerm = 1;

std::string BootstrapIdPath(const DataDir& dir);

// Returns the id in the file, or one with State::kUntold if the file is missing or unreadable.
membership::BootstrapId StoredBootstrapId(base::FileSystem& fs, const DataDir& dir);

// Records the id as lost if there is a WAL, but neither this file nor a database. Otherwise the
// next start would take the missing file as a sign of an older release. Call it before creating a
// new database.
absl::Status NoteLostBootstrapId(base::FileSystem& fs, const DataDir& dir);

// Sets the identity that the member shows to its peers while no server runs: the given ids, and the
// bootstrap id from the file. Requires: Host::Listen was called.
absl::Status IdentifyFromFile(Host& host, const DataDir& dir, uint64_t cluster_id,
                              uint64_t member_id);

// Replaces the file, durably.
absl::Status WriteIdentity(base::FileSystem& fs, const DataDir& dir,
                           const membership::PeerIdentity& self);

// Saves the id that peers have told to a member that joins or is repaired. Call it before the
// member stores anything of theirs, so that no crash leaves data whose history is unknown.
absl::Status SaveToldBootstrapId(base::FileSystem& fs, const DataDir& dir, uint64_t cluster_id,
                                 uint64_t member_id, const membership::BootstrapId& id);

// Returns the bootstrap id with which the server starts, and first saves any change durably. A
// member of a newly founded or restored cluster gets a random candidate for the id, and records
// that origin. A corrupt file counts as missing.
absl::StatusOr<membership::BootstrapId> OpenBootstrapId(Host& host, const DataDir& dir,
                                                        const Bootstrapped& member,
                                                        const mvcc::View& backend);

// Saves a new id for the history that a failover begins, durably. Without `origin`, it keeps the
// former one.
absl::Status RenewBootstrapId(Host& host, const DataDir& dir, const Bootstrapped& member,
                              std::optional<membership::Origin> origin);

}  // namespace etcdd::server
