#pragma once

// The repair of a damaged log: the member gets a new id from the others
// (server/member/replacement.h), removes its files, and joins again with nothing.
//
// Blocks; no member runs on the directory.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/lifecycle/repair/damage_note.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::repair {

// OK: the files are removed, and the note has the new id. Cancelled: the process was asked to stop.
// Other errors say what an operator can do. Requires: the directory is locked by this process.
absl::Status LeaveCluster(server::Host& host, const server::Config& config, Damage damage);

// The cluster in which the new id of `damage` waits for its first start; asks until a member
// answers. FailedPrecondition: that id was removed or has run, or the start is a forced one.
// Requires: `host` listens.
absl::StatusOr<server::JoinedCluster> FindClusterAgain(server::Host& host,
                                                       const server::Config& config,
                                                       const Damage& damage);

// Makes the peer listeners answer with a text that identifies this process, and returns it.
std::string AnswerWithToken(server::Host& host);

// The commands that replace this member, as a sentence. `id` 0: it is not known.
std::string HowToReplace(const server::Config& config, uint64_t id);

// The names in the WAL's directory that the WAL has made.
absl::StatusOr<std::vector<std::string>> WalFiles(base::FileSystem& fs, const server::DataDir& dir);

}  // namespace etcdd::repair
