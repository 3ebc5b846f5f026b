#pragma once

// Tells whether an archive in a directory would be lost together with the member's own data.

#include <cstdint>
#include <string>

namespace etcdd::archive {

// A later value is worse.
enum class Placement : uint8_t {
  kApart,        // as far as this machine can tell
  kSameMachine,  // another of its disks, or its memory
  kSameDisk,     // the same file system, or two partitions of one disk
  kInside,       // below the member's directory, and not on another volume that is mounted there
};

// Follows symbolic links. kApart if a path does not exist. Blocks; thread-safe.
Placement PlacementOf(const std::string& archive_dir, const std::string& member_dir);

}  // namespace etcdd::archive
