#pragma once

// Bumps the revision during a failover, and marks it compacted. Clients may have seen revisions
// that the member lacks, and must never see those again with other contents.
//
// All functions block, and can be repeated after a crash.
// Requires: `log` was opened with force_new_cluster, and its WAL is closed.

#include <cstdint>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/config/data_dir.h"
#include "server/datadir/failover_record.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"
#include "server/start/host.h"

namespace etcdd::server {

// Loads the database as a start does. Returns DataLoss if that finds corruption.
absl::Status CheckDatabaseLoads(Host& host, const EtcdServerOptions& options,
                                const FailoverRecord& record,
                                const std::shared_ptr<mvcc::Backend>& backend);

// Applies the entries that the database lacks, durably, and returns the revision after them.
// Entries name revisions, so the bump must come after all of them.
absl::StatusOr<int64_t> ApplyWholeLog(Host& host, const DataDir& dir,
                                      const EtcdServerOptions& options, const Bootstrapped& log,
                                      const std::shared_ptr<mvcc::Backend>& backend);

// Raises the revision to last_revision + bump_revisions of `record`, durably. The bump is not a
// raft entry, so replaying the WAL would miss it. This therefore first records a snapshot at the
// WAL's end: new members then get the database, and no repair rebuilds it from the WAL. Requires:
// ApplyWholeLog has succeeded.
absl::Status BumpForcedRevision(Host& host, const DataDir& dir, const FailoverRecord& record,
                                const Bootstrapped& log, mvcc::Backend& backend);

}  // namespace etcdd::server
