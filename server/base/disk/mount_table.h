#pragma once

// Finds the file system on which a directory belongs, if that is not mounted.
//
// Blocks. It touches no other mount point, since that may hang.

#include <optional>
#include <string>

#include "server/base/file_system.h"

namespace etcdd::base {

struct MissingMount {
  std::string point;
  std::string listed_in;  // /etc/fstab, or the file of a mount unit
};

// `directory` need not exist.
std::optional<MissingMount> FindMissingMount(FileSystem& fs, const std::string& directory);

}  // namespace etcdd::base
