#pragma once

// The file member/snap/etcdd.bootstrap, which holds what this member knows of its cluster's
// bootstrap id. It is not replicated state: no snapshot and no backup carries the id to another
// cluster, and older releases ignore the file.
//
// Blocks. Thread-safe for different directories.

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

// Sets what the member tells its peers while no server runs: these ids, and the bootstrap id if it
// is known. Requires: Host::Listen.
absl::Status IdentifyFromFile(Host& host, const DataDir& dir, uint64_t cluster_id,
                              uint64_t member_id);

// Replaces the file, durably.
absl::Status WriteIdentity(base::FileSystem& fs, const DataDir& dir,
                           const membership::PeerIdentity& self);

// The id with which the server starts; it is durable. A founded or restored member gets a
// candidate, and a `forced` one a new id. A corrupt file counts as missing.
absl::StatusOr<membership::BootstrapId> OpenBootstrapId(base::FileSystem& fs, const DataDir& dir,
                                                        const Bootstrapped& member,
                                                        const mvcc::View& backend, bool forced,
                                                        base::Random& random);

}  // namespace etcdd::server
