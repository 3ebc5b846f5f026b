#pragma once

// The audit log of a running member, with its thread.
//
// Confined to the loop, or to its thread while the loop does not run.

#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/rpc/audit/queue.h"
#include "server/rpc/audit/recorder.h"

namespace etcdd::server {

class DaemonAuditLog {
 public:
  // Does nothing without a path. Before the server starts; all three live until Close.
  absl::Status Open(const AuditLogConfig& config, base::FileSystem* fs, LocalMember* server,
                    rpc::ServiceDispatcher* dispatcher);
  void Report(base::Conditions* conditions) const {
    if (queue_.has_value()) queue_->Report(conditions);
  }
  // Writes the last lines, however long the disk takes. Requires: the server has stopped.
  void Close();

 private:
  std::optional<audit::Queue> queue_;
  std::optional<audit::Recorder> recorder_;
  std::unique_ptr<base::Strand> thread_;
};

}  // namespace etcdd::server
