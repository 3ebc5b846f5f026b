#pragma once

// `cluster adopt`, `apply`, `status` and `restore` (docs/reference/cluster-command.md).
//
// The calls block, and print to stdout.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::cluster {

struct Options {
  std::string dir = init::kDefaultDirectory;
  std::string ssh_user = "root";                 // empty: the configuration of ssh decides
  std::map<std::string, std::string> ssh_hosts;  // by a member's name or address
  absl::Duration timeout;
  bool is_dry_run = false;
  bool yes = false;
  bool ignores_unreachable = false;
  bool overwrites = false;
};

struct AdoptRequest {
  std::string address;           // of one member's machine
  init::ClusterOptions cluster;  // only the backup counts
  // As for etcdctl. All may be empty.
  std::string ca_file;
  std::string certificate_file;
  std::string key_file;
  std::string user;
  std::string password;
  bool skips_verification = false;
};

// It changes nothing on the machines.
absl::Status Adopt(const Options& options, const AdoptRequest& request);

// `package` may be empty.
absl::Status Apply(const Options& options, const std::string& package, bool allows_downtime,
                   Goal goal);

// An error also means that something differs or expires soon.
absl::Status PrintStatus(const Options& options, bool is_json);

struct RestoreTarget {
  std::string backup;  // a snapshot file on this machine, or a URL; empty: the members' archive
  // Flags of `restore`, each as one word.
  std::vector<std::string> state_flags;  // they choose the state
  std::string revision_flag;             // empty: the revision is bumped
  std::optional<absl::Duration> age;     // of a --time such as -10m
  bool skips_hash_check = false;
  bool aborts = false;  // an unfinished restore; the other fields do not count then
};

// `package` is for machines without a member, and may be empty.
absl::Status Restore(const Options& options, const RestoreTarget& target,
                     const std::string& package);

}  // namespace etcdd::utl::cluster
