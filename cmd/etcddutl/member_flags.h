#pragma once

// The flags that name a restored member and its cluster.

#include <CLI/CLI.hpp>

#include "cmd/etcddutl/commands.h"

namespace etcdd::utl {

// `to` must outlive `command`.
inline void AddMemberFlags(CLI::App& command, RestoreFlags& to) {
  command.add_option("--data-dir", to.data_dir, "Directory to make; NAME.etcd when not given");
  command.add_option("--wal-dir", to.wal_dir, "Separate directory for the WAL");
  command.add_option("--name", to.name, "Name of the member")->capture_default_str();
  command.add_option("--initial-cluster", to.initial_cluster, "All members: NAME=URL,NAME=URL")
      ->capture_default_str();
  command
      .add_option("--initial-cluster-token", to.initial_cluster_token,
                  "Text from which the ids of cluster and members are made")
      ->capture_default_str();
  command.add_option("--initial-advertise-peer-urls", to.peer_urls, "Peer URLs of this member")
      ->capture_default_str();
  command.add_flag("--set-aside-old-data", to.set_aside_old_data,
                   "Replace a stopped member once the restore has succeeded, and keep its files");
}

}  // namespace etcdd::utl
