#pragma once

// The empty file that says that etcddutl has made this data directory, and that no member has
// served from it yet. Its files differ from the cluster's on purpose, so no repair may replace
// them.

#include <string>

#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

inline std::string RestoredMarkPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), "etcdd.restored");
}

}  // namespace etcdd::server
