#pragma once

// The state that a leader sends with a raft snapshot: an image, or the database file of etcd. That
// becomes an image, so that everything behind it is the same (server/images/receive_image.h).

#include <memory>

#include "raft/types.h"
#include "server/consensus/transport.h"
#include "server/images/install_image.h"

namespace etcdd::backup {

// As server::ReceiveImage. The pages of etcd's database come in no order, so it waits in the snap
// directory, under a name that begins with "tmp". Commit loads it, and meanwhile the disk holds
// both. The members of `snapshot` count where those of the database may be old (etcd_members.h).
std::unique_ptr<consensus::ImageSink> ReceiveState(server::InstallOptions options,
                                                   const raft::Snapshot& snapshot);

}  // namespace etcdd::backup
