#pragma once

// Shows which keys under a prefix, or in a Kubernetes namespace, have changed since a recovery
// target, and restores them. Blocks.

#include <string>

#include "absl/status/status.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "server/client/client.h"

namespace etcdd::undo {

struct Flags {
  std::string prefix;
  std::string namespace_name;  // requires: `prefix` is /registry/, and `keep_new` is set
  utl::RecoveryTargetFlags target;
  utl::ArchiveFlags archive;  // without a URL only the history is read
  bool dry_run = false;
  bool yes = false;
  bool keep_new = false;
  bool without_lease = false;
  std::string scratch_dir;
};

// Aborted when keys that it has shown could not be put back.
absl::Status Undo(const Flags& flags, client::Client& client, const std::string& form);

}  // namespace etcdd::undo
