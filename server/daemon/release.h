#pragma once

// Learns from the other members by the rules of which etcd this one starts
// (start/cluster_release.h).
//
// Blocks; runs before the loop does.

#include <functional>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/daemon/peers.h"
#include "server/membership/etcd_release.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

class DaemonRelease {
 public:
  // All outlive this object.
  struct Parts {
    const Config* config = nullptr;
    const DataDir* dir = nullptr;
    base::FileSystem* fs = nullptr;
    const base::Clock* clock = nullptr;
    DaemonPeers* peers = nullptr;
    std::function<bool()> stop_asked;
  };
  explicit DaemonRelease(Parts parts) : parts_(std::move(parts)) {}

  // Before a directory of etcd is converted, so that etcd can start on it after a refusal.
  absl::Status AskBeforeTakeOver();
  // nullopt: etcdd's own rules. Requires: the data directory is locked by this process.
  absl::StatusOr<std::optional<membership::Release>> ToFollow(const Bootstrapped& member,
                                                              const mvcc::View& storage);

 private:
  bool WaitForPeers() const;
  absl::Status LeaveEtcd34();

  const Parts parts_;
  std::optional<membership::Release> taken_over_;
};

}  // namespace etcdd::server
