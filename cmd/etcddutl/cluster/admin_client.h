#pragma once

// How the workstation reaches a cluster: by ssh, and on the client port as its administrator.
//
// Thread-compatible. All calls block.

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/remote_shell.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/base/clock.h"
#include "server/client/client.h"

namespace etcdd::utl::cluster {

const base::Clock& WorkstationClock();

// The argument of ssh. `name` is empty if it may belong to another machine.
std::string DestinationOf(const Options& options, const std::string& name, const std::string& host);

// `admin` has ETCDCTL_* variables. A member that does not answer delays each reading by a request's
// timeout, which is that part of --timeout.
absl::StatusOr<std::unique_ptr<client::Client>> NewClient(const Options& options,
                                                          const init::Variables& admin,
                                                          std::vector<std::string> endpoints,
                                                          int timeout_part = 40);

// Leads to members that serve only their own machine.
class Tunnels {
 public:
  // `url`, or one on this machine that ssh forwards to it for this object's lifetime.
  absl::StatusOr<std::string> Reach(const Options& options, const std::string& name,
                                    const std::string& host, const std::string& url);

 private:
  struct Tunnel {
    std::string url;
    std::unique_ptr<RemoteShell> ssh;
  };
  std::map<std::string, Tunnel> tunnels_;  // by host and URL
};

}  // namespace etcdd::utl::cluster
