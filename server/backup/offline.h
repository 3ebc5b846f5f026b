#pragma once

// What work on data directories needs of the world. Such work runs while no member does.

#include <functional>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "mvcc/bolt/file_view.h"
#include "server/backup/backup_file.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::backup {

struct Offline {
  // Both must outlive the call.
  base::FileSystem* fs = nullptr;
  const base::Clock* clock = nullptr;
  // Opens the backend in a directory, or makes an empty one there.
  std::function<absl::StatusOr<std::unique_ptr<mvcc::Backend>>(const std::string& path)>
      open_backend;
  Progress progress = [](uint64_t, uint64_t) { return absl::OkStatus(); };
};

// Makes a durable backend in the directory `path`, with all records of an etcd database and what
// `amend` does to them. Closed when it returns.
absl::Status MakeBackend(const Offline& offline, const bolt::FileView& from,
                         const std::string& path,
                         absl::FunctionRef<absl::Status(mvcc::Backend& backend)> amend);

// That a migration was finished does not hold for a new cluster.
absl::Status ForgetMigration(mvcc::Backend& backend);

}  // namespace etcdd::backup
