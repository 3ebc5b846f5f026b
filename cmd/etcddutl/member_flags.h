#pragma once

// The flags that name a restored member and its cluster.

#include <CLI/CLI.hpp>

#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/confirm.h"

namespace etcdd::utl {

// `to` must outlive `command`.
inline void AddMemberFlags(CLI::App& command, RestoreFlags& to) {
  command.add_option("--data-dir", to.data_dir, "Data directory to create (default: NAME.etcd)");
  command.add_option("--wal-dir", to.wal_dir, "Separate WAL directory to create");
  command.add_option("--name", to.name, "Name of the member")->capture_default_str();
  command.add_option("--initial-cluster", to.initial_cluster, "All members: NAME=PEER_URL,...")
      ->capture_default_str();
  command
      .add_option("--initial-cluster-token", to.initial_cluster_token,
                  "Token that determines the cluster ID and the member IDs")
      ->capture_default_str();
  command.add_option("--initial-advertise-peer-urls", to.peer_urls, "Peer URLs of this member")
      ->capture_default_str();
  command.add_flag("--set-aside-old-data", to.set_aside_old_data,
                   "Restore over a stopped member, and keep its old data in member.replaced.N");
  command.add_flag("--yes", to.yes, to.asks ? kYesHelp : kUnusedYesHelp);
}

}  // namespace etcdd::utl
