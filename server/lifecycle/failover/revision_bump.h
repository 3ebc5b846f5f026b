#pragma once

// Bumps the revision of a forced member, and marks it compacted. Clients may have seen revisions
// that the member lacks, and must never see those again with other contents.
//
// Both functions can be repeated after a crash. They block. Requires: `log` was forced, and its WAL
// is closed.

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/config/data_dir.h"
#include "server/datadir/failover_record.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// Reads the database as a start does, and returns the damage that a start would find.
absl::Status CheckDatabaseLoads(Host& host, const EtcdServerOptions& options,
                                const FailoverRecord& record,
                                const std::shared_ptr<mvcc::Backend>& backend);

// Applies the entries that the database lacks, durably, and returns the revision after them.
// Entries name revisions, so the bump must come after all of them.
absl::StatusOr<int64_t> ApplyWholeLog(Host& host, const EtcdServerOptions& options,
                                      const Bootstrapped& log,
                                      const std::shared_ptr<mvcc::Backend>& backend);

// The bump is no entry of the raft log. So this first cuts the log at a snapshot: later members get
// the database, and no repair rebuilds it from the log.
absl::Status BumpForcedRevision(Host& host, const DataDir& dir, const FailoverRecord& record,
                                const Bootstrapped& log, mvcc::Backend& backend);

}  // namespace etcdd::server
