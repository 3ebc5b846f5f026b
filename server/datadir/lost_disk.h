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
    kWal,
    kData,
    // A disk was mounted after the member had healed without it. It has the former id's files.
    kReturned,
  };
  Kind kind = Kind::kWal;
  Owner owner;  // with kReturned, the later id
};

// nullopt: both halves are there, or nothing readable says whose the remaining half is.
std::optional<LostDisk> FindLostDisk(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
