#pragma once

// Receives the database that a leader sends with a raft snapshot. If the leader runs etcd, this
// converts its bbolt file to etcdd's snapshot format, so that the same code installs both
// (server/images/receive_image.h).

#include <memory>

#include "raft/types.h"
#include "server/consensus/transport.h"
#include "server/images/install_image.h"

namespace etcdd::backup {

// Like server::ReceiveImage, but also accepts a bbolt file. That cannot be read as a stream, so it
// is saved as "tmp*" in the snap directory. Commit converts it, and needs disk space for both
// copies. If its member records may be stale (etcd_members.h), those of `snapshot` replace them.
std::unique_ptr<consensus::ImageSink> ReceiveState(server::InstallOptions options,
                                                   const raft::Snapshot& snapshot);

}  // namespace etcdd::backup
