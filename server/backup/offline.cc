#include "server/backup/offline.h"

#include "server/base/status_macros.h"
#include "server/membership/cluster.h"

namespace etcdd::backup {

absl::Status MakeBackend(const Offline& offline, const bolt::FileView& from,
                         const std::string& path,
                         absl::FunctionRef<absl::Status(mvcc::Backend& backend)> amend) {
  {
    ETCDD_ASSIGN_OR_RETURN(const auto backend, offline.open_backend(path));
    ETCDD_RETURN_IF_ERROR(bolt::CopyView(from, *backend, [&] {
      return offline.progress(from.reader().bytes_read(), from.reader().data_bytes());
    }));
    ETCDD_RETURN_IF_ERROR(ForgetMigration(*backend));
    ETCDD_RETURN_IF_ERROR(amend(*backend));
    ETCDD_RETURN_IF_ERROR(backend->Flush());
  }
  return offline.fs->SyncDir(path);
}

absl::Status ForgetMigration(mvcc::Backend& backend) {
  const std::unique_ptr<mvcc::Batch> batch = backend.NewBatch();
  batch->Delete(mvcc::Bucket::kCluster, membership::kMigrationFinishedKey);
  return backend.Write(*batch);
}

}  // namespace etcdd::backup
