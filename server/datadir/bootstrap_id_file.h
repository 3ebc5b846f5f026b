#pragma once

// The file member/snap/etcdd.bootstrap, which holds what this member knows of its cluster's
// bootstrap id. It is not replicated state: no snapshot and no backup carries the id to another
// cluster, and older releases ignore the file.
//
// Blocks. Thread-safe for different directories.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/base/file_system.h"
#include "server/base/random.h"
#include "server/config/data_dir.h"
#include "server/membership/peer_identity.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// The term of the first log of a founded or restored cluster. A member that joins begins at 0, and
// every leader has a later term.
inline constexpr uint64_t kFoundingTerm = 1;

std::string BootstrapIdPath(const DataDir& dir);

// What the file says of the id; State::kUntold if it cannot be read.
membership::BootstrapId StoredBootstrapId(base::FileSystem& fs, const DataDir& dir);

// Data without the file is that of an older release. This records that the file was lost instead,
// if the database was lost with it. Call it before a new database is made.
absl::Status NoteLostBootstrapId(base::FileSystem& fs, const DataDir& dir);

// Sets what the member tells its peers while no server runs: these ids, and what the file says of
// the bootstrap id. Requires: Host::Listen.
absl::Status IdentifyFromFile(Host& host, const DataDir& dir, uint64_t cluster_id,
                              uint64_t member_id);

// Replaces the file, durably.
absl::Status WriteIdentity(base::FileSystem& fs, const DataDir& dir,
                           const membership::PeerIdentity& self);

// Saves the id that peers have told to a member that joins or is repaired. Call it before the
// member stores anything of theirs, so that no crash leaves data whose history is unknown.
absl::Status SaveToldBootstrapId(base::FileSystem& fs, const DataDir& dir, uint64_t cluster_id,
                                 uint64_t member_id, const membership::BootstrapId& id);

// The id with which the server starts; it is durable. A founded or restored member gets a
// candidate, and a `forced` one a new id. A corrupt file counts as missing.
absl::StatusOr<membership::BootstrapId> OpenBootstrapId(base::FileSystem& fs, const DataDir& dir,
                                                        const Bootstrapped& member,
                                                        const mvcc::View& backend, bool forced,
                                                        base::Random& random);

}  // namespace etcdd::server
