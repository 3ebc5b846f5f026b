#pragma once

// The empty file that says that etcddutl has not finished filling this member directory. No member
// starts on it, and the next restore, import or salvage may empty it.

#include <string>

#include "server/config/data_dir.h"

namespace etcdd::server {

inline std::string UnfinishedMarkPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), "member.unfinished");
}

}  // namespace etcdd::server
