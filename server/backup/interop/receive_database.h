#pragma once

// The state that a leader sends with a raft snapshot: an image, or the database file of etcd. That
// becomes an image, so that everything behind it is the same (server/images/image_transfer.h).

#include <memory>
#include <string>

#include "raft/types.h"
#include "server/base/file_system.h"
#include "server/consensus/transport.h"
#include "snap/db_file.h"

namespace etcdd::backup {

// As server::ReceiveImage; `snap_dir` is the directory of `files`. A database waits there under a
// name that begins with "tmp", until it is whole: its pages are in no order. So Commit takes a
// while, and for its time the disk holds both. `snapshot`: the one that the state belongs to; its
// members count where those of the database may be old (etcd_members.h). `fs` and `files` must
// outlive the sink.
std::unique_ptr<consensus::ImageSink> ReceiveState(base::FileSystem& fs, std::string snap_dir,
                                                   snap::DbFiles& files,
                                                   const raft::Snapshot& snapshot);

}  // namespace etcdd::backup
