#pragma once

// A member may keep its WAL and its data directory on two disks. This finds out whether only one of
// them has the member's files. Half of the files cannot show what the member has acknowledged, so
// it needs a new id (server/lifecycle/repair/old_files.h).
//
// Blocks, and changes nothing.

#include <cstdint>
#include <optional>

#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/datadir/owner.h"

namespace etcdd::server {

struct LostDisk {
  enum class Kind : uint8_t {
    kWal,   // the WAL is missing
    kData,  // the WAL is there, but the data directory is missing
    // A missing disk is back after the member has rejoined without it. It holds the files of the
    // member's former id.
    kReturned,
  };
  Kind kind = Kind::kWal;
  Owner owner;  // of the remaining files; with kReturned, the newer of the two ids
};

// Returns nullopt if both disks have their files, or no readable file says which member the
// remaining files belong to.
std::optional<LostDisk> FindLostDisk(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
