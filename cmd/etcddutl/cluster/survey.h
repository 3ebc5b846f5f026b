#pragma once

// Finds the server that runs on a machine, and reads its real settings with the server's own
// parser. It changes nothing; survey.sh is the other end.
//
// Thread-safe: no state.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/machine/switch_record.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::cluster {

struct FoundServer {
  bool is_etcdd = false;
  std::string release;  // of etcd, such as "3.5.16"
  EtcdService service;
  init::Variables variables;         // its settings, with absolute paths
  std::vector<std::string> ignored;  // ETCD_* variables that etcdd does not know
  std::string etcdd_settings;        // the text of /etc/default/etcdd
  bool can_move_data = false;        // to init::kDefaultDataDir, by a rename
  std::set<int> ports;               // on which any program listens

  // It changes with the settings, and with etcd's release.
  std::string Hash() const;
};

// Runs a function of survey.sh.
using LookAtMachine = absl::FunctionRef<absl::StatusOr<std::string>(std::vector<std::string>)>;

// Fails, with the remedy, for all that it finds in the way of a switch on this machine.
absl::StatusOr<FoundServer> Survey(LookAtMachine look);

// Empty if there is no such file.
absl::StatusOr<std::string> FileOfMachine(LookAtMachine look, const std::string& path);

// "3.5.16", from the output of `etcd --version`.
std::string ReleaseInVersionText(const std::string& text);

// Why etcd of these releases, by member, cannot be replaced one member at a time. Empty: it can.
std::string FullStopCause(const std::map<std::string, std::string>& releases);

}  // namespace etcdd::utl::cluster
